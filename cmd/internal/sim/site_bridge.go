package sim

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

	"sluice/bridge"
	"sluice/bridge/stream"
	"sluice/cmd/internal/proc"
	"sluice/core/vfs"
)

const dashboardPort = 8090

var bridgePausePlaces = []string{
	"", "internal/archive.", "internal/iceberg.", "internal/sorted.", "internal/feed.", "bridge/stream.",
	"bridge/position.", "core/inventory.",
}

// bridgeMachine runs package bridge.
type bridgeMachine struct {
	*machine
	// dir exists twice: on the simulated disk, and in the working directory for the files outside the history. Its name
	// is in the tables' metadata, so it must be the same in each run.
	dir    string
	client *http.Client
	// rulesApplied is when the bridge first became ready. A later start replaces it only if the disk did not work then.
	rulesApplied time.Time
	rulesSaved   bool
}

func (s *site) addBridge() {
	n := len(s.bridges) + 1
	b := &bridgeMachine{machine: s.newMachine(fmt.Sprint("bridge", n), fmt.Sprint("10.3.0.", n))}
	b.dir, b.client, b.pausePlaces = "/proc/self/cwd/"+b.name, s.httpClient("user of "+b.name), bridgePausePlaces
	check(os.MkdirAll(b.dir, 0o700))
	b.program = func(ctx context.Context, fs vfs.FS, logger *slog.Logger) error {
		c, o := bridge.DefaultConfig(), bridge.Options{Logger: logger}
		c.Core, c.Data = s.addresses(kafkaPort), b.dir
		c.Dashboard.Listen = address(b.host, dashboardPort)
		c.Dashboard.Topics = s.topics
		m := &o.Machine
		m.Name, m.FS, m.Dial, m.Listen = b.name, fs, dialer(b.host, 10*time.Second), b.host.Listen
		if m.CommitInterval = s.commitInterval; s.bucket != nil {
			m.Store = s.bucket.open(b.machine)
		}
		for _, l := range s.workloads {
			if l, ok := l.(interface{ rules() []stream.Rule }); ok {
				o.Rules = append(o.Rules, l.rules()...)
			}
		}
		if s.scenario.Notify || s.scenario.Health { // only an administrator can store recipients
			c.Dashboard.Login.Users = b.dir + "/users"
			c.Dashboard.Login.Administrators = []string{administrator}
			check(os.WriteFile(c.Dashboard.Login.Users, nil, 0o600))
			o.ReadUsers = readAdministrator
		}
		check(c.Validate())
		return b.run(ctx, c, o)
	}
	s.bridges = append(s.bridges, b)
	s.add(b.machine, 4)
}

func (b *bridgeMachine) run(ctx context.Context, c bridge.Config, o bridge.Options) error {
	assembled, err := bridge.Open(c, o)
	if err == nil {
		err = assembled.Listen()
	}
	if err != nil {
		return err
	}
	p := proc.New(o.Logger)
	for _, c := range assembled.Components() {
		p.Add(proc.Part{Name: c.Name, Why: c.Purpose, Run: c.Run})
	}
	return p.Run(ctx, func() {
		b.ready = true
		if !b.rulesSaved {
			b.rulesApplied = time.Now()
			b.rulesSaved = !b.disk.troubled
		}
	})
}

// administrator is the name and the password of the only user.
const administrator = "admin"

func readAdministrator(string) ([]bridge.User, error) {
	hasPassword := func(password []byte) bool { return string(password) == administrator }
	return []bridge.User{{Name: administrator, Hash: administrator, HasPassword: hasPassword}}, nil
}

// call is callJSON for a route of the bridge's API.
func (b *bridgeMachine) call(ctx context.Context, route string, body, response any) error {
	url := fmt.Sprintf("http://%s:%[1]s@%s/api/v1/%s", administrator, address(b.host, dashboardPort), route)
	return callJSON(ctx, b.client, url, body, response)
}

// export is the CSV file of a bridge's whole history.
type export struct {
	rows    []map[string]string // by column
	missing string              // the losses that the response names
}

func (b *bridgeMachine) export(ctx context.Context, resolution string) (export, error) {
	return b.exportRange(ctx, resolution, "2029-12-01", "2030-01-02")
}

func (b *bridgeMachine) exportRange(ctx context.Context, resolution, from, to string) (e export, err error) {
	url := fmt.Sprintf("http://%s/api/v1/export?resolution=%s&timezone=UTC&from=%s&to=%s",
		address(b.host, dashboardPort), resolution, from, to)
	resp, err := b.client.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
	if err != nil {
		return e, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return e, fmt.Errorf("read the export of %s: %w", b.name, err)
	}
	if resp.StatusCode != http.StatusOK {
		return e, fmt.Errorf("the export of %s has status %d: %s", b.name, resp.StatusCode, body)
	}
	lines, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(string(body), "\ufeff"))).ReadAll()
	if err != nil || len(lines) == 0 {
		return e, fmt.Errorf("the export of %s is not CSV: %q", b.name, body)
	}
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, column := range lines[0] {
			row[column] = line[i]
		}
		e.rows = append(e.rows, row)
	}
	e.missing = resp.Header.Get("Sluice-Missing")
	return e, nil
}

// timeOf returns the time of an exported row, in milliseconds.
func timeOf(row map[string]string) int64 {
	return must(time.Parse(time.DateTime, row["time"])).UnixMilli()
}

//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/backup"
)

// TestDisasterDrillWithPostgres backs up a secured cluster under load with the packaged unit's command, destroys it
// later, and restores it with the commands of docs/operate/restore.md. The gateway, the bridge and the database
// survive.
func TestDisasterDrillWithPostgres(t *testing.T) {
	d := newDrill(t)
	nodes := d.startNodes()
	d.admin("topic create mqtt debit credit -p 3")
	d.admin("topic create balance -p 1 -c cleanup.policy=compact -c internal.segment.bytes=1024")
	d.admin("user add alice --password-file " + d.path("person/admin.password"))
	d.admin("acl add alice --allow read --topic debit --group analysis*")
	clients, stopLoad := d.startClients(), d.startLoad()
	for range 2 { // the second backup is incremental
		d.awaitProgress()
		d.Log(d.nightlyBackup())
	}
	d.awaitProgress() // the table and the history get readings that the backup lacks
	stopLoad()
	d.awaitEachReadingOnce()
	want := d.recordsOfBackup("mqtt")

	for i, p := range nodes {
		err := p.cmd.Process.Kill()
		<-p.done
		if err := errors.Join(err, os.RemoveAll(d.path(fmt.Sprintf("node-%d/data", i+1)))); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range clients { // as the manual says; the history saves the readings that only it still has
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range clients {
		<-p.done
	}

	d.startNodes()
	d.run(d.sluice, "backup", "check", d.path("backup/data"))
	d.manual("sluice restore /mnt/backup/city")
	if diff := cmp.Diff(want, valuesByPartition(d.records("mqtt"))); diff != "" {
		t.Errorf("the restored readings differ from those of the backup:\n%s", diff)
	}
	if err := d.checkLedger(); err != nil {
		t.Errorf("after the restore: %v", err)
	}
	if acls := d.admin("acl list"); !strings.Contains(acls, "alice") {
		t.Errorf("the restored ACLs are:\n%s", acls)
	}

	d.startClients()
	stopLoad = d.startLoad()
	d.awaitProgress()
	stopLoad()
	d.awaitEachReadingOnce()
	wait(t, "the ledger is consistent", d.checkLedger)
	d.checkReadingsTopic()
	d.Log(d.nightlyBackup())
}

// drill is a site from `sluice init --local`, with a database.
type drill struct {
	*testing.T
	dir, sluice  string
	brokers      []string
	tls          *tls.Config // of the administrator
	web          *http.Client
	db           *pgx.Conn
	sent, booked atomic.Int64 // readings that the gateway has acknowledged; committed transactions
}

func newDrill(t *testing.T) *drill {
	d := initDrill(t, "--gateways", "depot")
	d.configure("gateway-depot/edge.yaml", "")
	startDatabase(t)
	url := "postgres://city@" + port(5432) + "/postgres"
	d.db = connectTo(t, url)
	d.configure("connect/connect.yaml",
		fmt.Sprintf("  - {name: city, topics: [mqtt], postgres: {url: %q, table: readings}}\n", url))
	return d
}

// configure replaces the default ports in a file with reserved ones, and appends settings.
func (d *drill) configure(name, settings string) {
	text := regexp.MustCompile(`:[189][0-9]{3}\b`).ReplaceAllStringFunc(d.read(d.path(name)), func(p string) string {
		n, _ := strconv.Atoi(p[1:])
		return ":" + portNumber(n)
	})
	noError(d.T, os.WriteFile(d.path(name), []byte(text+settings), 0o600))
}

var siteFlags = []string{"--local", "--nodes", "127.0.0.1,127.0.0.1,127.0.0.1", "--bridge", "127.0.0.1"}

// initDrill generates a site with three nodes and a bridge.
func initDrill(t *testing.T, flags ...string) *drill {
	d := &drill{T: t, dir: filepath.Join(t.TempDir(), "city"), sluice: filepath.Join(root(t), "bin", "sluice")}
	d.run(d.sluice, slices.Concat([]string{"init", d.dir}, siteFlags, flags)...)
	for _, name := range []string{"node-1/core.yaml", "node-2/core.yaml", "node-3/core.yaml", "bridge/bridge.yaml",
		"backup/backup.env", "person/profiles.yaml"} {
		d.configure(name, "")
	}
	bootstrap := regexp.MustCompile(`SLUICE_BOOTSTRAP=(.*)`).FindStringSubmatch(d.read(d.path("backup/backup.env")))
	d.brokers = strings.Split(bootstrap[1], ",")
	cert, err := tls.LoadX509KeyPair(d.path("person/admin.pem"), d.path("person/admin.key"))
	if err != nil {
		t.Fatal(err)
	}
	d.tls = &tls.Config{RootCAs: authority(t, d.path("person/cluster.pem")), Certificates: []tls.Certificate{cert}}
	d.web = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: d.tls.RootCAs}}}
	return d
}

func (d *drill) path(name string) string { return filepath.Join(d.dir, name) }

func (d *drill) read(file string) string {
	d.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		d.Fatal(err)
	}
	return string(text)
}

func (d *drill) run(program string, args ...string) string {
	d.Helper()
	out, err := exec.CommandContext(d.Context(), program, args...).CombinedOutput()
	if err != nil {
		d.Fatalf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (d *drill) admin(command string) string {
	d.Helper()
	return d.run(d.sluice, append(strings.Fields(command), "-b", d.brokers[0], "--tls-ca", d.path("person/cluster.pem"),
		"--tls-cert", d.path("person/admin.pem"), "--tls-key", d.path("person/admin.key"))...)
}

// manual runs a command that docs/operate/restore.md contains, with the drill's location and address.
func (d *drill) manual(command string) {
	d.Helper()
	if !strings.Contains(d.read(filepath.Join(root(d.T), "docs", "operate", "restore.md")), command) {
		d.Fatalf("docs/operate/restore.md lacks the command %q", command)
	}
	d.Log(d.admin(strings.NewReplacer("sluice ", "", "/mnt/backup/city", d.path("backup/data")).Replace(command)))
}

// nightlyBackup runs the command of the packaged unit, with the environment file from `sluice init`.
func (d *drill) nightlyBackup() string { return d.runUnit("sluice-backup.service") }

func (d *drill) runUnit(name string) string {
	d.Helper()
	unit := d.read(filepath.Join(root(d.T), "deploy", "package", name))
	args := regexp.MustCompile(`ExecStart=/usr/bin/sluice (.*)`).FindStringSubmatch(unit)[1]
	return d.run("sh", "-c", `set -a; . "$1"; "$0" `+args, d.sluice, d.path("backup/backup.env"))
}

func (d *drill) startNodes() (nodes []*process) {
	for i := range d.brokers { // a node serves only once the cluster has formed, so all are started first
		nodes = append(nodes, launch(d.T, "", nil, "sh", "-c", `echo; exec "$0" core -c "$1"`, d.sluice,
			d.path(fmt.Sprintf("node-%d/core.yaml", i+1))))
	}
	client := d.client(kgo.ClientID("sluice")) // as the command line, which nodes serve before a restore
	defer client.Close()
	wait(d.T, "all nodes have joined", func() error {
		found, err := kadm.NewClient(client).ListBrokers(d.Context())
		if err == nil && len(found) != len(nodes) {
			err = fmt.Errorf("the cluster has %d nodes", len(found))
		}
		return err
	})
	return nodes
}

func (d *drill) startClients() []*process {
	return []*process{
		launch(d.T, "serves", nil, d.sluice, "edge", "-c", d.path("gateway-depot/edge.yaml")),
		launch(d.T, "sluice bridge serves", nil, d.sluice, "bridge", "-c", d.path("bridge/bridge.yaml")),
		launch(d.T, "sluice connect", nil, d.sluice, "connect", "run", d.path("connect/connect.yaml")),
	}
}

func (d *drill) client(options ...kgo.Opt) *kgo.Client {
	return clientOf(d.T, append(options, kgo.SeedBrokers(d.brokers...), kgo.DialTLSConfig(d.tls))...)
}

// request sends an HTTPS request with the password in a file of the site.
func (d *drill) request(method, url, user, passwordFile, body string) (string, error) {
	req, err := http.NewRequestWithContext(d.Context(), method, "https://"+url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.SetBasicAuth(user, strings.TrimSpace(d.read(d.path(passwordFile))))
	req.Header.Set("Content-Type", "application/json")
	resp, err := d.web.Do(req)
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, text)
	}
	return string(text), err
}

// startLoad sends numbered readings to the gateway, and books each in the ledger, until stop is called.
func (d *drill) startLoad() (stop func()) {
	ctx, cancel := context.WithCancel(d.Context())
	var load sync.WaitGroup
	load.Go(func() {
		for n := d.sent.Load(); ctx.Err() == nil; n = d.sent.Add(1) {
			url := fmt.Sprintf("%s/v1/ingest/city/north/count/%d", port(8443), n%20)
			if _, err := d.request("POST", url, "device", "gateway-depot/device.password", fmt.Sprint(n)); err != nil {
				d.Error(err)
				return
			}
		}
	})
	load.Go(func() {
		if err := d.book(ctx); err != nil {
			d.Error(err)
		}
	})
	stop = func() { cancel(); load.Wait() }
	d.Cleanup(stop)
	return stop
}

// book copies readings to the topics debit, credit and balance, in transactions that include its group's offsets.
func (d *drill) book(ctx context.Context) error {
	s, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(d.brokers...), kgo.DialTLSConfig(d.tls),
		kgo.TransactionalID("ledger"), kgo.ConsumerGroup("ledger"), kgo.ConsumeTopics("mqtt"), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer s.Close()
	for n := 1; ; n++ {
		fetches := s.PollRecords(ctx, 5)
		if ctx.Err() != nil {
			return nil
		}
		var out []*kgo.Record
		for r := range fetches.RecordsAll() {
			for _, topic := range []string{"debit", "credit", "balance"} {
				out = append(out, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value})
			}
		}
		if err := errors.Join(s.Begin(), s.ProduceSync(d.Context(), out...).FirstErr()); err != nil {
			return err
		}
		committed, err := s.End(d.Context(), n%10 != 0) // every tenth is aborted
		if err != nil {
			return err
		}
		if committed {
			d.booked.Add(1)
		}
	}
}

func (d *drill) awaitProgress() {
	sent, booked := d.sent.Load()+200, d.booked.Load()+15
	wait(d.T, "the load makes progress", func() error {
		if d.sent.Load() < sent || d.booked.Load() < booked {
			return fmt.Errorf("%d readings, %d transactions", d.sent.Load(), d.booked.Load())
		}
		return nil
	})
}

// records returns the committed records of a topic.
func (d *drill) records(topic string) (out []*kgo.Record) {
	d.Helper()
	client := d.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx, cancel := context.WithTimeout(d.Context(), patience)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		d.Fatal(err)
	}
	for partition, end := range ends[topic] {
		if end.Offset == 0 {
			delete(ends[topic], partition)
		}
	}
	for len(ends[topic]) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			d.Fatalf("read %s: %v", topic, err)
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				out = append(out, r)
			}
			if r.Offset+1 >= ends[topic][r.Partition].Offset {
				delete(ends[topic], r.Partition)
			}
		}
	}
	return out
}

func valuesByPartition(records []*kgo.Record) map[int32][]string {
	out := map[int32][]string{}
	for _, r := range records {
		out[r.Partition] = append(out[r.Partition], fmt.Sprint(string(r.Key), "=", string(r.Value), r.Timestamp))
	}
	return out
}

// recordsOfBackup reads from the cluster what the latest backup claims to have of a topic.
func (d *drill) recordsOfBackup(topic string) map[int32][]string {
	var s backup.State
	shown := d.run(d.sluice, "backup", "show", d.path("backup/data"), "-o", "json")
	if err := json.Unmarshal([]byte(shown), &s); err != nil {
		d.Fatal(err)
	}
	t := s.Topics[slices.IndexFunc(s.Topics, func(t backup.Topic) bool { return t.Name == topic })]
	return valuesByPartition(slices.DeleteFunc(d.records(topic), func(r *kgo.Record) bool {
		return r.Offset >= t.Partitions[r.Partition].End
	}))
}

// checkLedger verifies that the three outputs are exactly the readings before the offsets of the group.
func (d *drill) checkLedger() error {
	offsets, err := kadm.NewClient(d.client()).FetchOffsets(kadm.RequireStable(d.Context()), "ledger")
	if err = errors.Join(err, offsets.Error()); err != nil {
		return err
	}
	byKey := func(records []*kgo.Record, lastOnly bool) map[string][]string {
		out := map[string][]string{}
		for _, r := range records {
			if lastOnly {
				delete(out, string(r.Key))
			}
			out[string(r.Key)] = append(out[string(r.Key)], string(r.Value))
		}
		return out
	}
	booked := slices.DeleteFunc(d.records("mqtt"), func(r *kgo.Record) bool {
		return r.Offset >= offsets["mqtt"][r.Partition].At
	})
	if len(booked) == 0 {
		return errors.New("the group has no offsets")
	}
	for topic, compacted := range map[string]bool{"debit": false, "credit": false, "balance": true} {
		if diff := cmp.Diff(byKey(booked, compacted), byKey(d.records(topic), compacted)); diff != "" {
			return fmt.Errorf("%s differs from what the group has consumed:\n%s", topic, diff)
		}
	}
	return nil
}

// checkReadingsTopic verifies that the bridge's transactional output has each reading of the cluster once.
func (d *drill) checkReadingsTopic() {
	want := len(d.records("mqtt"))
	wait(d.T, "each reading is in sluice.readings once", func() error {
		if got := len(d.records("sluice.readings")); got != want {
			return fmt.Errorf("it has %d of %d", got, want)
		}
		return nil
	})
}

func (d *drill) awaitEachReadingOnce() {
	sent := d.sent.Load()
	wait(d.T, "each reading is in the table once", func() error {
		var rows, distinct int64
		err := d.db.QueryRow(d.Context(), "SELECT count(*), count(DISTINCT value) FROM readings").Scan(&rows, &distinct)
		if err == nil && (rows != sent || distinct != sent) {
			err = fmt.Errorf("%d rows with %d of %d readings", rows, distinct, sent)
		}
		return err
	})
	d.awaitHistory()
}

func (d *drill) awaitHistory() {
	sent := d.sent.Load()
	wait(d.T, "each reading is in the history once", func() error {
		url := port(8090) + "/api/v1/history?zone=north&measure=count&resolution=hour&format=csv"
		text, err := d.request("GET", url, "admin", "person/admin.password", "")
		if err != nil {
			return err
		}
		rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
		if err != nil || len(rows) == 0 || !slices.Contains(rows[0], "readings") {
			return errors.Join(fmt.Errorf("unexpected CSV %q", text), err)
		}
		var counted int64
		for _, row := range rows[1:] {
			n, _ := strconv.ParseInt(row[slices.Index(rows[0], "readings")], 10, 64)
			counted += n
		}
		if counted != sent {
			return fmt.Errorf("it counts %d of %d readings", counted, sent)
		}
		return nil
	})
}

//go:build upgrade

package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/core/porttest"
	"sluice/internal/testkit"
)

// node is a core node that several releases run in turn, at the same addresses.
type node struct {
	*process
	id                int
	data              string
	kafka, peer, http string
	join              []string
}

func newNode(t *testing.T, id int, join ...string) *node {
	t.Helper()
	return &node{id: id, data: filepath.Join(t.TempDir(), "core"), kafka: porttest.Address(t),
		peer: porttest.Address(t), http: porttest.Address(t), join: join}
}

func (n *node) run(t *testing.T, r release) {
	t.Helper()
	n.process = launch(t, fmt.Sprintf("sluice core %d serves", n.id), t.TempDir(), r.program("sluice"), n.args()...)
}

func (n *node) args() []string {
	args := []string{"core", "--id", strconv.Itoa(n.id), "--data", n.data, "--kafka", n.kafka, "--node", n.peer, "--http", n.http}
	if len(n.join) > 0 {
		args = append(args, "--join", strings.Join(n.join, ","))
	}
	return args
}

// try runs a program that should end by itself with an error, and returns none when it goes on.
func try(t *testing.T, name string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), tryTime)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if ctx.Err() != nil {
		err = nil
	}
	return string(out), err
}

// tryTime is much more than a program needs to read its data.
const tryTime = 20 * time.Second

// gateway is run by several releases in turn.
type gateway struct {
	*process
	data, mqtt, websocket, http, core string
}

func newGateway(t *testing.T, core ...string) *gateway {
	t.Helper()
	return &gateway{data: filepath.Join(t.TempDir(), "edge"), mqtt: porttest.Address(t),
		websocket: porttest.Address(t), http: porttest.Address(t), core: strings.Join(core, ",")}
}

func (g *gateway) run(t *testing.T, r release) {
	t.Helper()
	g.process = launch(t, "sluice-edge serves", t.TempDir(), r.program("sluice-edge"), g.args()...)
}

func (g *gateway) args() []string {
	return []string{"--data", g.data, "--mqtt", g.mqtt, "--websocket", g.websocket, "--http", g.http, "--core", g.core}
}

// status is what the tests read of a gateway's /status.
type status struct {
	Buffer any
	Uplink struct {
		Backlog int64  `json:"backlog_records"`
		Alarm   string `json:"alarm"`
		Error   string `json:"error"`
		Alarms  []struct{ Kind string }
	}
	Format struct {
		Version int
		Final   bool
	}
}

func (g *gateway) status() (s status, err error) {
	body, err := get(g.http, "/status")
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

// drained waits until the core has everything.
func (g *gateway) drained(t *testing.T) {
	t.Helper()
	wait(t, "the gateway has forwarded everything", func() error {
		s, err := g.status()
		if err == nil && (s.Uplink.Backlog > 0 || s.Uplink.Alarm != "") {
			err = fmt.Errorf("%+v", s.Uplink)
		}
		return err
	})
}

var web = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}

func get(addr, path string) ([]byte, error) {
	resp, err := web.Get("http://" + addr + path)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return body, err
}

// awaitReady waits until a process of this release can serve.
func awaitReady(t *testing.T, addr string) {
	t.Helper()
	wait(t, addr+" is ready", func() error { return testkit.CheckReady("http://" + addr) })
}

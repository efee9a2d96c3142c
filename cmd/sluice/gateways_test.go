package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/bridge/fleet"
)

// startEdge runs a gateway of that name, on free ports.
func startEdge(t *testing.T, name, kafka, more string) *process {
	t.Helper()
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte("name: "+name+"\n"+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, "edge", "-c", file, "--data", t.TempDir(), "--mqtt", "127.0.0.1:0", "--websocket", "", "--http", "127.0.0.1:0", "--core", kafka)
}

func TestGateways(t *testing.T) {
	core := startCore(t, t.TempDir())
	if r := sluice(t, "", "gateways"); r.code != 1 || !strings.Contains(r.err, "no gateway has reported") {
		t.Errorf("without any gateway: exit code %d, %q", r.code, r.err)
	}
	one := startEdge(t, "pump-7", core.address("kafka"), "")
	two := startEdge(t, "pump-7", core.address("kafka"), "")
	startEdge(t, "off", core.address("kafka"), "report: {interval: 0}\n")
	eventually(t, func(out string) bool { return strings.Count(out, "pump-7/") == 2 }, "gateways")

	type gateway struct {
		Name, ID string
		Silent   bool
	}
	for _, g := range asJSON[[]gateway](t, "gateways", "list") {
		if g.Name != "pump-7" || g.ID == "" || g.Silent {
			t.Errorf("%+v is on the list", g)
		}
	}
	own := asJSON[fleet.Report](t, "edge", "status", "--http", one.address("http"))
	if shown := ok(t, "", "gateways", "show", own.ID); !strings.Contains(shown, "pump-7/"+own.ID) || !strings.Contains(shown, "backlog          none") {
		t.Errorf("shown is %s", shown)
	}
	if r := sluice(t, "", "gateways", "forget", "pump-7"); r.code != 2 ||
		!strings.Contains(r.err, "2 gateways are named") {
		t.Errorf("exit code %d, %q", r.code, r.err)
	}
	one.stop()
	ok(t, "", "gateways", "forget", own.ID)
	if out := ok(t, "", "gateways"); strings.Contains(out, own.ID) || !strings.Contains(out, "pump-7/") {
		t.Errorf("after it was forgotten: %s", out)
	}
	if r := sluice(t, "", "edge", "status", "--http", one.address("http")); r.code != 1 ||
		!strings.Contains(r.err, "cannot reach a gateway") {
		t.Errorf("status of a stopped gateway: exit code %d, %q", r.code, r.err)
	}
	if text := ok(t, "", "edge", "status", "--http", two.address("http")); !strings.Contains(text, "alarms           none") {
		t.Errorf("status is %s", text)
	}
}

// write makes a file and returns its name.
func write(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestConfigureGateways(t *testing.T) { simulated(t, testConfigureGateways) }

func testConfigureGateways(t *testing.T) {
	core := startCore(t, t.TempDir())
	key, other := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "other")
	trust := ok(t, "", "gateways", "key", key)
	if again := ok(t, "", "gateways", "key", key); again != trust || ok(t, "", "gateways", "key", other) == trust {
		t.Fatalf("keys are %q and %q", trust, again)
	}
	remote := strings.Replace(trust, "}", ", interval: 1s}", 1)
	startEdge(t, "pump-7", core.address("kafka"), "report: {interval: 1s}\n"+remote)
	startEdge(t, "closed", core.address("kafka"), "")
	eventually(t, has("pump-7/", "closed/"), "gateways")

	route, wait := write(t, "routing: [{filter: '#', topic: readings}]\n"), testTimeout.String()
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"pump-7 " + route, 2, "--sign is required"},
		{"--sign " + key + " " + route, 2, "expected NAME FILE"},
		{"--sign " + route + " pump-7 " + route, 1, "not an Ed25519 key"},
		{"--sign " + key + " pump-8 " + route, 1, `no gateway named "pump-8"`},
		{"--sign " + key + " closed " + route, 1, "does not accept remote configurations"},
		{"--sign " + key + " pump-7 " + write(t, "dataDir: /x"), 1, "dataDir: can only be changed in the"},
		{"--sign " + other + " --wait " + wait + " pump-7 " + route, 1, "1 of 1 gateways have not applied revision"},
		{"--sign " + key + " --wait " + wait + " pump-7 " + write(t, "mqtt: {listen: '"+core.address("kafka")+"'}"), 1,
			"1 of 1 gateways have not applied revision"},
		{"--sign " + key + " --wait " + wait + " --all " + route, 0,
			"warning: your file replaces configuration revision"},
	} {
		r := sluice(t, "", append([]string{"gateways", "configure"}, strings.Fields(c.args)...)...)
		if r.code != c.code || !strings.Contains(r.err, c.want) {
			t.Errorf("%s: exit code %d, %q, %q", c.args, r.code, r.out, r.err)
		}
	}
	if out := ok(t, "", "gateways", "show", "pump-7"); !strings.Contains(out, "remote revision") {
		t.Errorf("pump-7 shows %s", out)
	}
}

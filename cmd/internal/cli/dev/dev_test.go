package dev

import (
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/cli/clitest"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
	"sluice/core/payload/decode"
)

// defaults returns options that the tests complete, but never run.
func defaults(t *testing.T) *options {
	return &options{
		data: t.TempDir(), devices: -1,
		core: coreconf.DefaultCore(), bridge: bridge.Default(), edge: gateway.Default(), log: conf.DefaultLog(),
	}
}

func TestOnlyLocalVisitorsSendCommandsWithoutALogin(t *testing.T) {
	for _, c := range []struct {
		page             string
		login, anonymous bool
	}{
		{"127.0.0.1:0", false, true},
		{"[::1]:0", false, true},
		{":0", false, false},
		{"127.0.0.1:0", true, false},
	} {
		o := defaults(t)
		o.bridge.Dashboard.Listen = c.page
		o.login = c.login
		err := o.complete()
		if got := o.bridge.Dashboard.Commands.Anonymous; err != nil || got != c.anonymous {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func TestExampleLoginsNeedALoopbackAddress(t *testing.T) {
	o := defaults(t)
	o.bridge.Dashboard.Listen = ":0"
	o.login = true
	err := o.complete()
	if err == nil || !strings.Contains(err.Error(), "--page must be a loopback address") {
		t.Errorf("got %v", err)
	}
}

func TestAlertsFileReplacesTheExampleRules(t *testing.T) {
	for encoding, text := range clitest.Encodings(t, "rules:\n  - {name: mine, topic: mqtt, above: 30}\n") {
		o := defaults(t)
		o.bridge.Alerts.File = clitest.File(t, "alerts.yaml", text)
		err := o.complete()
		if rules := o.bridge.Alerts.Set.Rules; err != nil || len(rules) != 1 || rules[0].Name != "mine" {
			t.Errorf("%s: got %+v, %v", encoding, rules, err)
		}
	}
}

func TestDefaultRegistryGivesWay(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	const free = "127.0.0.1:0"
	taken := l.Addr().String()
	for _, test := range []struct {
		listen, flags, want string
		warns               bool
	}{
		{free, "", free, false},
		{taken, "", "", true},
		{free, "--kafka " + free, "", false},
		{taken, "--kafka " + free + " --schema-registry " + taken, taken, false},
	} {
		var out strings.Builder
		c := Command()
		c.SetErr(&out)
		if err := c.ParseFlags(strings.Fields(test.flags)); err != nil {
			t.Fatal(err)
		}
		o := defaults(t)
		o.core.SchemaRegistry.Listen = test.listen
		o.checkDefaultRegistry(c)
		warned := strings.Contains(out.String(), "--schema-registry")
		if got := o.core.SchemaRegistry.Listen; got != test.want || warned != test.warns {
			t.Errorf("%+v: got %q, and printed %q", test, got, &out)
		}
	}
}

func TestNumberOfSimulatedDevices(t *testing.T) {
	scenario := clitest.File(t, "scenario.yaml", "\ufeffzones: [a]\r\ndevices_per_zone_and_kind: 1\r\n")
	const city = 1008 + 36 + 17 + 22
	for _, c := range []struct {
		scenario             string
		devices, least, most int
	}{
		{"", -1, city, city},
		{"", 100, 100, 150},
		{scenario, -1, 1, 10},
		{scenario, 25, 25, 35},
		{scenario, 0, 0, 0},
	} {
		o := defaults(t)
		o.scenario = c.scenario
		o.devices = c.devices
		fleet, err := o.simulatedDevices(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		if fleet != nil {
			got = fleet.Status().Devices
		}
		if got < c.least || got > c.most || o.hasCity() != (c.least == city) {
			t.Errorf("%+v: got %d devices; city: %v", c, got, o.hasCity())
		}
	}
}

func TestRestartKeepsEditedFiles(t *testing.T) {
	const edited = "# Mine.\n"
	file := clitest.File(t, "edited.yaml", edited)
	if err := createExampleMappings(file); err != nil {
		t.Fatal(err)
	}
	created, err := createExampleLogins(file)
	if created || err != nil {
		t.Errorf("created the logins: %v, %v", created, err)
	}
	text, err := os.ReadFile(file)
	if err != nil || string(text) != edited {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestExampleMappingIsValidOnceUncommented(t *testing.T) {
	file := filepath.Join(t.TempDir(), "new", "mappings.yaml")
	if err := createExampleMappings(file); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	uncommented := strings.ReplaceAll(string(text), "\n#  ", "\n  ")
	clitest.Contains(t, uncommented, "\n  - name:")
	if _, err := decode.Open(clitest.File(t, "mappings.yaml", uncommented)); err != nil {
		t.Error(err)
	}
}

func TestExampleDocumentsMayExistAlready(t *testing.T) {
	for status, ok := range map[int]bool{http.StatusConflict: true, http.StatusServiceUnavailable: false} {
		dashboard := clitest.Serve(t, func(*http.Request, string) (int, string) { return status, "{}" })
		err := saveDocuments(t.Context(), dashboard.URL+"/")
		reachedLast := dashboard.Body("POST /reports") != ""
		if (err == nil) != ok || reachedLast != ok {
			t.Errorf("status %d: got %v; the report was sent: %v", status, err, reachedLast)
		}
	}
}

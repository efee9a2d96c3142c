package config

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"sluice/cmd/internal/cli/clitest"
)

const hotRule = "rules:\n  - name: hot\n    topic: mqtt\n    measures: [temperature]\n    above: 30\n"

func run(t *testing.T, line string, code int) string {
	t.Helper()
	return clitest.Run(t, Command(), line, code)
}

func TestKindIsDetectedInAllEncodings(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"site.yaml", "id: 2\njoin: core-1:9093\n", "core"},
		{"site.yaml", "uplink:\n  core: core-1:9092\n", "edge"},
		{"site.yaml", "dashboard: {}\nmappings: mappings.yaml\n", "bridge"},
		{"site.yaml", hotRule, "alerts"},
		{"site.yaml", "mappings:\n  - {name: a, match: {filter: a}, ignore: true}\n", "mappings"},
		{"site.yaml", "mappings: {name: a, match: {filter: a}, ignore: true}\n", "mappings"},
		{"users.yml", "users: []\n", "users"},
		// A mappings file also has a setting "devices".
		{"gateway.yaml", "devices:\n  publish: [a]\n", "edge"},
		{"site.yaml", "devices:\n  publish: [a]\n", "edge"},
		// Only the name distinguishes these.
		{"north-gateway.yaml", "log: {level: info}\n", "edge"},
		{"bridge-2.yaml", "log: {level: info}\n", "bridge"},
		{"mappings.yaml", "# None yet.\n", "mappings"},
	} {
		for encoding, text := range clitest.Encodings(t, c.text) {
			file := clitest.File(t, c.name, text)
			if got := run(t, "check --no-files "+file, 0); got != file+": ok ("+c.want+")\n" {
				t.Errorf("%q in %s: got %q, want %s", c.text, encoding, got, c.want)
			}
		}
	}
}

func TestMisspeltMappingsFileGetsItsOwnSettingsListed(t *testing.T) {
	for name, text := range map[string]string{
		"mappings.yaml": "mapings: []\n",
		"site.yaml":     "timezon: Europe/Paris\nmappings: []\n",
	} {
		clitest.Contains(t, run(t, "check "+clitest.File(t, name, text), 2), "line 1", "disableProfiles")
	}
}

func TestKindFlagOverridesTheName(t *testing.T) {
	for _, c := range []struct{ name, text, kind string }{
		{"users.yaml", hotRule, "alerts"},
		{"edge.yaml", "users: []", "users"},
		{"core.yaml", "timezone: Europe/Paris", "mappings"},
	} {
		file := clitest.File(t, c.name, c.text)
		run(t, "check "+file, 2)
		clitest.Contains(t, run(t, "check --kind "+c.kind+" "+file, 0), "ok ("+c.kind+")")
	}
}

func TestWrongKindListsAllKinds(t *testing.T) {
	out := run(t, "check --kind moon "+clitest.File(t, "a.yaml", ""), 2)
	clitest.Contains(t, out, "mappings", "users", "core", "edge", "bridge", "alerts", "connect")
}

func TestCheckOfSeveralFiles(t *testing.T) {
	core := clitest.File(t, "core.yaml", "id: 1")
	alerts := clitest.File(t, "alerts.yaml", hotRule)
	clitest.SameJSON(t, run(t, "check -o json "+core+" "+alerts, 0),
		fmt.Sprintf(`[{"file": %q, "kind": "core"}, {"file": %q, "kind": "alerts"}]`, core, alerts))
	invalid := clitest.File(t, "core.yaml", "id: one")
	clitest.Contains(t, run(t, "check "+core+" "+invalid+" "+alerts, 2), invalid)
}

func TestCheckFollowsTheAlertsFileOfABridge(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ca.pem")
	for _, c := range []struct {
		alerts, want string
		code         int
	}{
		{strings.Replace(hotRule, "[temperature]", "a, b", 1), "brackets", 0},
		{strings.Replace(hotRule, "above", "abvoe", 1), "abvoe", 2},
		{"notify: [{name: a, webhook: {url: 'https://example.org'}, ca: " + missing + "}]", missing, 1},
	} {
		file := clitest.File(t, "bridge.yaml", "alerts:\n  file: "+clitest.File(t, "alerts.yaml", c.alerts))
		clitest.Contains(t, run(t, "check "+file, c.code), c.want)
		if got := run(t, "check --no-files "+file, 0); got != file+": ok (bridge)\n" {
			t.Errorf("with --no-files: %s", got)
		}
	}
}

func TestPrintAsJSONHidesSecrets(t *testing.T) {
	file := clitest.File(t, "bridge.yaml", "sasl: {mechanism: SCRAM-SHA-512, user: ana, password: swordfish}")
	out := run(t, "print -o json "+file, 0)
	clitest.Contains(t, out, `"user": "ana"`, `"listen": "127.0.0.1:8090"`)
	if strings.Contains(out, "swordfish") {
		t.Errorf("the password is shown:\n%s", out)
	}
}

package dashboard

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice/cmd/internal/cli/clitest"
)

const check = "POST /dry-run"

// bridgeWith responds to every GET with the same lists. It accepts all edits, but cannot save the name "full".
func bridgeWith(t *testing.T, lists string) *clitest.Server {
	return clitest.Serve(t, func(r *http.Request, body string) (int, string) {
		if r.Method == http.MethodGet {
			return 200, lists
		}
		var request struct {
			Name string
			Body json.RawMessage // of a dry run
		}
		if err := json.Unmarshal([]byte(body), &request); err != nil {
			t.Error(err)
		}
		if request.Name == "full" {
			return 503, `{"error": "the disk is full"}`
		}
		return 200, cmp.Or(string(request.Body), "{}")
	})
}

func apply(t *testing.T, bridge *clitest.Server, text, flags string, code int) string {
	t.Helper()
	file := clitest.File(t, "site.yaml", text)
	return clitest.Run(t, Command(), "apply "+file+" --bridge "+bridge.URL+" "+flags, code)
}

// A setting that a kind lacks is lost in an export, and an apply does not notice that it has changed.
func TestKindsHaveAllSettingsOfTheAPI(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/reference/schemas/dashboard-openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	type body struct {
		Content map[string]struct{ Schema object }
	}
	var api struct {
		Paths      map[string]map[string]struct{ RequestBody body }
		Components struct {
			Schemas map[string]struct{ Properties object }
		}
	}
	if err := json.Unmarshal(text, &api); err != nil {
		t.Fatal(err)
	}
	// These fields are secret, or concern only one request.
	omitted := map[string][]string{
		"channels": {"secret", "refresh_token", "to"}, "calculated": {"preview"},
		"rules": {"by", "former_name"}, "reports": {"take_over"},
	}
	for _, k := range kinds {
		schema := api.Paths["/api/v1/"+k.route]["post"].RequestBody.Content["application/json"].Schema
		reference, _ := schema["$ref"].(string)
		fields := api.Components.Schemas[path.Base(reference)].Properties
		if len(fields) == 0 {
			t.Errorf("the API does not describe POST %s", k.route)
		}
		for _, known := range slices.Concat(k.outer, omitted[k.name], []string{k.inner, "version"}) {
			delete(fields, known)
		}
		if len(fields) > 0 {
			t.Errorf("the %s lack %v", k.name, slices.Sorted(maps.Keys(fields)))
		}
	}
}

func TestValuesMeanWhatWasTyped(t *testing.T) {
	const file = "---\nrules:\n  - name: 2026-11-01\n    above: &limit 030\n    until: -010\n    zones: ['010']\n" +
		"    below: *limit\n    text: |\n      Trop\n      élevé\n"
	files := clitest.Encodings(t, file)
	files["final separator"] = file + "---\n"
	for name, text := range files {
		t.Run(name, func(t *testing.T) {
			bridge := bridgeWith(t, `{"rules": []}`)
			apply(t, bridge, text, "", 0)
			clitest.SameJSON(t, bridge.Body("POST /rules"), `{"definition": {"name": "2026-11-01",
				"above": 30, "until": -10, "zones": ["010"], "below": 30, "text": "Trop\nélevé\n"}}`)
		})
	}
}

func TestInvalidFileChangesNothing(t *testing.T) {
	bridge := bridgeWith(t, `{"channels": [{"name": "Mail", "version": 1}]}`)
	for _, c := range [][2]string{
		{"", "a list of entries for each kind"},
		{"channels: [Mail]", "a list of entries for each kind"},
		{"channels: []\n---\nrules: []", "---"},
		{"channels:\n\t- name: Mail", "line 2: the line is indented with a tab"},
		{"channels: [{name: Caf\xe9}]", "save the file as UTF-8"},
		{"channels: [{kind: mail}]", "name is required"},
		{"channels: [{name: Mail}, {name: Mail}]", `channels[1] "Mail": the file has it twice`},
		{"channels: [{name: Mail, refresh_token: abc}]", "secret_file"},
	} {
		clitest.Contains(t, apply(t, bridge, c[0], "--prune", 1), c[1])
	}
	bridge.ExpectWrites(t)
}

func TestSecretFile(t *testing.T) {
	for _, c := range []struct {
		text, settings, want string
		warns                bool
	}{
		{"tuna\r\n", "", `"secret": "tuna"`, false},
		{"\ufefftuna", "", `"secret": "\ufefftuna"`, true},
		{"tuna\nabc", "", `"secret": "tuna\nabc"`, true},
		{"tuna\r\nabc\r\n", "token_endpoint: e",
			`"token_endpoint": "e", "secret": "tuna", "refresh_token": "abc"`, false},
	} {
		t.Setenv("HOME", filepath.Dir(clitest.File(t, "mail", c.text)))
		bridge := bridgeWith(t, `{"channels": []}`)
		out := apply(t, bridge, "channels: [{name: Mail, secret_file: ~/mail, "+c.settings+"}]", "", 0)
		clitest.SameJSON(t, bridge.Body("POST /channels"), `{"name": "Mail", `+c.want+`}`)
		if strings.Contains(out, "warning") != c.warns || strings.Contains(out, "tuna") {
			t.Errorf("%q: printed %s", c.text, out)
		}
	}
}

func TestPruneComesLastAndSparesWhatComesFromFiles(t *testing.T) {
	bridge := bridgeWith(t, `{
		"grants": [{"subject": "user:admin", "role": "administrator", "fixed": true}],
		"channels": [{"name": "Old", "version": 3}, {"name": "Relay", "file": true}],
		"recipients": [{"name": "Day", "channel": "Old", "version": 4},
			{"name": "Night", "channel": "Old", "language": "fr", "version": 5}]}`)
	out := apply(t, bridge, "recipients: [{name: Night, channel: New}]\nchannels: [{name: New}]\nroles:", "--prune", 0)
	clitest.Contains(t, out, "channel, language")
	bridge.ExpectWrites(t, check, check,
		"POST /channels", "POST /recipients", "POST /recipients/delete", "POST /channels/delete")
	clitest.SameJSON(t, bridge.Body("POST /recipients"), `{"name": "Night", "channel": "New", "version": 5}`)
	clitest.SameJSON(t, bridge.Body("POST /channels/delete"), `{"name": "Old", "version": 3}`)
}

func TestApplyStopsAtTheFirstFailure(t *testing.T) {
	bridge := bridgeWith(t, `{"channels": []}`)
	out := apply(t, bridge, "channels: [{name: first}, {name: full}, {name: last}]", "", 1)
	clitest.Contains(t, out, "the disk is full", "1 of 3 changes", "apply the file again")
	bridge.ExpectWrites(t, check, check, check, "POST /channels", "POST /channels")
}

func TestExportRejectsIncompleteLists(t *testing.T) {
	for lists, want := range map[string]string{
		`{"recipients": [], "problem": "still loading"}`:                   "still loading",
		`{"recipients": [{"name": "Night", "channel": "", "version": 1}]}`: "administrator",
	} {
		clitest.Contains(t, clitest.Run(t, Command(), "export recipients --bridge "+bridgeWith(t, lists).URL, 1), want)
	}
}

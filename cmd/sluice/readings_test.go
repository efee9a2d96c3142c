package main

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const boilerMappings = `
mappings:
  - name: boilers
    match: {filter: "plant/+/boiler"}
    device: "boiler-${2}"
    fields: {t1: {name: temperature, scale: 0.1, unit: Cel}}
`

func mappingsFile(t *testing.T, text string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "mappings.yaml")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func TestReadingsOfASample(t *testing.T) {
	got := ok(t, `{"ts":1797760800,"t1":215,"rh":nan}`,
		"readings", "test", "--mappings", mappingsFile(t, boilerMappings), "-t", "plant/7/boiler", "-f", "-")
	want := `topic: plant/7/boiler format: json mapping: boilers skipped: field "rh": not a number ` +
		`TIME DEVICE MEASURE VALUE UNIT ZONE DETAILS 2026-12-20T10:00:00Z boiler-7 temperature 21.5 Cel`
	if diff := cmp.Diff(want, strings.Join(strings.Fields(got), " ")); diff != "" {
		t.Error(diff)
	}
	for line, want := range map[string]result{
		"readings test -t a/b --hex -m a1616107": {0, "format:   cbor", ""},
		"readings test -t a/b -m hello": {1, "not recognised:  the payload is text",
			"1 of 1 messages could not be decoded"},
		"readings test -m 1":             {2, "", "a sample message requires an MQTT topic"},
		"readings test -t a --hex -m xy": {1, "", "invalid hexadecimal payload"},
		"readings test plant/7":          {2, "", "select MQTT topics with -t"},
		"readings profiles tasmota":      {0, "mappings:", ""},
		"readings profiles tasmotta":     {2, "", "the profiles are"},
	} {
		got := sluice(t, "", strings.Fields(line)...)
		if got.code != want.code || !strings.Contains(got.out, want.out) || !strings.Contains(got.err, want.err) {
			t.Errorf("sluice %s: got %+v, want %+v", line, got, want)
		}
	}
}

func TestConfigCheckReadsMappings(t *testing.T) {
	good, bad := mappingsFile(t, boilerMappings), mappingsFile(t, boilerMappings+"    format: xml\n")
	if got := ok(t, "", "config", "check", good); !strings.HasSuffix(got, "ok (mappings)\n") {
		t.Errorf("got %q", got)
	}
	for _, file := range []string{
		bad,
		mappingsFile(t, "dashboard: {}\nmappings: "+bad),
		mappingsFile(t, "mqtt: {}\nmappings: "+bad),
		mappingsFile(t, "connectors: [{name: a, topics: [a], files: {dir: a, format: csv}}]\nmappings: "+bad),
	} {
		got := sluice(t, "", "config", "check", file)
		if got.code == 0 || !strings.Contains(got.err, `line 3: mapping "boilers": invalid format "xml"`) {
			t.Errorf("got %+v", got)
		}
	}
}

// The latest records, consume and the JSON API give the same readings.
func TestReadingsOfATopic(t *testing.T) {
	core := startCore(t, t.TempDir())
	b, mappings := core.address("kafka"), mappingsFile(t, boilerMappings)
	ok(t, "", "topic", "create", "mqtt", "--partitions", "1", "-b", b)
	ok(t, `plant/7/boiler {"ts":1797760700,"t1":100}`+"\n"+`plant/7/boiler {"ts":1797760800,"t1":215}`+"\ncam/1 hello\n",
		"produce", "mqtt", "-K", " ", "-b", b)
	const reading = `{"time":"2026-12-20T10:00:00.000Z","device":"boiler-7","measure":"temperature","type":"number",` +
		`"value":21.5,"unit":"Cel"}`

	latest := asJSON[[]struct {
		Offset   int
		Readings []json.RawMessage
	}](t, "readings", "test", "-t", "plant/#", "-n", "1", "--mappings", mappings, "-b", b)
	if len(latest) != 1 || latest[0].Offset != 1 ||
		strings.Join(strings.Fields(string(latest[0].Readings[0])), "") != reading {
		t.Errorf("the latest record gives %+v", latest)
	}
	if got := sluice(t, "", "readings", "test", "-b", b); got.code != 1 || !strings.Contains(got.err, "1 of 3 messages") {
		t.Errorf("all records give %+v", got)
	}

	got := ok(t, "", "consume", "mqtt", "--from", "1", "-e", "--decode", "readings", "--mappings", mappings, "-b", b)
	want := `{"format":"json","mapping":"boilers","readings":[` + reading + "]}\n" +
		`{"readings":[],"error":"the payload is text`
	if !strings.HasPrefix(got, want) {
		t.Errorf("consume prints %s", got)
	}

	query := url.Values{"key": {"plant/7/boiler"}, "limit": {"1"}, "decode": {"readings"}}
	_, body := httpGet(t, "http://"+core.address("http")+"/api/v1/topics/mqtt/messages?"+query.Encode())
	var response struct{ Messages []struct{ Value string } }
	want = `{"format":"json","readings":[{"time":"2026-12-20T10:00:00.000Z","device":"plant/7/boiler","measure":"t1",` +
		`"type":"integer","value":215}]}`
	if err := json.Unmarshal([]byte(body), &response); err != nil || len(response.Messages) != 1 ||
		response.Messages[0].Value != want {
		t.Errorf("the API returns %s (%v)", body, err)
	}
}

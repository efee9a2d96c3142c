package decode

import (
	"strings"
	"testing"
)

func TestEveryProfileCanBeExtended(t *testing.T) {
	for _, p := range Profiles() {
		d := decoderOf(t, "mappings: [{extends: "+p.Name+", jq: ., zone: north}]")
		if len(d.mappings) != len(p.mappings) {
			t.Errorf("%s: %d mappings, want %d", p.Name, len(d.mappings), len(p.mappings))
		}
	}
	_, err := compileText("mappings: [{extends: tasmoda}]", nil)
	if want := `line 1: mapping "mapping 1": extends: unknown profile "tasmoda"`; err == nil ||
		!strings.HasPrefix(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestAlarmsSentAsTextReachARuleThatAsksForThem(t *testing.T) {
	for _, c := range []struct{ topic, payload, field, want string }{
		{"wmbusmeters/flat", `{"name":"flat","total_m3":8,"status":"SEAL_BROKEN"}`, "status", "SEAL_BROKEN"},
		{"milesight/cellar", `{"leakage_status":"leak"}`, "leakage_status", "leak"},
		{
			"application/1/device/24e1/event/up", `{"deviceInfo":{},"fPort":85,"object":{"leakage_status":"leak"}}`,
			"leakage_status", "leak",
		},
	} {
		got := strings.Join(describe(Default().WithText([]string{c.field}), message(c.topic, c.payload)), "\n")
		if !strings.Contains(got, c.field+` = "`+c.want+`"`) {
			t.Errorf("%s: %s", c.payload, got)
		}
	}
}

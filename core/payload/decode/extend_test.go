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

package stream

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestWrongRulesAreNamed(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"- topic: t\n  above: 1", `line 1: rule "": name: is required`},
		{"- name: a\n  above: 1", `line 1: rule "a": topic: is required`},
		{"- name: a\n  topic: t", `line 1: rule "a": above: a threshold is required`},
		{"- name: a\n  topic: t\n  above: 1\n  window: 1ms", `line 4: rule "a": window 1ms: must be from 1s to 744h0m0s`},
		{"- name: a\n  topic: t\n  above: 1\n  below: 0", `line 4: rule "a": below 0: cannot be combined with "above"`},
		{"- name: a\n  topic: t\n  above: 1\n  until: 2", `line 4: rule "a": until 2: must not be above the threshold 1`},
		{"- name: a\n  topic: t\n  above: 1\n  by: town",
			`line 4: rule "a": by "town": must be one of zone, device, key, topic`},
		{"- name: a\n  topic: t\n  above: 1\n  zones: ['[']", `line 4: rule "a": zones "[": invalid pattern`},
		{"- name: a\n  topic: t\n  above: 1\n  horizon: 9000h",
			`line 4: rule "a": horizon 9000h0m0s: must be from 0 to 366d`},
		{"- name: a\n  topic: t\n  above: .nan", `line 3: rule "a": above NaN: must be a finite number`},
		{"- name: a\n  topic: t\n  above: 1\n  text: {en: '{city}'}", `line 4: rule "a": text "{city}": unknown placeholder`},
		{"- name: a\n  topic: t\n  function: silence\n  above: 1",
			`line 3: rule "a": function: "silence" takes no threshold`},
		{"- name: a\n  topic: t\n  above: 1\n- name: a\n  topic: t\n  above: 1", `line 4: rule "a": name: duplicate name`},
		{"- name: a\n  topic: t\n  aboveall: 1", `line 3: field aboveall not found in type stream.Rule`},
		{"- name: a\n  topic: t\n  above: hot", "line 3: cannot unmarshal !!str `hot` into float64"},
		{"- hot", "line 1: a rule must be a YAML mapping"},
	} {
		var rules []Rule
		err := yaml.Unmarshal([]byte(c.text), &rules)
		if err == nil {
			err = CheckRules(rules)
		}
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s\nsays %v\nwant %s", c.text, err, c.want)
		}
	}
}

func FuzzLoad(f *testing.F) {
	e := NewEngine("t", everyFunction())
	e.Add(Record{Key: "city/z/temperature/1", Value: []byte("40"), Time: 1_000_000})
	for _, s := range e.States() {
		f.Add(s.Key, s.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		e := NewEngine("t", everyFunction())
		if e.Load(State{key, value}) == nil {
			e.Changes()
			e.States()
		}
	})
}

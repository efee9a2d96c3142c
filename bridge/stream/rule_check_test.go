package stream

import (
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"sluice/core/payload"
)

func parseRules(t *testing.T, text string) (rules []Rule) {
	t.Helper()
	must(t, yaml.Unmarshal([]byte(text), &rules))
	return rules
}

func TestInvalidConditionsAndSelections(t *testing.T) {
	for settings, want := range map[string]string{
		"equals: [a], notEquals: [b]":    `notEquals: cannot be combined with "equals"`,
		"equals: [a], above: 1":          "equals: takes no threshold",
		"equals: [a], function: average": `function "average": cannot be combined with "equals": use "function: last"`,
		"equals: [a], function: count":   "above: a threshold is required",
		"equals: [a], field: door": `field "door": cannot be combined with "equals": list the field's path in ` +
			`"measures"`,
		"equals: [a], by: zone":          `by "zone": this rule evaluates only the latest reading`,
		"equals: ['']":                   `equals "": no reading can have this value`,
		"notEquals: [nan]":               `notEquals "nan": no reading can have this value`,
		"above: 1, filter: [a/#/b]":      `filter "a/#/b": # must be alone in the last level`,
		"above: 1, filter: [$share/g/a]": `filter "$share/g/a": is a shared subscription`,
		"above: 1, labels: {site: []}":   `labels "site": needs a label's name and a pattern`,
		"above: 1, labels: {a: ['[']}":   `labels "[": invalid pattern`,
	} {
		err := CheckRules(parseRules(t, "- {name: a, topic: t, "+settings+"}"))
		if err == nil || !strings.HasPrefix(err.Error(), `line 1: rule "a": `+want) {
			t.Errorf("%s: got %v, want %s", settings, err, want)
		}
	}
}

func TestRulesThatCanNeverMatch(t *testing.T) {
	for settings, want := range map[string]string{
		"topic: city/+/t, above: 1":              "set `topic: mqtt` and `filter: \"city/+/t\"`",
		"topic: 'plant.*', above: 1":             "name one Kafka topic",
		"topic: sluice.alerts, above: 1":         "alerts do not trigger alerts",
		"topic: t, keys: [a/+/b], above: 1":      "set `filter: \"a/+/b\"` instead, or use *",
		"topic: t, devices: [a/#], above: 1":     "set `filter: \"a/#\"` instead, or use *",
		"topic: t, zones: [+], above: 1":         "+ and # are not wildcards in this setting; use *",
		"topic: t, field: $.data.t, above: 1":    "write field names separated by dots",
		"topic: t, function: count, below: 0":    "a count is never negative",
		`topic: t, keys: ['a/\+'], above: 1`:     "",
		"topic: t, keys: [c++/pump#1], above: 1": "",
	} {
		err := LintRules(parseRules(t, "- {name: a, "+settings+"}"))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
}

func TestThresholdsOfASeries(t *testing.T) {
	rules := parseRules(t, `
- {name: main, topic: t, above: 30}
- {name: named, topic: t, measures: [temp*], below: 2, function: minimum, severity: critical}
- {name: zone, topic: t, zones: [south], above: 1}
- {name: filter, topic: t, filter: [city/+/temperature/#], above: 3}
- {name: label, topic: t, measures: ["*"], labels: {site: [n*]}, above: 4}
- {name: other topic, topic: u, above: 5}
- {name: rate, topic: t, function: rate, above: 6}
- {name: state, topic: t, equals: [open]}
- {name: silence, topic: t, function: silence}`)
	main := Threshold{Rule: "main", Severity: "warning", Function: "average", Value: 30}
	named := Threshold{Rule: "named", Severity: "critical", Function: "minimum", Value: 2, Below: true}
	filter := Threshold{Rule: "filter", Severity: "warning", Function: "average", Value: 3}
	label := Threshold{Rule: "label", Severity: "warning", Function: "average", Value: 4}
	site := []payload.Label{{Name: "site", Value: "north"}}
	for _, c := range []struct {
		series Series
		want   []Threshold
	}{
		{Series{Zone: "north", Measure: "temperature", Device: "7"}, []Threshold{main, named, filter}},
		{Series{Zone: "north", Measure: "temperature"}, []Threshold{main, named, filter}},
		{Series{Measure: "temperature", Device: "lab/1", Source: "lab/1", Labels: site}, []Threshold{named, label}},
		{Series{Measure: "pressure", Device: "plant/7", Source: "plant/7/pressure"}, []Threshold{main}},
	} {
		c.series.Topics = []string{"t"}
		if got := Thresholds(rules, c.series); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %+v, want %+v", c.series, got, c.want)
		}
	}
}

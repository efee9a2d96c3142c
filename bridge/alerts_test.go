package bridge

import (
	"strings"
	"testing"

	"sluice/bridge/stream"
	"sluice/core/payload/decode"
)

func TestAlertsOnTheChartOfADeviceWithoutAZone(t *testing.T) {
	for alert, want := range map[stream.Change]bool{
		{Device: "plant/7", Measure: "temperature"}: true,
		{Device: "plant/7"}:                         true,
		{Device: "plant/7/temperature"}:             true,
		{Device: "plant/7", Measure: "level"}:       false,
		{Device: "plant/8", Measure: "temperature"}: false,
		{Zone: "north", Measure: "temperature"}:     false,
		{Key: "depot/1"}:                            false,
	} {
		if got := onChart(&alert, "", "temperature", "plant/7"); got != want {
			t.Errorf("%+v: got %v", alert, got)
		}
	}
}

func TestMatcherQuotesPatternCharacters(t *testing.T) {
	for alert, want := range map[stream.Change]stream.Change{
		{Rule: "a*", Zone: "north"}:             {Rule: `a\*`, Zone: "north"},
		{Rule: "a", Zone: "north", Device: "7"}: {Rule: "a", Zone: "north", Device: "7"},
		{Rule: "a", Key: "press[7]"}:            {Rule: "a", Key: `press\[7]`},
	} {
		if got := matcherFor(&alert); got != want {
			t.Errorf("%+v: got %+v", alert, got)
		}
	}
}

// The dashboard shows "No alerts" only if rules are evaluated.
func TestAlertListIsNullWithoutRules(t *testing.T) {
	for text, want := range map[string]string{
		"{}": `"alerts":null`,
		"rules: [{name: hot, topic: t, above: 30}]": `"alerts":[]`,
	} {
		var file struct {
			Rules []stream.Rule `yaml:"rules"`
		}
		if _, err := decode.YAML([]byte(text), &file, nil); err != nil {
			t.Fatal(err)
		}
		config := DefaultConfig()
		config.Core = []string{"127.0.0.1:1"}
		b, err := Open(config, Options{Rules: file.Rules})
		if err != nil {
			t.Fatal(err)
		}
		if got := string(b.alerts.List()); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

package stream

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestThresholdHasAUnit(t *testing.T) {
	for unit, want := range map[string][]string{
		"kW": {"bare 120 kW", "hall 150 kW", "plant 200 kW", "wrong_unit [line]"},
		"kw": {"bare 120 kw", "wrong_unit [hall line plant pump school]"},
		"":   {"bare 120 ", "hall 150 kW", "line 230 V", "pump 800 W", "mixed_units [plant pump]"},
	} {
		rule := Rule{Name: "overload", Topic: "t", By: "device", Function: "last", Above: number64(100), Unit: unit}
		e := NewEngine("t", []Rule{rule})
		for i, reading := range []string{
			"hall 150 kW", "school 20 kW", "pump 800 W", "plant 0.2 MW", "line 230 V", "bare 120",
		} {
			device, value, _ := strings.Cut(reading, " ")
			key := "city/z/power/" + device
			e.Add(Record{Offset: int64(i), Key: key, Value: []byte(value), Time: began.UnixMilli()})
		}
		var got []string
		for _, c := range e.Changes() {
			got = append(got, fmt.Sprint(c.Device, " ", c.Value, " ", c.Unit))
		}
		for _, s := range e.Skipped() {
			got = append(got, fmt.Sprint(s.Reason, " ", s.Names))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("unit %q: %s", unit, diff)
		}
	}
}

func TestThresholdOfAChartIsInItsUnit(t *testing.T) {
	rules := []Rule{{Name: "overload", Topic: "t", Measures: []string{"power"}, Above: number64(100), Unit: "kW"}}
	for unit, want := range map[string]string{"W": "100000 W", "": "100 kW", "V": ""} {
		got := ""
		for _, one := range Thresholds(rules, Series{Topics: []string{"t"}, Measure: "power", Unit: unit}) {
			got = fmt.Sprint(one.Value, " ", one.Unit)
		}
		if got != want {
			t.Errorf("a chart in %q has the threshold %q, want %q", unit, got, want)
		}
	}
}

func TestUnitNeedsAThresholdForValues(t *testing.T) {
	err := CheckRules([]Rule{{Name: "quiet", Topic: "t", Function: "silence", Unit: "kW"}})
	if err == nil || !strings.Contains(err.Error(), `unit "kW": applies only to a threshold`) {
		t.Errorf("got %v", err)
	}
}

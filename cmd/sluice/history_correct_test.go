package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSwappedMeterIsCorrectedOnAllBridges(t *testing.T) {
	simulated(t, testSwappedMeterIsCorrectedOnAllBridges)
}

func testSwappedMeterIsCorrectedOnAllBridges(t *testing.T) {
	m := startMeters(t)
	first := *m
	m.dir = t.TempDir()
	m.startBridge()
	swap := m.begin.Add(48 * time.Hour)
	for hour := range int64(13) {
		line := fmt.Sprintf(`{"value": %d, "unit": "kWh", "time": %d}`+"\n", 2500+hour, swap.Unix()+3600*hour)
		ok(t, line, "produce", "mqtt", "--key", "flat/7/energy")
	}
	awaitBody(t, m.url+"/api/v1/export?select=flat/7&from=0", ",2512,")
	day := func(n int) string { return m.begin.AddDate(0, 0, n).Format(time.DateOnly) }
	correct := func(command string) result {
		return m.history(append(strings.Fields("correct "+command), "--reason", "why", "--timezone", "UTC")...)
	}
	for _, step := range []struct{ command, want string }{
		{"restart flat/7 energy --dry-run --at " + day(2), "restart at " + swap.Format(time.RFC3339)},
		{"restart flat/7 energy --from " + day(1) + " --to " + day(3), "Saved correction"},
		{"set flat/7 energy --value 99500 --unit Wh --at " + day(0) + "T00:00", "changes from 24 kWh to 24.5 kWh"},
		{"total flat/7 energy --value 20 --at " + day(2), "changes from 12 kWh to 20 kWh"},
		{"exclude flat/8 energy --at " + day(0), "Readings excluded: 24."},
	} {
		if r := correct(step.command); r.code != 0 || !strings.Contains(r.out, step.want) {
			t.Fatalf("%s gives %+v, want %q", step.command, r, step.want)
		}
	}
	for command, want := range map[string]string{
		"exclude flat/9 energy --at " + day(0):                     `no device has the name or id "flat/9"`,
		"exclude flat/7 power --at " + day(0):                      `it has ["energy"]`,
		"exclude flat/7 energy --at " + day(0) + "T05:10":          "the nearest is at " + day(0) + "T05:00:00Z",
		"set flat/7 energy --value 1 --at " + day(1):               "the range has 24 readings",
		"set flat/7 energy --value 1 --at " + day(0) + "T00:00":    "withdraw it first",
		"total flat/7 energy --value 1 --at " + day(2) + "T03:00":  "withdraw it first",
		"total flat/7 energy --value 1 --at " + day(1) + "T03:30":  "whole hours or days",
		"total flat/7 energy --value 1 --unit m3 --at " + day(1):   "cannot be converted",
		"total flat/7 energy --value 1 --unit kwhh --at " + day(1): "is unknown",
		"total flat/7 energy --value 1 --at " + day(30):            "not known yet",
	} {
		if r := correct(command); r.code != 1 || !strings.Contains(r.err, want) {
			t.Errorf("%s gives %+v, want %q", command, r, want)
		}
	}

	days := "/api/v1/explore?measure=energy&select=flat/7&step=day&timezone=UTC&from=" + day(0) + "&to=" + day(3)
	awaitBody(t, first.url+days, `"values":[24.5,23,20]`, `"edited":[0,1,2]`)
	var listed []struct{ ID, Action string }
	err := json.Unmarshal([]byte(first.history("correct", "list", "flat/7", "-o", "json").out), &listed)
	if err != nil || len(listed) != 3 || listed[0].Action != "total" {
		t.Fatalf("the list is %v: %v", listed, err)
	}
	if r := first.history("correct", "withdraw", listed[0].ID, "--reason", "wrong flat"); r.code != 0 {
		t.Fatalf("the withdrawal gives %+v", r)
	}
	awaitBody(t, m.url+days, `"values":[24.5,23,12]`)
	awaitBody(t, first.url+"/api/v1/audit", "wrong flat", `\"action\":\"restart\"`)
}

func TestRestartOfAMeterThatBeginsAtZero(t *testing.T) {
	m := startMeters(t)
	// Each meter's values are hourly from 21:00, and the new one first reads 0 at 22:00.
	swap := m.begin.Add(22 * time.Hour)
	meters := []struct {
		name   string
		values []int
		want   string
	}{
		{"counts", []int{500, 0, 1, 2}, "stays 3 kWh"},
		{"counts-next-day", []int{500, 0, 0, 0, 1, 2}, "stays 1 kWh"},
		{"still-zero", []int{500, 0, 0}, "stays 1 kWh"},
	}
	for _, meter := range meters {
		var lines strings.Builder
		for i, value := range append([]int{499}, meter.values...) {
			fmt.Fprintf(&lines, `{"value": %d, "unit": "kWh", "time": %d}`+"\n", value, swap.Unix()+3600*int64(i-2))
		}
		ok(t, lines.String(), "produce", "mqtt", "--key", "new/"+meter.name+"/energy")
	}
	awaitBody(t, m.url+"/api/v1/export?select=new/still-zero&from=0&timezone=UTC", " 23:00:00,")
	for _, meter := range meters {
		r := m.history("correct", "restart", "new/"+meter.name, "energy", "--at", m.begin.Format(time.DateOnly),
			"--reason", "why", "--timezone", "UTC")
		if r.code != 0 || !has("restart at "+swap.Format(time.RFC3339), meter.want)(r.out) {
			t.Errorf("%s gives %+v, want a restart at %s and %q", meter.name, r, swap, meter.want)
		}
	}
}

package bridge

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/bridge/stream"
)

func TestAlertListKeepsWhatNeedsAttention(t *testing.T) {
	now := time.Now()
	old := now.Add(-30 * time.Hour)
	ended := func(id string, c stream.Change) stream.Alert {
		c.Alert, c.State, c.Time, c.Delayed = id, stream.Resolved, old, true
		return stream.Alert{Change: c}
	}
	var stored []stream.Alert
	for i := range listedMax {
		c := stream.Change{Alert: fmt.Sprint(i), State: stream.Firing, Severity: "critical", Zone: "north"}
		stored = append(stored, stream.Alert{Change: c, Acknowledged: &stream.Change{}})
	}
	seen := ended("seen", stream.Change{})
	seen.Acknowledged = &stream.Change{Time: old}
	stored = append(stored, seen,
		stream.Alert{Change: stream.Change{Alert: "new", State: stream.Firing, Severity: "info", Zone: "south", Device: "7"}},
		stream.Alert{Change: stream.Change{Alert: "folded", State: stream.Firing}},
		ended("thawed", stream.Change{}),
		ended("summary", stream.Change{Summarized: true, Summary: &stream.Summary{}}),
		ended("in the summary", stream.Change{Summarized: true}),
		ended("withdrawn", stream.Change{Reason: stream.ReasonWithdrawn}))
	local := []stream.Alert{{Change: stream.Change{Alert: "local", State: stream.Firing}}}

	got := listAlerts(local, stored, func(c *stream.Change) bool { return c.Alert == "folded" }, now)
	var first []string
	for _, a := range got.Alerts[:5] {
		first = append(first, a.Alert.Alert)
	}
	if diff := cmp.Diff([]string{"local", "new", "thawed", "summary", "0"}, first); diff != "" {
		t.Error(diff)
	}
	got.Alerts = nil
	want := &alertList{
		Firing: listedMax + 3, Folded: 1, Active: listedMax + 2, Open: 2, Unseen: 2, Unlisted: 4,
		Zones:   map[string]zoneAlerts{"north": {listedMax, "critical"}, "south": {1, "info"}},
		Devices: map[string]map[string]string{"south": {"7": "info"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

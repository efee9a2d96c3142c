package alerting

import (
	"testing"
	"time"

	"sluice/bridge/internal/access/grant"
	"sluice/bridge/stream"
	"sluice/core/inventory"
)

func TestMoveWithinAZoneHidesTheAlertsThatEndedBeforeIt(t *testing.T) {
	moved := time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)
	d := inventory.Device{Place: "north/Depot", Stays: []inventory.Stay{{Place: "north/Works", Until: moved}}}
	for _, c := range []struct {
		scope, state string
		after        time.Duration
		want         bool
	}{
		{"place=north/Depot", stream.Resolved, -time.Hour, false},
		{"place=north/Depot", stream.Resolved, time.Hour, true},
		{"place=north/Depot", stream.Firing, -time.Hour, true},
		{"place=north", stream.Resolved, -time.Hour, true},
	} {
		alert := &stream.Change{Zone: "north", State: c.state, Time: moved.Add(c.after)}
		if got := hadThen(grant.ScopeOf([]string{c.scope}), d, alert); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

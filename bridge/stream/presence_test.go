package stream

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/devicemsg"
	"sluice/core/systopic"
)

// presenceChange is a record of the presence topic. Without a device it is a heartbeat.
type presenceChange struct {
	minute          int64
	gateway, device string
	state           devicemsg.Availability
}

// presencePeriods evaluates records that arrive at their own time, or at the minute late if that is later. The engine
// restarts from its stored state after each.
func presencePeriods(t *testing.T, rule Rule, late int64, records []presenceChange) []string {
	rule.Name, rule.Topic = "r", systopic.Presence
	must(t, LintRules([]Rule{rule}))
	b := &bridgeModel{t: t, stored: map[string][]byte{}, e: NewEngine(rule.Topic, []Rule{rule})}
	for i, c := range records {
		p := devicemsg.Presence{
			Gateway: c.gateway, Device: c.device, State: c.state, Since: began.Add(time.Duration(c.minute) * time.Minute),
			HeartbeatSeconds: 300,
		}
		at := began.UnixMilli() + max(late, c.minute)*msMinute
		b.e.SetClock(at)
		b.e.Advance(at)
		b.e.Add(Record{Offset: int64(i), Key: string(p.Key()), Value: p.Encode(), Time: at})
		b.publish()
		b.store(b.e.States())
		if skipped := b.e.Skipped(); len(skipped) > 0 {
			t.Errorf("skipped: %+v", skipped)
		}
		b.e = NewEngine(rule.Topic, []Rule{rule})
		b.e.now = at
		for key, value := range b.stored {
			must(t, b.e.Load(State{[]byte(key), value}))
		}
	}
	b.e.Advance(began.UnixMilli() + 4000*msMinute)
	b.e.Flush()
	b.publish()
	checkSequence(t, b.changes)
	return periods(b.changes)
}

func TestOfflineRule(t *testing.T) {
	const on, off = devicemsg.Online, devicemsg.Offline
	records := []presenceChange{
		{0, "a", "", on}, {0, "a", "bus", on}, {0, "a", "lamp", on},
		{10, "a", "lamp", off}, {12, "a", "lamp", on}, // shorter than the pending period
		{20, "a", "lamp", off}, {40, "a", "lamp", on},
		{50, "b", "bus", on}, {80, "a", "bus", off}, // the first gateway notices late that the bus has left
		{100, "b", "bus", off}, {120, "a", "bus", on},
		{130, "a", "lamp", off},
	}
	rule := Rule{Equals: []string{"offline"}, For: 5 * time.Minute}
	want := []string{"r  bus: 1h40m0s to 2h0m0s", "r  lamp: 20m0s to 40m0s", "r  lamp: 2h10m0s to now"}
	if diff := cmp.Diff(want, presencePeriods(t, rule, 0, records)); diff != "" {
		t.Errorf("live: %s", diff)
	}
	forSeeds(t, func(t *testing.T, r *rand.Rand) {
		var backlog []presenceChange
		for _, i := range r.Perm(len(records)) {
			backlog = append(backlog, records[i])
		}
		if diff := cmp.Diff(want, presencePeriods(t, rule, 2*24*60, backlog)); diff != "" {
			t.Errorf("two days late, %v: %s", backlog, diff)
		}
	})
}

func TestSilentGatewayRule(t *testing.T) {
	const on = devicemsg.Online
	records := []presenceChange{
		{0, "a", "", on}, {0, "a", "lamp", on}, {5, "a", "", on}, {10, "a", "", on}, {60, "a", "", on},
		{62, "a", "", devicemsg.Offline},
	}
	got := presencePeriods(t, Rule{Function: "silence", Window: 100 * time.Second}, 0, records)
	if diff := cmp.Diff([]string{"r  a: 16m50s to 1h0m0s", "r  a: 1h6m50s to now"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestPresenceRulesThatNeverFire(t *testing.T) {
	for want, r := range map[string]Rule{
		"use online or offline": {Equals: []string{"unknown"}}, "presence is not a number": {Below: new(1.0)},
	} {
		r.Topic = systopic.Presence
		if err := LintRules([]Rule{r}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

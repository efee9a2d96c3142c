package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/stream"
	"sluice/core/systopic"
	"sluice/core/wait"
)

const boilerRule = "pressure"

// boilers sends readings that cross the threshold of a rule, some of them late. The alerts must be those of a model
// that sees all readings in the order of their times.
type boilers struct {
	s      *site
	client *kgo.Client
	sent   map[string][]*reading // by device, in the order of time
}

func newBoilers(s *site) workload { return &boilers{s: s, sent: map[string][]*reading{}} }

func (*boilers) rules() []stream.Rule {
	return []stream.Rule{{Name: boilerRule, Topic: boilerTopic, Function: "last", Above: new(0.0)}}
}

func (b *boilers) setup(context.Context) error {
	b.client = b.s.kafka("boilers", kgo.DefaultProduceTopic(boilerTopic))
	return nil
}

func (b *boilers) run(ctx context.Context) {
	s, high := b.s, map[string]bool{}
	var backlog []func()
	for late := pick(s.world, 0, 0.2); wait.Sleep(ctx, s.between(10*time.Millisecond, 2*time.Second)); {
		r := s.newReading(fmt.Sprint("plant/boiler-", s.rand.IntN(3)), "pressure", time.Now())
		if high[r.device] = high[r.device] != s.chance(0.3); !high[r.device] {
			r.value = -r.value
		}
		b.sent[r.device] = append(b.sent[r.device], r)
		send := func() {
			value := fmt.Appendf(nil, `{"value":%d}`, r.value)
			r.send(b.client, &kgo.Record{Value: value, Timestamp: time.UnixMilli(r.earliest)})
		}
		if s.chance(late) {
			backlog = append(backlog, send)
		} else if send(); len(backlog) > 0 && s.chance(0.2) {
			backlog[0]()
			backlog = backlog[1:]
		}
	}
	for _, send := range backlog {
		send()
	}
}

// breach is an alert. Its times are in milliseconds, and end is 0 while it fires.
type breach struct {
	device     string
	since, end int64
}

// model returns the alerts that the readings justify.
func (b *boilers) model() map[breach]int {
	all := map[breach]int{}
	for device, readings := range b.sent {
		var since int64
		for _, r := range readings {
			if r.value > 0 && since == 0 {
				since = r.earliest
			} else if r.value < 0 && since != 0 {
				all[breach{device, since, r.earliest}], since = 1, 0
			}
		}
		if since != 0 {
			all[breach{device, since, 0}] = 1
		}
	}
	return all
}

// reported returns the last state of each alert in the topic, except those that late readings have withdrawn.
func (b *boilers) reported(ctx context.Context) (map[breach]int, error) {
	records, err := b.s.readAll(ctx, systopic.Alerts)
	last, all := map[string]stream.Change{}, map[breach]int{}
	for _, r := range records {
		var c stream.Change
		if json.Unmarshal(r.Value, &c) == nil && c.Rule == boilerRule && c.Summary == nil {
			last[c.Alert] = c
		}
	}
	for _, c := range last {
		if c.State == stream.Firing {
			all[breach{c.Device, c.Since.UnixMilli(), 0}]++
		} else if c.Reason == "" {
			all[breach{c.Device, c.Since.UnixMilli(), c.Time.UnixMilli()}]++
		}
	}
	return all, err
}

// sinceApplied cuts off the time before the rule applied, because a new rule reports a breach only from then on.
func (b *boilers) sinceApplied(alerts map[breach]int) map[breach]int {
	var applied int64
	for _, bridge := range b.s.bridges {
		applied = max(applied, bridge.rulesApplied.UnixMilli())
	}
	cut := map[breach]int{}
	for a, n := range alerts {
		if a.end == 0 || a.end > applied {
			a.since = max(a.since, applied)
			cut[a] += n
		}
	}
	return cut
}

// settled returns the time after which a device's alerts do not depend on what a rollback has removed: that of its
// first normal reading since.
func (b *boilers) settled(device string) int64 {
	if len(b.s.rollbacks) == 0 {
		return 0
	}
	for _, r := range b.sent[device] {
		if r.value < 0 && r.earliest > b.s.lastRollback().UnixMilli() {
			return r.earliest
		}
	}
	return time.Now().UnixMilli()
}

func (b *boilers) verify(ctx context.Context) error {
	if err := b.client.Flush(ctx); err != nil {
		return err
	}
	b.s.result.Counts["alerts"] += len(b.sinceApplied(b.model()))
	return eventually(ctx, func() error {
		have, err := b.reported(ctx)
		have = b.sinceApplied(have)
		want := b.sinceApplied(b.model())
		for _, a := range slices.Concat(slices.Collect(maps.Keys(want)), slices.Collect(maps.Keys(have))) {
			if err == nil && have[a] != want[a] && a.since > b.settled(a.device) {
				err = fmt.Errorf("the alert %+v was reported %d times instead of %d", a, have[a], want[a])
			}
		}
		return err
	})
}

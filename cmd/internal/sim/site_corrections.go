package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/inventory"
	"sluice/core/systopic"
	"sluice/core/wait"
)

// flats corrects one meter and erases another, while their readings arrive again and again, in any order. Each uses
// 1 kWh an hour on three days, which are before those that the other workloads export. The dashboards have no login, so
// the workload writes the documents itself.
type flats struct {
	s      *site
	client *kgo.Client
	// written has, for each document that the core has acknowledged, when it was written.
	written map[int]period
}

const flatHours = 3 * 24

var flatsBegin = time.Date(2029, 11, 20, 0, 0, 0, 0, time.UTC)

// flatDocument is a version of a correction. Its range is in hours after flatsBegin.
type flatDocument struct {
	id, action, device string
	from, to, version  int
}

// flatDocuments leave the days of flat/1 as flatDays has them. A meter at 2,500 replaces the first in hour 30.
var flatDocuments = []flatDocument{
	{"a", "exclude", "flat/1", 0, 12, 1}, {"b", "restart", "flat/1", 30, 31, 1}, {"c", "total", "flat/1", 48, 72, 1},
	{"d", "exclude", "flat/1", 12, 24, 1}, {"d", "exclude", "flat/1", 12, 24, 2},
	{"e", "erase-device", "flat/2", 0, 0, 1},
}

const flatDays = "flat/1 12, flat/1 23, flat/1 7, "

func newFlats(s *site) workload { return &flats{s: s, written: map[int]period{}} }

func (f *flats) setup(ctx context.Context) error {
	f.client = f.s.kafka("flats")
	return f.s.createTopic(ctx, systopic.Documents, 1, systopic.Standard(systopic.Documents).Configs)
}

// readings returns those of both meters, shuffled.
func (f *flats) readings() (records []*kgo.Record) {
	for hour := range flatHours + 1 {
		value, at := 100.5+float64(hour), flatsBegin.Add(time.Duration(hour)*time.Hour)
		if hour >= 30 {
			value += 2400
		}
		for _, key := range []string{"flat/1/energy", "flat/2/energy"} {
			text := fmt.Appendf(nil, `{"value":%v,"unit":"kWh","ts":%d}`, value, at.UnixMilli())
			records = append(records, &kgo.Record{Topic: gatewayTopic, Key: []byte(key), Value: text})
		}
	}
	return shuffled(f.s.world, records)
}

func (f *flats) write(ctx context.Context, i int) error {
	d, began := flatDocuments[i], time.Now()
	at := func(hour int) int64 { return flatsBegin.Add(time.Duration(hour) * time.Hour).UnixMilli() }
	kind, note := "correction", map[string]any{"time": began.UnixMilli()}
	value := map[string]any{
		"id": d.id, "action": d.action, "device_ids": []string{inventory.Address{Name: d.device}.ID()},
		"measure": "energy", "from": at(d.from), "to": at(d.to), "value": 7, "unit": "kWh", "created": note,
	}
	if d.action == "erase-device" {
		kind, value["from"], value["to"] = "erasure", 0, began.UnixMilli()
	}
	if d.version > 1 {
		value["withdrawn"] = note
	}
	document := map[string]any{"format": 1, "kind": kind, "id": d.id, "version": d.version, "value": value}
	err := f.client.ProduceSync(ctx, &kgo.Record{
		Topic: systopic.Documents, Key: fmt.Appendf(nil, "%s/%s/%d/%d", kind, d.id, d.version, began.UnixNano()),
		Value: must(json.Marshal(document)),
	}).FirstErr()
	if err == nil {
		f.written[i] = period{began, time.Now()}
	}
	return err
}

func (f *flats) run(ctx context.Context) {
	for next := 0; wait.Sleep(ctx, f.s.between(time.Second, 10*time.Second)); {
		for _, record := range f.readings()[:40] {
			f.client.Produce(context.Background(), record, nil)
		}
		if next < len(flatDocuments) && f.write(ctx, next) == nil {
			next++
		}
	}
}

func (f *flats) verify(ctx context.Context) error {
	for i := range flatDocuments {
		if p, ok := f.written[i]; ok && !f.s.undone(p) {
			f.s.count("corrections written during faults")
		} else if err := f.write(ctx, i); err != nil {
			return err
		}
	}
	for _, b := range f.s.bridges {
		if err := eventually(ctx, func() error { return f.check(ctx, b) }); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	return nil
}

// check first sends all readings again, because damage may have destroyed those that a rollback has removed.
func (f *flats) check(ctx context.Context, b *bridgeMachine) error {
	if err := f.client.ProduceSync(ctx, f.readings()...).FirstErr(); err != nil {
		return err
	}
	days, err := b.exportRange(ctx, "day", "2029-11-20", "2029-11-23")
	if err != nil {
		return err
	}
	var got strings.Builder
	for _, row := range days.rows {
		got.WriteString(row["device"] + " " + row["consumption"] + ", ")
	}
	if got.String() != flatDays {
		return fmt.Errorf("the corrected days are %q instead of %q", got.String(), flatDays)
	}
	return nil
}

package stream

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// began is when transcripts begin.
var began = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func duration(t *testing.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// city makes records of a few devices whose values drift, some of them late, in two partitions.
func city(r *rand.Rand, n int, late time.Duration) []Record {
	var out []Record
	at, level := began.UnixMilli(), 25.0
	next := [2]int64{}
	for range n {
		at += r.Int64N(20_000)
		if r.IntN(200) == 0 {
			at += r.Int64N(900_000)
		}
		level += r.NormFloat64() - (level-25)/50
		when := at
		if late > 0 && r.IntN(4) == 0 {
			when -= r.Int64N(late.Milliseconds())
		}
		device := r.IntN(6)
		p := int32(device % 2)
		out = append(out, Record{Partition: p, Offset: next[p], Key: fmt.Sprintf("city/z%d/temperature/%d", device%3, device), Value: strconv.AppendFloat(nil, level+float64(device), 'f', 2, 64), Time: when})
		next[p]++
	}
	return out
}

// diversify turns half of the devices into ones without a zone, which send several measures, samples and garbage.
func diversify(r *rand.Rand, records []Record) {
	for i := range records {
		record := &records[i]
		device, v := record.Key[len(record.Key)-1], record.Value
		if device < '3' {
			continue
		}
		record.Key = fmt.Sprintf("plant/%c", device)
		record.Value = fmt.Appendf(nil, `[{"n":"a","v":%s,"t":-90},{"n":"a","v":%s},{"n":"b","v":%s,"t":-400}]`, v, v, v)
		if r.IntN(10) == 0 {
			record.Value = []byte("garbage")
		}
	}
}

func number64(v float64) *float64 { return &v }

// everyFunction has a rule for each function.
func everyFunction() []Rule {
	return []Rule{
		{Name: "average", Topic: "t", Above: number64(30), Until: number64(28)},
		{Name: "held", Topic: "t", Above: number64(28), For: 4 * time.Minute, By: "device"},
		{Name: "minimum", Topic: "t", Function: "minimum", Below: number64(20), Window: time.Minute, Late: 10 * time.Minute},
		{Name: "maximum", Topic: "t", Function: "maximum", Above: number64(35), By: "topic"},
		{Name: "rate", Topic: "t", Function: "rate", Above: number64(1), By: "key"},
		{Name: "count", Topic: "t", Function: "count", Below: number64(3), Window: 2 * time.Minute},
		{Name: "silence", Topic: "t", Function: "silence", Window: 4 * time.Minute},
		{Name: "measures", Topic: "t", Measures: []string{"a", "b"}, Above: number64(30)},
	}
}

// A bridge that dies at any moment, and goes on from what it kept, writes the same changes with the same ids as one that never dies.
func TestCrashesChangeNoAlert(t *testing.T) {
	for seed := range uint64(10) {
		r := rand.New(rand.NewPCG(seed, 0))
		records := city(r, 1500, 5*time.Minute)
		if seed%2 == 1 {
			diversify(r, records)
		}
		whole := NewEngine("t", everyFunction())
		var want []string
		for _, record := range records {
			whole.Add(record)
			for _, c := range whole.Changes() {
				want = append(want, c.ID)
			}
			whole.Confirm()
		}
		if len(want) < 20 {
			t.Fatalf("seed %d: only %d changes", seed, len(want))
		}
		if diff := cmp.Diff(want, withCrashes(t, r, records)); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
	}
}

// withCrashes returns the ids that reach the topic of alerts, without repeats.
func withCrashes(t *testing.T, r *rand.Rand, records []Record) []string {
	var out []string
	kept := map[string]State{}
	at, now := 0, int64(0) // the position that was saved
	keep := func(states []State) {
		for _, s := range states {
			if s.Value == nil {
				delete(kept, string(s.Key))
			} else {
				kept[string(s.Key)] = s
			}
		}
	}
	for at < len(records) {
		e := NewEngine("t", everyFunction())
		e.now = now
		for _, key := range slices.Sorted(maps.Keys(kept)) {
			if err := e.Load(kept[key]); err != nil {
				t.Fatal(err)
			}
		}
		crashed := func() bool { return r.IntN(150) == 0 }
		for i := at; ; i++ {
			if changes := e.Changes(); len(changes) > 0 {
				together := r.IntN(2) == 0 // in a transaction
				keep(e.Urgent(together))
				if !together && r.IntN(10) == 0 {
					break
				}
				for _, c := range changes {
					if !slices.Contains(out, c.ID) {
						out = append(out, c.ID)
					}
				}
				if r.IntN(10) == 0 {
					break
				}
				e.Confirm()
			}
			if r.IntN(100) == 0 || i == len(records) {
				keep(e.States())
				if crashed() {
					break
				}
				at, now = i, e.now
			}
			if i == len(records) || crashed() {
				break
			}
			e.Add(records[i])
		}
	}
	return out
}

// plain is the rule "average above 30 until 28" of one zone, written without slices that are summed up, trimmed or skipped.
type plain struct {
	readings []Record
	on       bool
	now      int64
	step     int64
}

func (p *plain) judge(from, to int64) {
	sum, n := 0.0, 0.0
	for _, r := range p.readings {
		if i := r.Time / p.step; i >= from && i <= to {
			v, _ := strconv.ParseFloat(string(r.Value), 64)
			sum, n = sum+v, n+1
		}
	}
	if n > 0 {
		p.on = sum/n > 30 || p.on && sum/n > 28
	}
}

func (p *plain) add(r Record) {
	for ; p.now < r.Time/p.step; p.now++ {
		if len(p.readings) > 0 && p.now-p.readings[len(p.readings)-1].Time/p.step < 1000 {
			p.judge(p.now-9, p.now)
		}
	}
	if r.Time/p.step < p.now-10 {
		return // too late
	}
	p.readings = append(p.readings, r)
	p.judge(p.now-9, p.now)
}

func TestEngineAgreesWithAPlainModel(t *testing.T) {
	for seed := range uint64(20) {
		records := city(rand.New(rand.NewPCG(seed, 1)), 1500, 7*time.Minute)
		e := NewEngine("t", []Rule{{Name: "hot", Topic: "t", Above: number64(30), Until: number64(28), By: "topic"}})
		model := plain{step: 30_000, now: records[0].Time / 30_000}
		on := false
		for i, r := range records {
			e.Add(r)
			for _, c := range e.Changes() {
				if c.Since.After(c.Time) {
					t.Fatalf("seed %d: %+v", seed, c)
				}
			}
			e.Confirm()
			model.add(r)
			for _, g := range e.groups[e.rules[0]] {
				on = g.open != nil
			}
			if on != model.on {
				t.Fatalf("seed %d: after record %d the alert is on: %v, the model says %v", seed, i, on, model.on)
			}
		}
	}
}

// Readings that come late, but in time, show in the end: each stretch of windows beyond the threshold had an alert.
func TestLateReadingsMissNoAlert(t *testing.T) {
	rule := Rule{Name: "hot", Topic: "t", Above: number64(30), By: "topic", Late: 90 * time.Minute}
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 2))
		records := city(r, 1000, 0)
		arrival := slices.Clone(records)
		for i := 100; i+60 < len(arrival); i += 100 + r.IntN(100) { // a gateway is offline for some minutes
			for j := i; j+40 < len(arrival) && arrival[j+40].Time-arrival[i].Time < 15*60_000 && j < i+10; j++ {
				arrival[j], arrival[j+40] = arrival[j+40], arrival[j]
			}
		}
		for i := range arrival {
			arrival[i].Partition, arrival[i].Offset = 0, int64(i)
		}
		spans := func(records []Record) []interval {
			e := NewEngine("t", []Rule{rule})
			var out []interval
			for _, r := range records {
				e.Add(r)
			}
			e.Advance(records[len(records)-1].Time + 3*3_600_000)
			for _, c := range e.Changes() {
				if c.State == Resolved {
					out = append(out, interval{From: c.Since.UnixMilli(), To: c.Time.UnixMilli()})
				} else if e.Counts.Late > 0 {
					t.Fatalf("seed %d: %d readings are too late", seed, e.Counts.Late)
				}
			}
			for _, g := range e.groups[e.rules[0]] {
				if g.open != nil {
					out = append(out, interval{From: g.open.Since.UnixMilli(), To: math.MaxInt64})
				}
			}
			return out
		}
		told := spans(arrival)
		for _, want := range spans(records) {
			if want.To-want.From < 60_000 {
				continue // it may be seen in a slice that is being filled only
			}
			if !slices.ContainsFunc(told, func(i interval) bool { return i.From <= want.To && i.To >= want.From }) {
				t.Errorf("seed %d: nobody was told of %v to %v", seed, time.UnixMilli(want.From).UTC(), time.UnixMilli(want.To).UTC())
			}
		}
	}
}

// Ten thousand devices, a rule for each zone and one for each device.
func BenchmarkEngine(b *testing.B) {
	e := NewEngine("t", []Rule{{Name: "hot", Topic: "t", Above: number64(30)}, {Name: "lost", Topic: "t", Function: "silence", Window: 10 * time.Minute}})
	keys, value := make([]string, 10_000), []byte(`{"value": 21.5, "unit": "Cel"}`)
	for i := range keys {
		keys[i] = fmt.Sprintf("city/z%d/temperature/%d", i%6, i)
	}
	i := 0
	for b.Loop() {
		e.Add(Record{Offset: int64(i), Key: keys[i%len(keys)], Value: value, Time: began.UnixMilli() + int64(i)}) // a thousand a second
		i++
	}
}

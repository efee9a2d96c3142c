package reduce

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

var noon = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

// bubble runs a test on a fake clock that shows noon.
func bubble(t *testing.T, test func(t *testing.T)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(noon))
		test(t)
	})
}

// fakeClock has fixed errors in milliseconds: that of earlier times, and that of the present.
type fakeClock struct {
	earlier, present int64
	unknown          bool
}

func (c fakeClock) Now() time.Time               { return time.UnixMilli(time.Now().UnixMilli() + c.present) }
func (c fakeClock) At(_, ms int64) (int64, bool) { return ms + c.earlier, !c.unknown }

// rig is the part of a gateway from the door to the disk.
type rig struct {
	*Reducer
	t       *testing.T
	fs      *vfs.Mem
	rule    ingest.Rule
	door    *ingest.Door
	journal *ingest.Journal
	stop    func()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func start(t *testing.T, fs *vfs.Mem, rule ingest.Rule) *rig {
	t.Helper()
	rule.Filter, rule.Topic = "#", "mqtt"
	logger := slog.New(slog.DiscardHandler)
	must(t, fs.MkdirAll("/buffer"))
	must(t, fs.SyncDir("/"))
	b, err := buffer.Open(buffer.Options{FS: fs, Dir: "/buffer"})
	must(t, err)
	router, err := ingest.NewRouter([]ingest.Rule{rule})
	must(t, err)
	r := &rig{t: t, fs: fs, rule: rule, door: ingest.NewDoor(router, b)}
	r.door.SetName("site-1")
	r.journal, err = ingest.OpenJournal(fs, "/journal.position", b, logger)
	must(t, err)
	r.Reducer = New(Options{Door: r.door, Journal: r.journal, Clock: fakeClock{}, Logger: logger})
	must(t, r.journal.Replay())
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = b.Run(ctx) })
	running.Go(func() { r.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	t.Cleanup(r.stop)
	return r
}

// powerCut returns the rig that starts from what was on disk. keep chooses which unsynced writes survive.
func (r *rig) powerCut(keep func() bool) *rig {
	fs := r.fs.CrashClone(keep)
	r.stop()
	return start(r.t, fs, r.rule)
}

// send returns when the messages are acknowledged.
func (r *rig) send(payloads ...string) {
	r.t.Helper()
	var inputs []ingest.Input
	for _, p := range payloads {
		inputs = append(inputs, ingest.Input{Client: "c", Topic: "plant/7/t", Payload: []byte(p), Time: time.Now()})
	}
	ticket, err := r.door.PutAll(r.t.Context(), inputs, nil)
	must(r.t, err)
	must(r.t, ticket.Wait(r.t.Context()))
}

// at returns a payload with its own time.
func at(sinceNoon time.Duration, value any) string {
	return fmt.Sprintf(`{"ts":%d,"value":%v}`, noon.Add(sinceNoon).UnixMilli(), value)
}

// messages returns the records for the core.
func (r *rig) messages() (all []payload.Message) {
	for offset, end := int64(0), r.buffer.Synced(); offset < end; {
		chunk, err := r.buffer.Log().Read(offset, 1<<20, end)
		must(r.t, err)
		data, err := chunk.Bytes()
		must(r.t, err)
		for data = append([]byte(nil), data...); len(data) > 0; {
			batch, rest, err := record.Next(data)
			must(r.t, err)
			must(r.t, batch.Each(func(one record.Record) error {
				if len(one.Headers) > 0 {
					all = append(all, payload.Message{
						Key: one.Key, Value: one.Value, Headers: append([]record.Header(nil), one.Headers[1:]...),
						Time: batch.FirstTimestamp() + one.TimestampDelta,
					})
				}
				return nil
			}))
			data = rest
		}
		offset = chunk.Next()
		chunk.Release()
	}
	return all
}

// readings returns what the bridge decodes.
func (r *rig) readings() (all []payload.Reading) {
	for _, m := range r.messages() {
		var result decode.Result
		decode.Default().Decode(&m, &result)
		all = append(all, result.Readings...)
	}
	return all
}

// expect compares the stored readings, each as its time since noon, its value and its summary.
func (r *rig) expect(want ...string) {
	r.t.Helper()
	synctest.Wait()
	var got []string
	for _, one := range r.readings() {
		text := fmt.Sprint(time.UnixMilli(one.Time).Sub(noon), " ", one.Value)
		if w := one.Window; w != nil {
			text += fmt.Sprintf(" n=%d %v..%v sum=%v", w.Count, w.Min, w.Max, w.Sum)
		}
		got = append(got, text)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Fatal(diff)
	}
}

func (r *rig) expectCounts(want Counts) {
	r.t.Helper()
	if s := r.status(); s.Counts != want || s.Routes["#"] != want {
		r.t.Fatalf("counted %+v, want %+v", s, want)
	}
}

func TestDeadBand(t *testing.T) {
	const m = time.Minute
	half := ingest.DeadBand{Absolute: 0.5}
	for name, c := range map[string]struct {
		band       ingest.DeadBand
		sent, want []string
	}{
		"slow drift shows": {half, []string{"20.1", "20.4", "20.6", "20.7", "20.2", "20.1"},
			[]string{"0s 20.1", "0s 20.7", "0s 20.1"}},
		"percent": {ingest.DeadBand{Percent: 10}, []string{"-100", "-110", "-111"}, []string{"0s -100", "0s -111"}},
		"the wider band applies": {ingest.DeadBand{Percent: 10, Absolute: 1}, []string{"0", "1", "2"},
			[]string{"0s 0", "0s 2"}},
		"by measure": {ingest.DeadBand{Absolute: 0.5, Measures: map[string]float64{"h": 5}},
			[]string{`{"t":1,"h":40}`, `{"t":1,"h":44}`, `{"t":2,"h":46}`}, []string{"0s 1", "0s 40", "0s 2", "0s 46"}},
		"text fields": {half, []string{`{"t":1,"status":"ok"}`, `{"t":1,"status":"ok"}`, `{"t":1,"status":"FAULT"}`},
			[]string{"0s 1", "0s 1"}},
		"booleans": {ingest.DeadBand{Absolute: 5}, []string{"ON", "ON", "OFF", "0"},
			[]string{"0s true", "0s false", "0s 0"}},
		"large integers": {ingest.DeadBand{}, []string{"9007199254740992", "9007199254740992", "9007199254740993"},
			[]string{"0s 9007199254740992", "0s 9007199254740993"}},
		"quality and unit": {half, []string{"1", `{"value":1,"q":"bad"}`, `{"value":1,"q":"bad"}`, "1", "1 bar"},
			[]string{"0s 1", "0s 1", "0s 1", "0s 1"}},
		"heartbeat of a backlog": {half, []string{at(-60*m, 1), at(-46*m, 1), at(-45*m, 1), at(-31*m, 1)},
			[]string{"-1h0m0s 1", "-45m0s 1"}},
		"clock set back": {half, []string{at(0, 1), at(-9*m, 1), at(-8*m, 1), at(-7*m, 1)},
			[]string{"0s 1", "-9m0s 1", "-8m0s 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				for _, decoded := range []bool{false, true} {
					r := start(t, vfs.NewMem(), ingest.Rule{DeadBand: &c.band, Decode: decoded})
					r.send(c.sent...)
					r.expect(c.want...)
					if counts := r.status().Counts; counts.Readings-counts.Omitted != int64(len(c.want)) {
						t.Errorf("counted %+v", counts)
					}
				}
			})
		})
	}
}

func TestDeadBandStoresWholeMessagesUnlessItDecodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		sent := []string{`{"t":1,"h":40}`, `{"t":1,"h":41}`, `{"t":3,"h":41}`, `{"t":3,"h":42}`, `{"t":3,"h":nan}`}
		rule := ingest.Rule{DeadBand: &ingest.DeadBand{Absolute: 1}}
		r := start(t, vfs.NewMem(), rule)
		r.send(sent...)
		var got []string
		for _, m := range r.messages() {
			got = append(got, fmt.Sprintf("%s %s %s", m.Key, m.Value, m.Header("gateway.interval")))
		}
		want := []string{ // 42 is compared with the 41 that was stored beside the 3
			`plant/7/t {"t":1,"h":40} 900000`, `plant/7/t {"t":3,"h":41} 900000`, `plant/7/t {"t":3,"h":nan} 900000`,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatal(diff)
		}
		rule.Decode = true
		r = start(t, vfs.NewMem(), rule)
		r.send(sent...)
		r.expect("0s 1", "0s 40", "0s 3", "0s 42")
	})
}

func TestHeartbeatAndRestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{DeadBand: &ingest.DeadBand{Absolute: 1, Heartbeat: time.Minute}})
		for i := range 4 {
			r.send(at(0, 0.25*float64(i))) // the device's clock is stuck
			time.Sleep(30 * time.Second)
		}
		time.Sleep(time.Hour) // a dead device has no heartbeat
		r.expect("0s 0", "0s 0.5")
		r.expectCounts(Counts{Readings: 4, Omitted: 2})
		if r.bandBytes != 0 || r.readings()[0].Interval != 60_000 {
			t.Fatalf("%d bytes of unused bands; %+v", r.bandBytes, r.readings()[0])
		}
		r.send("7")
		r = r.powerCut(nil)
		r.send("7", "7")
		r.expect("0s 0", "0s 0.5", "1h2m0s 7", "1h2m0s 7")
	})
}

func TestWhatIsNotDecodedIsKept(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
		r.send(`{"a":nan,"b":2}`, `{"a":`, "ON")
		r.Flush()
		r.expect("0s true", "0s 2 n=1 2..2 sum=2") // the bridge does not decode b a second time
		if m := r.messages(); string(m[0].Value)+string(m[1].Value) != `{"a":nan,"b":2}{"a":` {
			t.Fatalf("stored %s and %s", m[0].Value, m[1].Value)
		}
	})
}

func TestWindowRecord(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute, Lane: "slow"})
		time.Sleep(10 * time.Second)
		r.send("20 bar", "23 bar", "21.5 bar")
		time.Sleep(54 * time.Second)
		r.expect()
		time.Sleep(time.Second)
		r.expect("0s 21.5 n=3 20..23 sum=64.5")
		m := r.messages()[0]
		got := fmt.Sprintf("%s %s %d %s", m.Key, m.Value, m.Time, m.Headers)
		const want = `plant/7 {"time":"2026-07-01T12:00:00.000Z","device":"plant/7","measure":"t","type":"number",` +
			`"value":21.5,"interval_ms":65000,"window_ms":60000,"count":3,"min":20,"max":23,"sum":64.5,` +
			`"first":20,"last":21.5,"first_ms":10000,"last_ms":10000,"unit":"bar"} ` +
			`1782907265000 [{sluice.lane slow} {mqtt.client c} {mqtt.topic plant/7/t} {mqtt.qos 0} ` +
			`{gateway.time 1782907265000} {gateway.name site-1} {content-type application/json} ` +
			`{ingest.format reading} {ingest.primary true}]`
		if got != want {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
	})
}

// The same readings give the same aggregates when live, two days late, or from a clock that is ahead.
func TestWindowsDoNotDependOnArrival(t *testing.T) {
	for name, c := range map[string]struct{ offset, pace time.Duration }{
		"live": {0, 20 * time.Second}, "behind": {-time.Hour, 20 * time.Second},
		"ahead": {3 * time.Hour, 20 * time.Second}, "backlog": {-48 * time.Hour, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
				for i := range 7 {
					r.send(at(c.offset+time.Duration(i)*20*time.Second, i))
					time.Sleep(c.pace)
				}
				time.Sleep(66 * time.Second)
				r.expect(fmt.Sprint(c.offset, " 1 n=3 0..2 sum=3"),
					fmt.Sprint(c.offset+time.Minute, " 4 n=3 3..5 sum=12"),
					fmt.Sprint(c.offset+2*time.Minute, " 6 n=1 6..6 sum=6"))
				r.expectCounts(Counts{Readings: 7, Aggregated: 7})
			})
		})
	}
}

func TestLateReadingGivesASecondAggregate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
		r.send(at(0, 1))
		time.Sleep(70 * time.Second)
		r.send(at(70*time.Second, 5), at(59*time.Second, 3))
		time.Sleep(time.Minute)
		r.expect("0s 1 n=1 1..1 sum=1", "0s 3 n=1 3..3 sum=3", "1m0s 5 n=1 5..5 sum=5")
		r.expectCounts(Counts{Readings: 3, Aggregated: 3, Late: 1})
	})
}

func TestFailedPollAfterANumberIsAChange(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute, DeadBand: &ingest.DeadBand{}})
		fault, number := payload.Reading{Quality: payload.QualityBad}, payload.Reading{Value: payload.Int(1)}
		for _, one := range []payload.Reading{fault, fault, number, fault} {
			one.Device, one.Measure, one.Time = "meter", "power", noon.UnixMilli()
			must(t, r.door.PutReadings(&ingest.Input{Topic: "modbus/meter", Time: noon}, []payload.Reading{one}))
		}
		r.expectCounts(Counts{Readings: 4, Omitted: 1, Aggregated: 1})
	})
}

func TestLimitsStoreReadingsUnreduced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute, DeadBand: &ingest.DeadBand{}})
		r.bandBytesMax, r.windowBytesMax = 0, 1000
		r.send(`{"a":1,"b":2,"c":true}`, `{"a":3,"b":4,"c":true}`)
		r.Flush()
		r.expect("0s 2", "0s true", "0s 4", "0s true", "0s 2 n=2 1..3 sum=4")
		r.expectCounts(Counts{Readings: 6, Aggregated: 2, OverLimit: 4})
	})
}

func TestFullBufferKeepsWindowsOpen(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
		r.send("1")
		r.fs.SetFree(1 << 20)
		time.Sleep(2 * time.Minute)
		r.expect()
		r.fs.SetFree(1 << 60)
		time.Sleep(3 * time.Second)
		r.expect("0s 1 n=1 1..1 sum=1")
	})
}

func TestOpenWindowContinuesAfterAPowerCut(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
		r.send("1", "2")
		must(t, r.journal.Checkpoint(t.Context()))
		r.send("3")
		time.Sleep(30 * time.Second)
		r = r.powerCut(nil)
		r.send("6")
		time.Sleep(36 * time.Second)
		r.expect("0s 3 n=4 1..6 sum=12")
		r = r.powerCut(nil)
		time.Sleep(time.Hour)
		r.expect("0s 3 n=4 1..6 sum=12")
	})
}

func TestWindowKeepsItsFirstAndLastValueByTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), ingest.Rule{Window: time.Minute})
		r.send(at(20*time.Second, 990), at(40*time.Second, 4))
		must(t, r.journal.Checkpoint(t.Context()))
		r = r.powerCut(nil)
		r.send(at(10*time.Second, 980), at(30*time.Second, 999))
		r = r.powerCut(nil)
		time.Sleep(time.Hour)
		want := payload.Window{
			Millis: 60_000, Count: 4, Min: 4, Max: 999, Sum: 2973,
			First: 980, Last: 4, FirstMs: 10_000, LastMs: 40_000, Ends: true,
		}
		if got := r.readings(); len(got) != 1 || *got[0].Window != want {
			t.Fatalf("%+v, want one with %+v", got, want)
		}
	})
}

func TestWindowOfAnEarlierReleaseHasNoEnds(t *testing.T) {
	w := window{summary: payload.Window{Count: 1, First: 1, Last: 1, Ends: true}}
	w.setSummary(w.note(opUpdate)[2:][:summaryBytes])
	if w.add(7, 500); w.summary != (payload.Window{Count: 2, Max: 7, Sum: 7}) {
		t.Fatalf("%+v", w.summary)
	}
}

// Whenever the power fails, also during a checkpoint, each acknowledged reading is in exactly one aggregate.
func TestEveryAcknowledgedReadingIsCountedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		r := start(t, vfs.NewMem(), ingest.Rule{Window: 10 * time.Second})
		want, got := map[string]payload.Window{}, map[string]payload.Window{}
		merge := func(all map[string]payload.Window, measure string, start int64, w payload.Window) {
			key := fmt.Sprint(measure, " ", start)
			if old, ok := all[key]; ok {
				w.Count, w.Sum, w.Min, w.Max = old.Count+w.Count, old.Sum+w.Sum, min(old.Min, w.Min), max(old.Max, w.Max)
				if old.FirstMs <= w.FirstMs {
					w.First, w.FirstMs = old.First, old.FirstMs
				}
				if old.LastMs > w.LastMs {
					w.Last, w.LastMs = old.Last, old.LastMs
				}
			}
			all[key] = w
		}
		var checkpoints sync.WaitGroup
		for range 600 {
			switch n := random.IntN(20); {
			case n == 0:
				r = r.powerCut(func() bool { return random.IntN(2) == 0 })
				checkpoints.Wait()
			case n < 3:
				checkpoints.Wait()
				journal := r.journal
				checkpoints.Go(func() { _ = journal.Checkpoint(t.Context()) }) // a power cut may interrupt it
			case n < 7:
				time.Sleep(time.Duration(random.IntN(8000)) * time.Millisecond)
			default:
				measure, v := string(rune('a'+random.IntN(3))), float64(random.IntN(100))
				ms := time.Now().UnixMilli() - random.Int64N(25_000)
				r.send(fmt.Sprintf(`{"ts":%d,%q:%v}`, ms, measure, v))
				merge(want, measure, ms-ms%10_000, payload.Window{
					Millis: 10_000, Count: 1, Min: v, Max: v, Sum: v,
					First: v, Last: v, FirstMs: ms % 10_000, LastMs: ms % 10_000, Ends: true,
				})
			}
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		for _, one := range r.readings() {
			merge(got, one.Measure, one.Time, *one.Window)
		}
		if diff := cmp.Diff(want, got); diff != "" || r.windowBytes != 0 || len(r.newest) != 0 {
			t.Fatal(diff, r.windowBytes, r.newest)
		}
	})
}

func TestTimesWithAWrongGatewayClock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const hour, minute = 3_600_000, 60_000
		now := noon.UnixMilli()
		for name, c := range map[string]struct {
			clock                   fakeClock
			restored                bool
			opened, start, stampsAt int64
		}{
			"right":            {fakeClock{}, false, now - minute, now - minute, now},
			"constantly wrong": {fakeClock{earlier: hour, present: hour}, false, now - minute, now - minute, now},
			"set while open":   {fakeClock{earlier: now - 2*minute}, false, minute, now - minute, now},
			"set back":         {fakeClock{earlier: -hour}, false, now + hour - minute, now - minute, now},
			"set just now":     {fakeClock{unknown: true}, false, minute, now - minute, now},
			"wrong after a restart": {
				fakeClock{present: 3 * hour}, true, now + 2*hour, now + 2*hour, now + 2*hour,
			},
		} {
			w := &window{key: windowKey{start: c.opened, millis: minute}, gatewayTime: true, restored: c.restored}
			if start, stamp := (&Reducer{clock: c.clock}).times(w, 0, now); start != c.start || stamp != c.stampsAt {
				t.Errorf("%s: start %d and timestamp %d, want %d and %d", name, start, stamp, c.start, c.stampsAt)
			}
		}
	})
}

func TestInvalidSettings(t *testing.T) {
	for want, rule := range map[string]ingest.Rule{
		"deadBand.absolute: -1":         {DeadBand: &ingest.DeadBand{Absolute: -1}},
		"deadBand.measures.t: -1":       {DeadBand: &ingest.DeadBand{Measures: map[string]float64{"t": -1}}},
		"deadBand.heartbeat: 48h0m0s":   {DeadBand: &ingest.DeadBand{Heartbeat: 48 * time.Hour}},
		"deadBand: the settings":        {DeadBand: &ingest.DeadBand{Percent: 1}, Window: time.Minute},
		"window: 1.5s":                  {Window: 1500 * time.Millisecond},
		"window: -1s":                   {Window: -time.Second},
		"windowGrace: requires window":  {WindowGrace: time.Second},
		"keepOriginal: cannot":          {Window: time.Minute, KeepOriginal: true},
		`normalise: "json": cannot be `: {Window: time.Minute, Normalise: "json"},
	} {
		rule.Filter, rule.Topic = "#", "t"
		if err := rule.Validate(); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func FuzzJournal(f *testing.F) {
	w := &window{template: encodeTemplate(windowKey{}, &payload.Reading{}, &buffer.Message{}, 0, 0)}
	f.Add(w.note(opOpen), w.note(opUpdate))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		r := &Reducer{windows: map[windowKey]*window{}, byID: map[uint64]*window{}, newest: map[string]*window{}}
		if (ledger{r}).Apply(first) != nil && len(r.byID) > 0 {
			t.Fatal("an invalid note opened a window")
		}
		_ = ledger{r}.Apply(second)
	})
}

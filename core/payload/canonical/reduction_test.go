package canonical

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/record"
)

func inputOf(r *payload.Reading, more ...record.Header) *payload.Input {
	return &payload.Input{Message: payload.Message{Value: Append(nil, r), Headers: AppendHeaders(more, r)}}
}

func aggregate() payload.Reading {
	return payload.Reading{
		Time: 60_000, Device: "d", Measure: "m", Value: payload.Float(2), Interval: 65_000,
		Window: &payload.Window{Millis: 60_000, Count: 3, Min: -1.5, Max: 5, Sum: 6},
	}
}

func TestAggregatesAndFaultsRoundTrip(t *testing.T) {
	fault := payload.Reading{Device: `d,"interval_ms":7,`, Measure: "m", Quality: payload.QualityBad}
	mean := aggregate()
	for _, c := range []struct {
		r    *payload.Reading
		want payload.Batch
	}{
		{&mean, payload.Batch{Readings: []payload.Reading{mean}}},
		{&fault, payload.Batch{Readings: []payload.Reading{}, Faults: []payload.Reading{fault}, Ignored: true}},
	} {
		in := inputOf(c.r)
		var out payload.Batch
		if err := (Format{}).Decode(in, &out); err != nil {
			t.Fatal(err)
		}
		got := []any{out.Readings, out.Faults, out.Ignored, Interval(&in.Message), IsFault(&in.Message)}
		want := []any{c.want.Readings, c.want.Faults, c.want.Ignored, c.r.Interval, c.want.Ignored}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s:\n%s", in.Value, diff)
		}
	}
	mean.Window.Count = 0
	if err := (Format{}).Decode(inputOf(&mean), new(payload.Batch)); err == nil {
		t.Error("an aggregate of no readings was accepted")
	}
}

func TestWindowStartFollowsTheClockCorrection(t *testing.T) {
	const closed = 1_125_000
	for _, c := range []struct {
		correction      string
		timestamp, want int64
	}{
		{"1000000", closed, 1_060_000},
		{"1000000 guessed", closed, 1_060_000},
		{"1000000", 60_000, 60_000}, // the device's own time
		{"not set", -1, -1},
	} {
		r := aggregate()
		in := inputOf(&r, record.Header{Key: headerClock, Value: []byte(c.correction)},
			record.Header{Key: payload.HeaderArrival, Value: []byte(strconv.Itoa(closed))})
		in.Time = c.timestamp
		var out payload.Batch
		if err := (Format{}).Decode(in, &out); err != nil || out.Readings[0].Time != c.want {
			t.Errorf("%+v: got %+v, %v", c, out.Readings, err)
		}
	}
}

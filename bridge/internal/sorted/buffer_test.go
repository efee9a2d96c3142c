package sorted

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
)

func TestSnapshotsSurviveAppendAndDrop(t *testing.T) {
	tb := newTable(t, testSchema(false))
	records := plainRecords(1, 9)
	b := tb.buffer(records[:4])
	sealed, bytes := b.Seal(), b.Bytes()
	for i, r := range records[4:7] {
		b.Append(int64(4+i), r.Measure, r.Device, r.row())
	}
	whole, tail := b.Snapshot(0), b.Snapshot(5)
	b.Append(7, "m", "d00000", records[7].row())
	if b.Drop(4); b.Len() != 4 || b.Bytes() != bytes {
		t.Errorf("%d rows in %d bytes remain, want 4 in %d", b.Len(), b.Bytes(), bytes)
	}
	b.Drop(6)
	b.Append(8, "m", "d00000", records[8].row())
	tb.expect(Query{Buffers: []Snapshot{b.Snapshot(0)}}, records[6:])
	if b.Drop(8); b.Len() != 1 {
		t.Errorf("%d rows remain, want 1", b.Len())
	}
	tb.expect(Query{Buffers: []Snapshot{sealed, {}}}, records[:4])
	tb.expect(Query{Buffers: []Snapshot{whole}}, records[:7])
	tb.expect(Query{Buffers: []Snapshot{tail}}, records[5:7])
}

func TestDaysAreThoseOfTheSelectedRows(t *testing.T) {
	b := newTable(t, testSchema(false)).buffer([]record{{time: 5 * dayMicros}, {time: dayMicros - 1}, {time: -1}})
	for from, want := range [][]int64{{-dayMicros, 0, 5 * dayMicros}, {-dayMicros, 0}, {-dayMicros}, nil} {
		if got := b.Snapshot(int64(from)).Days(); !slices.Equal(got, want) {
			t.Errorf("from offset %d: %v, want %v", from, got, want)
		}
	}
}

func TestScansRunBesideAppend(t *testing.T) {
	tb := newTable(t, testSchema(false))
	records := plainRecords(3000, 2)
	b := tb.buffer(records)
	snapshot := b.Snapshot(0)
	var appending sync.WaitGroup
	defer appending.Wait()
	appending.Go(func() {
		for i := range 20_000 {
			b.Append(int64(len(records)+i), "m", fmt.Sprintf("d%05d", i), records[0].row())
		}
	})
	for range 3 {
		tb.expect(Query{Buffers: []Snapshot{snapshot}}, records)
	}
}

func TestReadingsKeepAllTheirFields(t *testing.T) {
	want := []payload.Reading{
		{Time: -1, Nanos: 999_999, Value: payload.Float(21.37), Unit: "Cel", UnitInferred: true, Historical: true},
		{Value: payload.Int(21), Quality: "stale", Labels: []payload.Label{{Name: "a", Value: `"é<`}, {Name: "b"}}},
		{Value: payload.Int(1<<53 + 1), Nanos: 1000, Interval: 60_000},
		{Value: payload.Int(math.MinInt64)}, {Value: payload.Uint(math.MaxUint64)}, {Value: payload.Float(1e100)},
		{Value: payload.Bool(false)}, {Value: payload.Bool(true)}, {Value: payload.String("")},
		{Value: payload.String("17")}, {Quality: payload.QualityBad},
		{Value: payload.Float(1.5), Window: &payload.Window{Millis: 10, Count: 2, Min: 1, Max: 2, Sum: 3}},
		{Value: payload.Float(1.5), Window: &payload.Window{Millis: 9, Last: 2, FirstMs: 1, LastMs: 8, Ends: true}},
	}
	tb, b := newTable(t, Readings), NewBuffer(Readings)
	var row Row
	for i := range want {
		want[i].DeviceID, want[i].Measure, want[i].Time = "d", "m", want[i].Time+int64(i)
		row.SetReading(&want[i])
		b.Append(0, "m", "d", &row)
	}
	var got []payload.Reading
	var numbers []float64
	q := Query{Schema: Readings, Files: tb.write(0, 0, Query{Buffers: []Snapshot{b.Seal()}})}
	for run, err := range tb.Scan(t.Context(), q) {
		if err != nil {
			t.Fatal(err)
		}
		for i := range run.Len() {
			got = append(got, run.Reading(i))
			if f, ok := run.Number(i); ok {
				numbers = append(numbers, f)
			}
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	wantNumbers := []float64{21.37, 21, 1 << 53, math.MinInt64, 1 << 64, 1e100, 0, 1, 1.5, 1.5}
	if !slices.Equal(numbers, wantNumbers) {
		t.Errorf("the numbers are %v, want %v", numbers, wantNumbers)
	}
}

func TestDecimalsAreExact(t *testing.T) {
	for v, size := range map[float64]int{
		0: 1, 21.37: 3, -0.5: 1, 25000.25: 4, 1e-6: 1, 1e-7: 9, 1 << 45: 9, math.Pi: 9, math.Inf(-1): 9, math.NaN(): 9,
	} {
		data := AppendDecimal(nil, v)
		if got, n := Decimal(data); math.Float64bits(got) != math.Float64bits(v) || n != size || len(data) != size {
			t.Errorf("%v became %v in %d of %d bytes, want %d", v, got, n, len(data), size)
		}
	}
	if got, _ := Decimal(AppendDecimal(nil, math.Copysign(0, -1))); !math.Signbit(got) {
		t.Error("-0 has lost its sign")
	}
}

func TestRareAndFrequentMeasuresComeInOrder(t *testing.T) {
	var records []record
	for i := range 4 * sharedRowsMin {
		device, at := fmt.Sprint("d", i%300), int64(i*7919%1000)*500
		for _, measure := range []string{fmt.Sprint("m", i%97), "m5 frequent", fmt.Sprint("m", i%97)} {
			records = append(records, record{Key{measure, device}, at, [5]any{float64(len(records)) / 7, int64(i)}})
		}
	}
	tb := newTable(t, testSchema(false))
	b := NewBuffer(tb.schema)
	for i, r := range records {
		b.Append(int64(i/3), r.Measure, r.Device, r.row())
	}
	some := Query{Measures: []string{"m5 frequent", "m7", "m8"}, Devices: []string{"d7", "d299", "x"}}
	for _, q := range []Query{{}, some} {
		q.Buffers = []Snapshot{b.Snapshot(0)}
		tb.expect(q, model([][]record{records}, false, q))
	}
}

func TestTheRowsOfManyDevicesComeInOrder(t *testing.T) {
	const devices = warmFrom + warmChains/2
	var records []record
	for round := range warmDepth + 2 {
		for i := round; i < devices; i += round + 1 {
			key := Key{fmt.Sprint("m", i%2), fmt.Sprint("d", i*7919%devices)}
			records = append(records, record{key, int64(round), [5]any{float64(i), int64(round)}})
		}
	}
	tb := newTable(t, testSchema(false))
	q := Query{Buffers: []Snapshot{tb.buffer(records).Snapshot(0)}}
	tb.expect(q, model([][]record{records}, false, q))
}

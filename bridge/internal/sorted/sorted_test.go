package sorted

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"sluice/core/objstore"
	"sluice/core/vfs"
)

// testSchema has one column of each type.
func testSchema(replace bool) *Schema {
	return &Schema{Replace: replace, Columns: []Column{
		{ID: 4, Name: "f", Type: Float}, {ID: 5, Name: "i", Type: Int}, {ID: 6, Name: "b", Type: Bool},
		{ID: 9, Name: "s", Type: Text}, {ID: 7, Name: "t", Type: Time},
	}}
}

// record is a row of testSchema in a form that can be compared.
type record struct {
	Key
	time   int64
	values [5]any
}

func (r record) row() *Row {
	row := &Row{Time: r.time}
	for col, v := range r.values {
		switch v := v.(type) {
		case float64:
			row.SetFloat(col, v)
		case int64:
			row.SetInt(col, v)
		case bool:
			row.SetBool(col, v)
		case string:
			row.SetText(col, v)
		}
	}
	return row
}

func (r record) compare(o record) int {
	return cmp.Or(r.Key.compare(o.Key), cmp.Compare(r.time, o.time))
}

func collect(runs iter.Seq2[*Run, error]) (out []record, _ error) {
	for run, err := range runs {
		if err != nil {
			return out, err
		}
		for i, t := range run.Times {
			r := record{Key{run.Measure, run.Device}, t,
				[5]any{run.Float(0, i), run.Int(1, i), run.Bool(2, i), run.Text(3, i), run.Int(4, i)}}
			for col := range r.values {
				if !run.Has(col, i) {
					r.values[col] = nil
				}
			}
			out = append(out, r)
		}
	}
	return out, nil
}

// table is a store with a reader.
type table struct {
	testing.TB
	*Reader
	dir    string
	schema *Schema
	names  int
}

func newTable(t testing.TB, schema *Schema) *table {
	dir := t.TempDir()
	store, err := objstore.Open(vfs.OS, dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &table{TB: t, Reader: NewReader(store, 32<<20), dir: dir, schema: schema}
}

func (t *table) write(sequence, fileBytes int64, q Query) []File {
	t.Helper()
	q.Schema = t.schema
	files, err := Write(t.Context(), t.output(sequence, fileBytes), t.Scan(t.Context(), q))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func (t *table) output(sequence, fileBytes int64) Output {
	return Output{Store: t.store, Schema: t.schema, Sequence: sequence, FileBytes: fileBytes, Name: func() string {
		t.names++
		return fmt.Sprintf("%d.parquet", t.names)
	}}
}

func (t *table) buffer(records []record) *Buffer {
	b := NewBuffer(t.schema)
	for i, r := range records {
		b.Append(int64(i), r.Measure, r.Device, r.row())
	}
	return b
}

func (t *table) flush(sequence, fileBytes int64, records []record) []File {
	t.Helper()
	return t.write(sequence, fileBytes, Query{Buffers: []Snapshot{t.buffer(records).Seal()}})
}

func (t *table) expect(q Query, want []record) {
	t.Helper()
	q.Schema = t.schema
	got, err := collect(t.Scan(t.Context(), q))
	if err != nil {
		t.Fatal(err)
	}
	expectRecords(t, got, want)
}

func expectRecords(t testing.TB, got, want []record) {
	t.Helper()
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("row %d is %v, want %v", i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("got %d rows, want %d", len(got), len(want))
	}
}

// randomRecords gives each column one of the distributions that lead to different encodings.
func randomRecords(rng *rand.Rand, n, devices int) []record {
	var nulls, distinct [5]int
	for col := range nulls {
		nulls[col] = []int{0, 0, 1, 50, 99, 100, -1}[rng.IntN(7)] // percent; -1: in all measures but one
		distinct[col] = []int{1, 3, 300, math.MaxInt32}[rng.IntN(4)]
	}
	step := []int64{1, 1000, dayMicros / 100, dayMicros / 10}[rng.IntN(4)]
	records := make([]record, n)
	for i := range records {
		r := record{Key: Key{[]string{"a", "b", "é"}[rng.IntN(3)], fmt.Sprintf("device-%d", rng.IntN(devices))}}
		r.time = (rng.Int64N(200) - 20) * step
		for col := range r.values {
			if v := rng.IntN(distinct[col]); rng.IntN(100) >= nulls[col] && (nulls[col] >= 0 || r.Measure == "é") {
				r.values[col] = [...]any{float64(v) / 10, int64(v) * 0x61c8864680b583eb, v%2 == 0,
					strings.Repeat(fmt.Sprint(v), v%3), int64(v)}[col]
			}
		}
		records[i] = r
	}
	return records
}

// model returns what a scan of batches, from the oldest to the newest, must give.
func model(batches [][]record, replace bool, q Query) (out []record) {
	newest := map[record]int{}
	for i, batch := range batches {
		for _, r := range batch {
			newest[record{Key: r.Key, time: r.time}] = i
		}
	}
	for i, batch := range batches {
		for _, r := range batch {
			if replace && newest[record{Key: r.Key, time: r.time}] != i ||
				q.Measures != nil && !slices.Contains(q.Measures, r.Measure) ||
				q.Devices != nil && !slices.Contains(q.Devices, r.Device) ||
				(q.From != 0 || q.To != 0) && (r.time < q.From || r.time >= q.To) {
				continue
			}
			for col := range r.values {
				if q.Columns != nil && !slices.Contains(q.Columns, col) {
					r.values[col] = nil
				}
			}
			out = append(out, r)
		}
	}
	slices.SortStableFunc(out, record.compare)
	return out
}

func randomQuery(rng *rand.Rand, records []record) (q Query) {
	pick := func() record { return records[rng.IntN(len(records))] }
	q.Measures = [][]string{nil, nil, {}, {"b"}, {"é", "aa", "a", "a"}}[rng.IntN(5)]
	q.Columns = [][]int{nil, {}, {0}, {3, 1}}[rng.IntN(4)]
	if rng.IntN(3) > 0 {
		q.Devices = []string{"absent", "zz"}[:rng.IntN(3)]
		for range rng.IntN(20) {
			q.Devices = append(q.Devices, pick().Device)
		}
	}
	if a, b := pick().time, pick().time; rng.IntN(2) == 0 {
		q.From, q.To = min(a, b), max(a, b)
	}
	return q
}

func TestScansAndMergesMatchAModel(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			tb := newTable(t, testSchema(seed%2 == 1))
			tb.remote, tb.schema.ShortSeries = seed%4 >= 2, rng.IntN(2) == 0
			devices := []int{1, 10, 3000}[seed%3]
			var batches [][]record
			var files []File
			for i := range 4 {
				batches = append(batches, randomRecords(rng, []int{1, 130, 9000}[rng.IntN(3)], devices))
				if i < 3 {
					files = append(tb.flush(int64(i), rng.Int64N(2), batches[i]), files...)
				}
			}
			buffers := []Snapshot{tb.buffer(batches[3]).Snapshot(0)}
			merged := tb.write(2, rng.Int64N(2), Query{Files: files})
			for i := range 8 {
				q := randomQuery(rng, batches[i%4])
				q.Files, q.Buffers = [][]File{files, merged}[i%2], buffers
				tb.expect(q, model(batches, tb.schema.Replace, q))
			}
		})
	}
}

func TestAnotherParquetReaderGetsTheSameRows(t *testing.T) {
	tb := newTable(t, testSchema(false))
	for seed := range uint64(12) {
		records := randomRecords(rand.New(rand.NewPCG(seed, 1)), 5000, []int{2, 2000}[seed%2])
		tb.schema.ShortSeries = seed%4 >= 2
		file := tb.flush(0, 0, records)[0]
		type row struct {
			Measure string   `parquet:"measure"`
			Device  string   `parquet:"device_id"`
			Time    int64    `parquet:"time,timestamp(microsecond)"`
			F       *float64 `parquet:"f"`
			I       *int64   `parquet:"i"`
			B       *bool    `parquet:"b"`
			S       *string  `parquet:"s"`
			T       *int64   `parquet:"t"`
		}
		rows, err := parquet.ReadFile[row](filepath.Join(tb.dir, file.Name))
		if err != nil {
			t.Fatal(err)
		}
		var got []record
		for _, r := range rows {
			got = append(got, record{Key{r.Measure, r.Device}, r.Time,
				[5]any{deref(r.F), deref(r.I), deref(r.B), deref(r.S), deref(r.T)}})
		}
		expectRecords(t, got, model([][]record{records}, false, Query{}))
	}
}

func deref[T any](p *T) any {
	if p == nil {
		return nil
	}
	return *p
}

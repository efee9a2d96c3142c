package sorted

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFilesAreSplitAndDescribed(t *testing.T) {
	tb := newTable(t, testSchema(false))
	records := plainRecords(groupSeriesMax+1, 2)
	records = append(records, record{Key: Key{"n", "a"}, time: -7})
	got := tb.flush(5, 1, records)
	want := []File{
		{Rows: 4096, MinMeasure: "m", MaxMeasure: "m", MinDevice: "d00000", MaxDevice: "d02047", MaxTime: 1},
		{Rows: 3, MinMeasure: "m", MaxMeasure: "n", MinDevice: "a", MaxDevice: "d02048", MinTime: -7, MaxTime: 1},
	}
	for i := range want {
		f := &want[i]
		f.Name, f.Sequence = fmt.Sprintf("%d.parquet", i+1), 5
		data, err := os.ReadFile(filepath.Join(tb.dir, f.Name))
		if err != nil {
			t.Fatal(err)
		}
		f.Size, f.Checksum = int64(len(data)), fmt.Sprintf("%x", sha256.Sum256(data))
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if files := tb.flush(0, 0, nil); len(files) != 0 {
		t.Errorf("no rows give %v", files)
	}
}

func TestLongSeriesAndLongTextsSpanRowGroups(t *testing.T) {
	long, wordy := make([]record, groupRowsMax+5), plainRecords(1, 2*groupTextBytes/4096)
	for i := range long {
		long[i].time = int64(i / 2)
	}
	for i := range wordy {
		wordy[i].values[3] = fmt.Sprintf("%4096d", i)
	}
	for _, records := range [][]record{long, wordy} {
		tb := newTable(t, testSchema(true))
		files := tb.flush(0, 1, records)
		if len(files) != 2 {
			t.Fatalf("%d files, want 2", len(files))
		}
		tb.expect(Query{Files: files}, records)
	}
}

func TestAFailedWriteLeavesNoFile(t *testing.T) {
	failure := errors.New("the input has failed")
	for want, last := range map[string]func(*Run) error{
		failure.Error():    func(*Run) error { return failure },
		"after later rows": func(r *Run) error { r.Device = ""; return nil },
		"out of order":     func(r *Run) error { r.Append(&Row{Time: -1}); return nil },
	} {
		for _, fileBytes := range []int64{0, 1} {
			tb := newTable(t, testSchema(false))
			files, err := Write(t.Context(), tb.output(0, fileBytes), func(yield func(*Run, error) bool) {
				var run Run
				for i := 0; i <= 2*groupSeriesMax; i++ {
					run.Reset("m", fmt.Sprintf("%05d", i))
					if run.Append(&Row{}); !yield(&run, nil) {
						return
					}
				}
				yield(&run, last(&run))
			})
			left, _ := os.ReadDir(tb.dir)
			if err == nil || !strings.Contains(err.Error(), want) || len(files)+len(left) > 0 {
				t.Errorf("%s: error %v, files %v, left %v", want, err, files, left)
			}
		}
	}
}

func TestAStoreThatFailsEndsTheWrite(t *testing.T) {
	tb := newTable(t, testSchema(false))
	out := tb.output(0, 0)
	out.Name = func() string { return "../outside" }
	q := Query{Schema: tb.schema, Buffers: []Snapshot{tb.buffer(plainRecords(1, 1)).Seal()}}
	if _, err := Write(t.Context(), out, tb.Scan(t.Context(), q)); err == nil {
		t.Error("no error")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Write(ctx, tb.output(0, 0), tb.Scan(ctx, q)); !errors.Is(err, context.Canceled) {
		t.Errorf("the error is %v", err)
	}
}

func TestFilteredRunsAreWritten(t *testing.T) {
	tb := newTable(t, testSchema(false))
	records := plainRecords(3, 10)
	files, err := Write(t.Context(), tb.output(0, 0), func(yield func(*Run, error) bool) {
		for run, err := range tb.Scan(t.Context(), Query{Schema: tb.schema, Files: tb.flush(0, 0, records)}) {
			if run.Filter(func(i int) bool { return run.Int(1, i) > 12 && run.Bool(2, i) }); !yield(run, err) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	tb.expect(Query{Files: files}, slices.DeleteFunc(records[13:], func(r record) bool { return r.values[2] == false }))
}

func TestColumnsAreFoundByID(t *testing.T) {
	tb := newTable(t, &Schema{Columns: []Column{{ID: 5, Name: "kept", Type: Float}, {ID: 4, Name: "gone", Type: Int}}})
	files := tb.flush(0, 0, []record{{values: [5]any{1.5, int64(2)}}})
	tb.schema = &Schema{Columns: []Column{{ID: 5, Type: Float}, {ID: 6, Name: "new", Type: Int}}}
	tb.expect(Query{Files: files}, []record{{values: [5]any{1.5}}})
}

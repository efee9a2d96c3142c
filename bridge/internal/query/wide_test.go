package query

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"sluice/bridge/internal/archive"
	"sluice/bridge/internal/sorted"
)

const wideDevices, wideMinutes = 2*batchSeries + 7, 4

// wideCity is a history that needs several batches. The readings of device d have the value d.
type wideCity struct{ history }

// firstMinute returns when a device begins to report. With wideMinutes, it has no readings.
func firstMinute(device int) int { return device % 7 % (wideMinutes + 1) }

func minuteAt(i int) int64 { return start.UnixMilli() + int64(i)*60_000 }

func (wideCity) Measures() []string                                    { return []string{"level"} }
func (wideCity) Expired(archive.Table) int64                           { return 0 }
func (wideCity) Missing(archive.Table, int64, int64) []archive.Missing { return nil }

func (wideCity) Series(string, string) (archive.Series, bool) {
	return archive.Series{From: minuteAt(0), To: minuteAt(wideMinutes)}, true
}

func (wideCity) Readings(_ context.Context, _, ids []string, _, _ int64, _ []int) iter.Seq2[*sorted.Run, error] {
	return func(yield func(*sorted.Run, error) bool) {
		var run sorted.Run
		var row sorted.Row
		for _, id := range ids {
			d, err := strconv.Atoi(id)
			run.Reset("level", id)
			for i := firstMinute(d); i < wideMinutes; i++ {
				row.Reset(minuteAt(i) * 1000)
				row.SetFloat(sorted.ColValue, float64(d))
				run.Append(&row)
			}
			if !yield(&run, err) {
				return
			}
		}
	}
}

func wideSnapshot() *snapshot {
	all := make([]*device, wideDevices)
	for d := range all {
		id := fmt.Sprintf("%06d", d)
		all[d] = &device{id: id, ids: []string{id}}
	}
	return &snapshot{
		history: wideCity{}, directory: newDirectory(all), samplesMax: DefaultLimits().Samples, paced: true, regular: true,
	}
}

func TestCombinedBatchesKeepNoEarlierSamples(t *testing.T) {
	want := make([]float64, wideMinutes)
	for d := range wideDevices {
		for i := firstMinute(d); i < wideMinutes; i++ {
			want[i] += float64(d)
		}
	}
	hints := &storage.SelectHints{
		Start: minuteAt(0) - pacedLookback.Milliseconds() + 1, End: minuteAt(wideMinutes - 1), Step: 60_000,
		Func: "sum", By: true,
	}
	level := labels.MustNewMatcher(labels.MatchEqual, labelName, "level")
	set := querier{snapshot: wideSnapshot()}.Select(t.Context(), false, hints, level)
	var got []float64
	for set.Next() {
		for samples := set.At().Iterator(nil); samples.Next() != chunkenc.ValNone; {
			_, v := samples.At()
			got = append(got, v)
		}
	}
	must(t, set.Err())
	equal(t, "sums", got, want)
}

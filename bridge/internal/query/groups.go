package query

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/util/kahansum"
)

// For `avg by (zone) (temperature)`, the engine would build the labels of every device and keep all of their samples.
// It therefore gets one series for each group, which already has the group's result at each step.

// combinable lists the aggregations whose result for a single series is that series.
var combinable = []string{"avg", "sum", "min", "max"}

// isCombinable reports whether a selector without a range is the argument of such an aggregation. The engine sets By
// only for the argument itself, and not for the selector in `min(-temperature)`.
func isCombinable(hints *storage.SelectHints) bool {
	return hints.By && hints.Range == 0 && slices.Contains(combinable, hints.Func)
}

// total combines the values of a group at one step.
type total struct {
	sum, compensation float64
	min, max          float64
	count             int
}

func (t *total) add(v float64) {
	if t.count == 0 {
		t.min, t.max = v, v
	}
	t.sum, t.compensation = kahansum.Inc(v, t.sum, t.compensation)
	t.min, t.max = min(t.min, v), max(t.max, v)
	t.count++
}

func (t *total) result(aggregation string) float64 {
	switch {
	case t.count == 0:
		return stale
	case aggregation == "min":
		return t.min
	case aggregation == "max":
		return t.max
	case aggregation == "avg":
		return t.sum/float64(t.count) + t.compensation/float64(t.count)
	}
	return t.sum + t.compensation
}

// groupsOf returns the labels of the groups, and the index of each series's group.
func groupsOf(all []*series, by []string) (groups []labels.Labels, indexes []int) {
	known := map[string]int{}
	indexes = make([]int, len(all))
	var key []byte
	for i, s := range all {
		key = key[:0]
		for _, name := range by {
			key = append(append(key, s.get(name)...), 0xff) // no UTF-8 text has this byte
		}
		index, ok := known[string(key)]
		if !ok {
			index = len(groups)
			known[string(key)] = index
			groups = append(groups, labels.NewBuilder(s.Labels()).Keep(by...).Labels())
		}
		indexes[i] = index
	}
	return groups, indexes
}

// combine returns a series for each group. It returns none if the engine must do the work: for many groups, or for
// sums that are not finite, which have special rules.
func (l *loader) combine(all []*series, hints *storage.SelectHints) (out []storage.Series, err error) {
	steps := int(grid{l.from, hints.End, hints.Step}.steps())
	groups, indexes := groupsOf(all, hints.Grouping)
	if int64(len(groups))*int64(steps) > batchSamples {
		return nil, nil
	}
	totals := make([]total, len(groups)*steps)
	for i, s := range all {
		err := l.load(s.batch, l.points) // the engine has not seen them
		if err != nil {
			return nil, err
		}
		addSteps(totals[indexes[i]*steps:][:steps], l.points[s.index], l.from, hints.Step)
	}
	if slices.ContainsFunc(totals, func(t total) bool { return math.IsInf(t.sum, 0) || math.IsNaN(t.sum) }) {
		return nil, nil
	}
	l.unload()
	for i, group := range groups {
		points := make([]point, steps)
		for j := range points {
			points[j] = point{l.from + int64(j)*hints.Step, totals[i*steps+j].result(hints.Func)}
		}
		out = append(out, seriesOf(group, points))
	}
	return out, l.charge(len(totals))
}

// addSteps adds the value that a series has at each step.
func addSteps(totals []total, points []point, start, step int64) {
	next := 0
	for i := range totals {
		for next < len(points) && points[next].time <= start+int64(i)*step {
			next++
		}
		if next > 0 && !value.IsStaleNaN(points[next-1].value) {
			totals[i].add(points[next-1].value)
		}
	}
}

func seriesOf(l labels.Labels, points []point) storage.Series {
	iterate := func(chunkenc.Iterator) chunkenc.Iterator { return newIterator(points) }
	return &storage.SeriesEntry{Lset: l, SampleIteratorFn: iterate}
}

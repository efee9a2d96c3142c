package query

import (
	"cmp"
	"math"
	"slices"
	"time"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/archive"
)

// Ranges that consist of whole hours get their results from the stored hours, wherever those determine them. That
// reads a row for each hour instead of each reading, and changes a result only by rounding.

const hourMs = int64(time.Hour / time.Millisecond)

// loadHours loads those series for which the hours suffice, and returns the others.
func (l *loader) loadHours(b *batch, all []*series) (rest []*series, err error) {
	w := l.windows
	if w == nil || b.texts != nil || (w.start-1)%hourMs != 0 || w.length%hourMs != 0 || w.step%hourMs != 0 {
		return all, nil
	}
	q := archive.HourQuery{Measure: all[0].measure, From: l.from, To: l.to}
	q.Extremes = w.name == "min_over_time" || w.name == "max_over_time"
	single := slices.DeleteFunc(slices.Clone(all), func(s *series) bool { return !s.device.isPlain() })
	slices.SortFunc(single, func(a, b *series) int { return cmp.Compare(a.device.ids[0], b.device.ids[0]) })
	for _, s := range single {
		q.Devices = append(q.Devices, s.device.ids[0])
	}
	results, samples := map[*series][]point{}, 0
	complete, err := l.EachHours(l.ctx, q, func(i int, cells []aggregate.Cell) {
		if points, ok := l.foldHours(cells, single[i].unit); ok {
			results[single[i]], samples = points, samples+len(points)
		}
	})
	if !complete {
		return all, err
	}
	for _, s := range all {
		if points, ok := results[s]; ok {
			l.points[s.index] = points
		} else {
			rest = append(rest, s)
		}
	}
	return rest, l.charge(samples)
}

// tally summarises consecutive readings, the last of which has the time. NaN is unknown.
type tally struct {
	time, count         int64
	sum, min, max, last float64
}

// foldHours returns the result of each range, or false if the cells do not determine all of them.
func (l *loader) foldHours(cells []aggregate.Cell, unit string) (results []point, ok bool) {
	w, total, previous := l.windows, tally{}, int64(math.MinInt64)
	results = make([]point, 0, min(int64(len(cells))+1, (l.to-l.from)/w.step+1))
	add := func(t tally) {
		if t.time < l.from || t.time >= l.to || (t.time-w.start)%w.step >= w.length {
			return
		}
		end := t.time - (t.time-w.start)%w.step + w.length - 1
		if n := len(results); n == 0 || results[n-1].time != end {
			results, total = append(results, point{time: end}), t
		} else {
			total = tally{t.time, total.count + t.count, total.sum + t.sum, min(total.min, t.min), max(total.max, t.max), t.last}
		}
		results[len(results)-1].value = total.result(w.name)
	}
	for i := range cells {
		c := &cells[i]
		if c.Migrated || c.Count == 0 { // it has no readings
			continue
		}
		if !c.Plain || c.Unit != unit || c.FirstTime <= previous {
			return nil, false
		}
		t := tally{c.LastTime, c.Count, c.Sum, c.Min, c.Max, c.Last}
		previous = c.LastTime
		// A range includes its end, whereas an hour includes its start.
		if at := (c.Start + 1 - w.start) % w.step; c.FirstTime == c.Start && c.Count > 1 && (at == 0 || at == w.length) {
			add(tally{c.Start, 1, c.First, c.First, c.First, c.First})
			t.count, t.sum, t.min, t.max = c.Count-1, c.Sum-c.First, without(c, c.Min), without(c, c.Max)
			if math.Abs(t.sum) < math.Abs(c.First)/1000 { // the rounding of the stored sum may be all that is left
				t.sum = math.NaN()
			}
		}
		add(t)
	}
	return results, !slices.ContainsFunc(results, func(p point) bool { return math.IsNaN(p.value) })
}

// without returns an extreme of a cell's readings after the first.
func without(c *aggregate.Cell, extreme float64) float64 {
	if c.First == extreme && c.Last != extreme {
		return math.NaN()
	}
	return extreme
}

func (t *tally) result(function string) float64 {
	switch function {
	case "avg_over_time":
		return t.sum / float64(t.count)
	case "sum_over_time":
		return t.sum
	case "min_over_time":
		return t.min
	case "max_over_time":
		return t.max
	}
	return t.last
}

package stream

import (
	"slices"

	agg "sluice/bridge/internal/aggregate"
)

// cell is a reading, or the aggregate of several readings of one slice.
type cell struct {
	time   int64   // ms: of the first reading; for the function last, of the last one
	value  float64 // the sum, minimum, maximum or last value, as the rule's function needs it
	count  uint32
	text   uint8 // see group.texts
	merged bool  // it stands for its whole slice

	// See weighted.go.
	kind        agg.Kind
	links       uint8
	weight, aux float32
}

// aggregate is how a rule combines readings.
type aggregate uint8

const (
	aggregateSum aggregate = iota
	aggregateMinimum
	aggregateMaximum
	aggregateLast
	aggregateCount
)

func aggregateOf(function string) aggregate {
	switch function {
	case "minimum":
		return aggregateMinimum
	case "maximum":
		return aggregateMaximum
	case "last":
		return aggregateLast
	case "count", "silence":
		return aggregateCount
	}
	return aggregateSum
}

// combine returns the aggregate of two cells.
func (a aggregate) combine(c, other cell) cell {
	if a == aggregateLast {
		if other.time >= c.time {
			c.time, c.value, c.text, c.count = other.time, other.value, other.text, other.count
		}
		return c
	}
	c.count += other.count
	switch a {
	case aggregateSum:
		c.value += other.value
	case aggregateMinimum:
		c.value = min(c.value, other.value)
	case aggregateMaximum:
		c.value = max(c.value, other.value)
	}
	c.time = min(c.time, other.time)
	return c
}

// merge returns one cell for the cells of a slice.
func (a aggregate) merge(cells []cell) cell {
	c := cells[0]
	for _, other := range cells[1:] {
		c = a.combine(c, other)
		c.merged = true
	}
	return c
}

// value applies the rule's function to the window from start until a tick, which has the cells from first to n. It is
// unknown if there are too few readings.
func (g *group) value(start int64, at tick, first, n int) (v float64, known bool) {
	r, cells := g.rule, g.cells[first:n]
	switch {
	case r.Function == "average":
		return g.average(start, at, first, n)
	case r.aggregate == aggregateCount:
		var count float64
		for i := range cells {
			count += float64(cells[i].count)
		}
		return count, true
	case len(cells) == 0:
		return 0, false
	case r.aggregate != aggregateSum:
		return r.aggregate.merge(cells).value, true
	case slices.ContainsFunc(cells, isWeighted):
		return r.consumption(cells)
	}
	return r.rate(cells)
}

// rate returns the change per minute, by least squares over the slices. The cells must span half a window.
func (r *rule) rate(cells []cell) (v float64, known bool) {
	last := cells[len(cells)-1].time / r.step
	if last-cells[0].time/r.step < slicesPerWindow/2 {
		return 0, false
	}
	var n, sx, sy, sxx, sxy float64
	for _, c := range cells {
		x, weight := float64(c.time/r.step-last), float64(c.count)
		n, sx, sy, sxx, sxy = n+weight, sx+weight*x, sy+c.value, sxx+weight*x*x, sxy+x*c.value
	}
	const minute = 60_000
	return (n*sxy - sx*sy) / (n*sxx - sx*sx) * minute / float64(r.step), true
}

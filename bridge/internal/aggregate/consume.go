package aggregate

import (
	"cmp"
	"slices"
)

// consume sets the consumption and the coverage of a register's points. All intervals between its cells have one.
func (w *walk) consume(cells []Cell) {
	series := w.series
	runs, owners := make([]Run, 0, len(cells)), make([]int, 0, len(cells))
	for i := range cells {
		c := &cells[i]
		if c.Replaced {
			series.Restarts = slices.Sorted(slices.Values(append(slices.Clip(series.Restarts), c.FirstTime)))
		}
		if c.Count > 0 {
			runs = c.appendRuns(runs)
		}
		for len(owners) < len(runs) {
			owners = append(owners, i)
		}
	}
	glitch := make([]bool, len(runs))
	if cells[0].Kind == Counter {
		series.markZeros(runs, glitch)
		series.markFirstSpikes(runs, glitch)
		series.markExcursions(runs, glitch)
	}
	previous := -1
	for i := range runs {
		r, c := &runs[i], &cells[owners[i]]
		p := w.find(c.middle())
		if glitch[i] {
			p.Glitches++
			continue
		}
		p.Consumption += r.consumption()
		p.Consumed = p.Consumed || r.To > r.From
		p.Resets += r.Resets
		p.covered += r.Covered
		if previous >= 0 && !series.restarted(runs[previous].To, r.From) {
			w.step(&runs[previous], r, cells, owners[previous], owners[i])
		}
		previous = i
	}
}

// step adds the difference between two good runs, which belong to two of the cells.
func (w *walk) step(a, b *Run, cells []Cell, cellOfA, cellOfB int) {
	if b.From-a.To > max(GapMax, w.series.HoldAt(Counter, a.To).Reach) {
		return
	}
	carry := Carry(a.Last, b.First)
	amount, p := b.First-a.Last+carry, w.find(cells[cellOfB].middle())
	if carry > 0 {
		p.Resets++
	}
	w.find(cells[cellOfA].middle()).covered += a.Held
	if cellOfA == cellOfB || b.From <= a.To {
		p.Consumption, p.Consumed = p.Consumption+amount, true
		return
	}
	measured := a.To // if a glitch follows in its cell, a.Held has the time until then
	if a.To == cells[cellOfA].LastTime {
		measured = w.until(cells, cellOfA)
	}
	for from, to := max(a.To, w.From), min(b.From, w.To); from < to; from = p.End {
		p = w.find(from)
		if p == &w.outside {
			return
		}
		millis, span := min(to, p.End)-from, b.From-a.To
		p.Consumption += amount * (float64(millis) / float64(span))
		p.covered += max(0, min(measured, p.End, to)-from)
		p.Consumed = true
		p.Estimated = p.Estimated || millis < span && (measured < b.From || span > 2*(p.End-p.Start))
	}
}

// find returns the point of a time, or one that is discarded.
func (w *walk) find(ms int64) *Point {
	own := w.points[w.first:]
	for _, i := range [...]int{w.found, w.found + 1, w.found - 1} {
		if i >= 0 && i < len(own) && own[i].Start <= ms && ms < own[i].End {
			w.found = i
			return &own[i]
		}
	}
	if ms < w.From || ms >= w.To {
		return &w.outside
	}
	i, _ := slices.BinarySearchFunc(own, ms, func(p Point, ms int64) int { return cmp.Compare(p.End, ms+1) })
	if i == len(own) || own[i].Start > ms {
		return &w.outside
	}
	w.found = i
	return &own[i]
}

// integrals has for each quantity that is a rate the unit in which it is taken, and the unit of an hour of that.
var integrals = map[string][2]string{"power": {"kW", "kWh"}, "flow": {"m3/h", "m3"}}

// IntegralUnit returns the unit in which Integrate adds up a unit over time, or "" if it cannot.
func IntegralUnit(unit string) string { return integrals[Quantity(unit)][1] }

// Integrate turns a device's power into energy, or its flow into volume. Only the measured time counts. It reports
// false, and changes nothing, for other points.
func (p *Point) Integrate() bool {
	units, ok := integrals[Quantity(p.Unit)]
	if !ok || p.Kind != Gauge {
		return false
	}
	rate, _ := Convert(p.Mean, p.Unit, units[0])
	p.Kind, p.Unit = Amount, units[1]
	p.Consumption, p.Consumed = rate*float64(p.covered)/hourMs, p.covered > 0
	return true
}

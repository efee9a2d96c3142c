package aggregate

import (
	"cmp"
	"slices"
)

// A value holds until the next reading, if that follows within the kind's Reach. Otherwise the device counts as having
// stopped, and the value holds only for the kind's tail. Neither depends on a learnt pace, which would make results
// depend on the order of arrival.
const (
	// gaugeReach covers a daily heartbeat, and the longest cell: the day on which daylight saving time ends.
	// Limit: Time between two readings of a gauge or an angle across which the first value holds.
	gaugeReach = 25 * hourMs
	// counterReach covers a meter that is read monthly, and a machine that keeps its state for weeks.
	// Limit: Time between two readings of a counter or a state across which consumption and time are counted.
	counterReach = 35 * dayMs
	// gaugeTail keeps a dead sensor from weighing on the mean of its place for long.
	gaugeTail = hourMs
	stateTail = gaugeReach
)

// Reach is how far before and after a range readings can affect its points.
func (k Kind) Reach() int64 {
	if k == Counter || k == State {
		return counterReach
	}
	return gaugeReach
}

func (k Kind) tail() int64 {
	if k == State {
		return stateTail
	}
	return gaugeTail
}

// Point has the aggregates of an interval.
type Point struct {
	Start int64
	Kind  Kind
	Unit  string
	Text  bool // there are only Count and States

	Mean        float64 // weighted by time, and circular for an angle
	Min, Max    float64 // of the readings; without any, the value that held
	Count       int64   // 0 if only an earlier value held
	Consumption float64 // of a counter
	States      States  // of a state
	Devices     int     // that have a value in the interval
}

// Range selects points.
type Range struct {
	Calendar Calendar
	From, To int64 // boundaries of the calendar's intervals; To is exclusive
	Now      int64 // the newest value holds until then at most
}

// Select returns the cells of one series among the cells of a device: the numbers that can be converted to a unit, or
// else the text. With the unit "" it is that of the latest numbers. They are converted, given the kind of the latest
// one unless kind is set, and put in order. others lists the units of the numbers that were left out. cells is reused.
func Select(cells []Cell, kind Kind, unit string) (selected []Cell, others []string) {
	byTime := func(a, b Cell) int { return cmp.Compare(a.FirstTime, b.FirstTime) }
	for i := 1; i < len(cells); i++ {
		if cells[i].FirstTime < cells[i-1].FirstTime {
			slices.SortStableFunc(cells, byTime)
			break
		}
	}
	text := true
	for i := len(cells) - 1; i >= 0 && (text || unit == ""); i-- {
		if c := &cells[i]; !c.Text {
			text, unit = false, cmp.Or(unit, c.Unit)
		}
	}
	n := 0
	for i := range cells {
		switch c := &cells[i]; {
		case c.Text != text:
		case !text && c.Unit != unit && !c.Convert(unit):
			if !slices.Contains(others, c.Unit) {
				others = append(others, c.Unit)
			}
		case n > 0 && cells[n-1].LastTime >= c.FirstTime && cells[n-1].Start == c.Start:
			cells[n-1].Merge(*c)
		default:
			if n != i {
				cells[n] = *c
			}
			n++
		}
	}
	for i := range cells[:n] {
		cells[i].As(cmp.Or(kind, cells[n-1].Kind, Gauge))
	}
	return cells[:n], others
}

// Append appends the points of the cells that Select returned. These must include the nearest cell on each side of the
// range, within their kind's Reach. A cell counts in the interval that has the middle of its readings. There is a point
// for each interval with a reading or a held value.
func (r Range) Append(points []Point, cells []Cell) []Point {
	w := walk{Range: r, points: points}
	for i := range cells {
		c := &cells[i]
		w.addCell(c)
		until, consumption := min(c.LastTime+c.Kind.tail(), r.Now), 0.0
		if i+1 < len(cells) && cells[i+1].FirstTime-c.LastTime <= c.Kind.Reach() {
			next := &cells[i+1]
			if until = next.FirstTime; c.Kind == Counter && !next.Replaced {
				_, from := c.counts()
				to, _ := next.counts()
				consumption = to - from + Carry(from, to)
			}
		}
		w.hold(c, until, consumption)
	}
	w.finish()
	return w.points
}

// walk builds points in the order of time.
type walk struct {
	Range
	points []Point

	open bool // the last point is not finished
	end  int64
	mean Mean
	last float64
	// When migrated readings were taken is unknown, so they weigh by their number against the later ones of a point.
	migrated Mean
	later    int64
}

// at returns the point of a time, or the last point if that is later.
func (w *walk) at(ms int64, c *Cell) *Point {
	if !w.open || ms >= w.end {
		w.finish()
		p := Point{Kind: c.Kind, Unit: c.Unit, Text: c.Text, Min: c.Last, Max: c.Last, Devices: 1}
		p.Start, w.end = w.Calendar.Interval(ms)
		w.points, w.open, w.mean = append(w.points, p), true, Mean{Kind: c.Kind, Unit: c.Unit}
		w.migrated, w.later = w.mean, 0
	}
	w.last = c.Last
	return &w.points[len(w.points)-1]
}

func (w *walk) finish() {
	if !w.open {
		return
	}
	p := &w.points[len(w.points)-1]
	mean, ok := w.mean.Value()
	if p.Mean = mean; !ok {
		p.Mean = w.last
	}
	if w.later > 0 {
		w.migrated.Add(p.Mean, float64(w.later))
		p.Mean, _ = w.migrated.Value()
	}
}

func (w *walk) addCell(c *Cell) {
	middle := c.FirstTime + (c.LastTime-c.FirstTime)/2
	if middle < w.From || middle >= w.To {
		return
	}
	p, m := w.at(middle, c), &w.mean
	if c.Migrated && w.later == 0 {
		w.migrated.Add(c.Mean(), float64(c.Count))
	} else if w.migrated.weight > 0 {
		if w.later == 0 {
			*m = Mean{Kind: m.Kind, Unit: m.Unit}
		}
		w.later += c.Count
	}
	if p.Count == 0 {
		p.Min, p.Max = c.Min, c.Max
	}
	p.Count, p.Min, p.Max = p.Count+c.Count, min(p.Min, c.Min), max(p.Max, c.Max)
	if c.Migrated && c.First == c.Last && c.Kind != Angle {
		m.cover(c.Last, c.Last) // its mean stays the same to the last digit
	} else {
		m.cover(c.Min, c.Max)
	}
	m.weight, m.sum, m.sin, m.cos = m.weight+c.span(), m.sum+c.Integral, m.sin+c.Sin, m.cos+c.Cos
	if p.States = p.States.addAll(c.States, 1); c.Kind == Counter && !c.Migrated {
		p.Consumption += c.Last - c.First + c.Carry
	}
}

// hold adds the time for which the last value of a cell holds, and spreads the consumption evenly over that time.
func (w *walk) hold(c *Cell, until int64, consumption float64) {
	for from, to := max(c.LastTime, w.From), min(until, w.To); from < to; from = w.end {
		p := w.at(from, c)
		millis := min(to, w.end) - from
		w.mean.Add(c.Last, float64(millis))
		p.Consumption += consumption * (float64(millis) / float64(until-c.LastTime))
		if c.Kind == State {
			p.States = p.States.add(c.LastState, millis)
		}
	}
}

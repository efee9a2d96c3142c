package aggregate

import (
	"cmp"
	"math"
	"slices"

	"sluice/core/payload"
)

// Cell summarises the readings of one series in an interval of at most a day. It describes only the time from its first
// reading to its last. Points adds what happens between cells, so a late reading changes no other cell.
type Cell struct {
	Start int64 // of the interval
	Kind  Kind
	Unit  string
	Text  bool // the readings are text, and all numbers but Count are 0
	// Plain is set if Sum is that of Count Summable numbers in the cell's unit, each in a millisecond of its own.
	Plain bool
	Sum   float64

	Count               int64
	Min, Max            float64
	FirstTime, LastTime int64
	First, Last         float64
	Integral            float64 // of the held value from FirstTime to LastTime, in value × milliseconds

	Carry     float64 // of a counter: the sum of Carry between its readings
	Sin, Cos  float64 // of an angle: like Integral
	LastState string  // of a state
	States    States  // of a state: from FirstTime to LastTime

	// Migrated marks a cell from an earlier release's history. It has no readings from which to compute it again.
	Migrated bool
	// Replaced is set by the reader on the first cell of new hardware. Its counter does not continue the previous one.
	Replaced bool
}

// Summable reports whether a number is small enough not to absorb ordinary ones in a sum.
func Summable(v float64) bool { return math.Abs(v) < 1e12 }

// Summary returns a cell for readings of which only the totals are known, from start to last inclusive.
func Summary(start, last int64, unit string, count int64, sum, low, high float64) Cell {
	mean := sum / float64(count)
	return Cell{
		Start: start, Migrated: true, Unit: unit, Count: count, Min: low, Max: high,
		FirstTime: start, LastTime: last, First: mean, Last: mean, Integral: mean * float64(last-start),
	}
}

func (c *Cell) span() float64 { return float64(c.LastTime - c.FirstTime) }

// Mean returns the time-weighted mean from the first reading to the last.
func (c *Cell) Mean() float64 {
	if c.LastTime == c.FirstTime {
		return c.Last
	}
	return min(max(c.Integral/c.span(), c.Min), c.Max)
}

// counts returns a counter's first and last value. A migrated cell has only their mean, which a reset distorts, so its
// lowest value stands for both.
func (c *Cell) counts() (first, last float64) {
	if c.Migrated {
		return c.Min, c.Min
	}
	return c.First, c.Last
}

// As changes the kind of a cell whose readings no longer exist. That is exact for a gauge, and otherwise an estimate.
func (c *Cell) As(kind Kind) {
	if c.Kind == kind || c.Text {
		return
	}
	c.Carry, c.Sin, c.Cos, c.LastState, c.States = 0, 0, 0, "", nil
	switch span := c.LastTime - c.FirstTime; kind {
	case Counter:
		c.Carry = Carry(c.First, c.Last)
	case Angle:
		sin, cos := math.Sincos(c.Mean() * radiansPer(c.Unit))
		c.Sin, c.Cos = sin*c.span(), cos*c.span()
	case State:
		// The mean divides the time between the extremes, which is exact if there are two states.
		low, high, inHigh := stateOf(payload.Float(c.Min)), stateOf(payload.Float(c.Max)), span
		if c.Max > c.Min {
			inHigh = int64(math.Round((c.Mean() - c.Min) / (c.Max - c.Min) * c.span()))
		}
		if c.LastState = high; c.Last-c.Min < c.Max-c.Last {
			c.LastState = low
		}
		c.States = c.States.add(low, span-inHigh).add(high, inHigh)
	}
	c.Kind = kind
}

// AsBoolean is As(State) for a cell of booleans, which were counted as 0 and 1.
func (c *Cell) AsBoolean() {
	c.As(State)
	name := func(state string) string { return stateOf(payload.Bool(state != "0" && state != "false")) }
	stays := c.States
	c.LastState, c.States = name(c.LastState), nil
	for _, stay := range stays {
		c.States = c.States.add(name(stay.State), stay.Millis)
	}
}

// Convert changes the unit of a cell. It reports false, and changes nothing, if the unit measures another quantity.
func (c *Cell) Convert(unit string) bool {
	by, ok := conversionOf(c.Unit, unit)
	if !ok {
		return false
	}
	if c.Unit = cmp.Or(unit, c.Unit); by != identity {
		c.Integral = c.Integral*by.factor + by.offset*c.span()
		c.Min, c.Max, c.First, c.Last = by.apply(c.Min), by.apply(c.Max), by.apply(c.First), by.apply(c.Last)
		c.Carry, c.Plain = c.Carry*by.factor, false
	}
	return true
}

// Continues reports whether two cells belong to one series: both have text, or numbers in units that can be converted.
func (c *Cell) Continues(other *Cell) bool {
	_, ok := conversionOf(c.Unit, other.Unit)
	return ok && c.Text == other.Text
}

// Merge adds a cell that Continues c. The result has the kind and the unit of the later one. It is exact if one cell
// ends before the other begins. Otherwise the extremes and the count are exact, and each mean weighs by its count.
func (c *Cell) Merge(other Cell) {
	if other.LastTime < c.LastTime {
		other.Start, other.States = c.Start, slices.Clone(other.States)
		*c, other = other, *c
	}
	c.Plain, c.Sum = c.Plain && other.Plain && c.Unit == other.Unit && c.LastTime < other.FirstTime, c.Sum+other.Sum
	c.Convert(other.Unit)
	c.As(other.Kind)
	if c.LastTime < other.FirstTime {
		c.extend(&other)
	} else {
		c.blend(&other)
	}
	c.Count, c.Min, c.Max = c.Count+other.Count, min(c.Min, other.Min), max(c.Max, other.Max)
	c.LastTime, c.Last, c.LastState = other.LastTime, other.Last, other.LastState
	c.Migrated = c.Migrated && other.Migrated
}

// extend holds the last value until a later cell, and adds that cell's integrals.
func (c *Cell) extend(next *Cell) {
	gap := next.FirstTime - c.LastTime
	c.Integral += c.Last*float64(gap) + next.Integral
	switch c.Kind {
	case Counter:
		c.Carry += Carry(c.Last, next.First) + next.Carry
	case Angle:
		sin, cos := math.Sincos(c.Last * radiansPer(c.Unit))
		c.Sin, c.Cos = c.Sin+sin*float64(gap)+next.Sin, c.Cos+cos*float64(gap)+next.Cos
	case State:
		c.States = c.States.add(c.LastState, gap).addAll(next.States, 1)
	}
}

// blend estimates the integrals of two cells that overlap. other does not end before c.
func (c *Cell) blend(other *Cell) {
	out := Cell{FirstTime: min(c.FirstTime, other.FirstTime), LastTime: other.LastTime}
	for _, part := range [...]Cell{*c, *other} {
		if part.LastTime == part.FirstTime { // give a single reading a millisecond
			part.extend(&Cell{FirstTime: part.LastTime + 1, First: part.Last})
			part.LastTime++
		}
		share := float64(part.Count) / float64(c.Count+other.Count) * out.span() / part.span()
		out.Integral += part.Integral * share
		out.Sin, out.Cos = out.Sin+part.Sin*share, out.Cos+part.Cos*share
		out.States = out.States.addAll(part.States, share)
	}
	if other.FirstTime < c.FirstTime {
		c.FirstTime, c.First = other.FirstTime, other.First
	}
	if c.Integral, c.Sin, c.Cos, c.States = out.Integral, out.Sin, out.Cos, out.States; c.Kind == Counter {
		c.Carry = max(c.Carry, other.Carry, Carry(c.First, other.Last))
	}
}

// Fold merges a cell into the one that it continues among the last cells with the same start, or appends it. Migrated
// cells stay apart from the others.
func Fold(cells []Cell, c Cell) []Cell {
	for i := len(cells) - 1; i >= 0 && cells[i].Start == c.Start; i-- {
		if cells[i].Migrated == c.Migrated && cells[i].Continues(&c) {
			cells[i].Merge(c)
			return cells
		}
	}
	c.States = slices.Clone(c.States)
	return append(cells, c)
}

package aggregate

import (
	"math"
	"slices"
)

// Run is consecutive readings of a counter without a jump between them. Cells keep their runs apart, because whether
// a run is a glitch depends on readings in other cells, which may arrive later.
type Run struct {
	From, To    int64 // the times of its first and last reading
	First, Last float64
	Covered     int64 // the measured time from From to To
	Held        int64 // the measured time from To until the next run of its cell
	// These are set if it stands for several runs.
	Carry  float64
	Resets int64
}

const (
	// runsMax limits the size of a cell of a measure that is no real counter.
	// Limit: Jumps of a counter in one day that are kept apart. Beyond it, the glitches of that day are decided alone.
	runsMax = 32
	// runsKept is how many runs stay at each end of a cell that has too many.
	runsKept = 4
	// excursionMax is how long a counter may show wrong values other than 0. A longer excursion is two changes of meter.
	excursionMax = gaugeReach
	// landingJitter is by how much a counter may be lower after an excursion than before it.
	landingJitter = 0.001
)

// jumps reports whether a counter's step is too large to be trusted without its neighbours.
func jumps(from, to float64) bool { return math.Abs(to-from) > jitterMax*math.Abs(from) }

func (r *Run) consumption() float64 { return r.Last - r.First + r.Carry }

func (r *Run) zero() bool { return r.First == 0 && r.Last == 0 && r.Carry == 0 }

// absorb continues a run with a later one.
func (r *Run) absorb(next *Run, carry float64) {
	r.To, r.Last = next.To, next.Last
	r.Covered, r.Held = r.Covered+r.Held+next.Covered, next.Held
	r.Carry += carry + next.Carry
	r.Resets += next.Resets
}

// appendRuns appends the runs of a register's cell. One without jumps is a single run.
func (c *Cell) appendRuns(runs []Run) []Run {
	if c.Runs != nil {
		return append(runs, c.Runs...)
	}
	first, last := c.First, c.Last
	if c.Migrated { // it has only their mean, which a reset distorts, so its lowest value stands for both
		first, last = c.Min, c.Min
	}
	return append(runs, Run{
		From: c.FirstTime, To: c.LastTime, First: first, Last: last, Covered: c.covered(), Carry: c.Carry,
	})
}

// carry is Carry, unless the meter was changed between the readings. It then cancels their difference.
func (s *Series) carry(fromTime, toTime int64, from, to float64) float64 {
	if s.restarted(fromTime, toTime) {
		return from - to
	}
	return Carry(from, to)
}

// joinRuns adds the runs of a later cell. covered is the measured time between the cells.
func (c *Cell) joinRuns(next *Cell, covered int64, s *Series) {
	broken := jumps(c.Last, next.First) || s.restarted(c.LastTime, next.FirstTime)
	if !broken && c.Runs == nil && next.Runs == nil {
		c.Carry += next.Carry
		return
	}
	runs := c.appendRuns(nil) // a copy, because cells share their runs
	n := len(runs)
	runs[n-1].Held = covered
	runs = next.appendRuns(runs)
	if !broken {
		runs[n-1].absorb(&runs[n], 0)
		runs = slices.Delete(runs, n, n+1)
	}
	if len(runs) > runsMax {
		runs = s.shorten(runs)
	}
	c.Runs, c.Carry = runs, 0
}

// shorten drops the glitches among the inner runs, and combines the others.
func (s *Series) shorten(runs []Run) []Run {
	glitch, end := s.glitches(runs), len(runs)-runsKept
	var inner []Run
	for i := runsKept; i < end; i++ {
		switch r := &runs[i]; {
		case glitch[i]:
		case inner == nil:
			inner = []Run{*r}
		default:
			carry := s.carry(inner[0].To, r.From, inner[0].Last, r.First)
			inner[0].absorb(r, carry)
			if carry > 0 {
				inner[0].Resets++
			}
		}
	}
	return slices.Concat(runs[:runsKept], inner, runs[end:])
}

// flatten replaces the runs of a cell by the carry that gives the same consumption.
func (c *Cell) flatten(s *Series) {
	if c.Runs == nil {
		return
	}
	var all *Run
	for i, glitch := range s.glitches(c.Runs) {
		switch r := c.Runs[i]; {
		case glitch:
		case all == nil:
			all = &r
		default:
			all.absorb(&r, s.carry(all.To, r.From, all.Last, r.First))
		}
	}
	c.First, c.Last, c.Carry, c.Runs = all.First, all.Last, all.Carry, nil
}

// glitches reports for each of a cell's runs whether its values are wrong. At least one is not.
func (s *Series) glitches(runs []Run) []bool {
	glitch := make([]bool, len(runs))
	s.markZeros(runs, glitch)
	s.markExcursions(runs, glitch)
	return glitch
}

func (s *Series) markZeros(runs []Run, glitch []bool) {
	for from := 0; from < len(runs); from++ {
		to := from
		for to < len(runs) && runs[to].zero() {
			to++
		}
		if to > from && s.falseZeros(runs, from, to) {
			for i := from; i < to; i++ {
				glitch[i] = true
			}
		}
		from = to
	}
}

// falseZeros decides about the zeros in runs[from:to]. They are real only if the counter then counts up from them.
func (s *Series) falseZeros(runs []Run, from, to int) bool {
	first := from == 0 || s.restarted(runs[from-1].To, runs[from].From)
	switch {
	case to == len(runs):
		return !first
	case first:
		return !startsAtZero(runs[to:])
	}
	before, after := &runs[from-1], &runs[to]
	if before.From == before.To && from > 1 { // it may be a spike, so the value before it counts too
		earlier := from - 2
		for earlier > 0 && runs[earlier].zero() {
			earlier--
		}
		if last := runs[earlier].Last; after.First >= last && !jumps(last, after.First) {
			return true
		}
	}
	return Carry(before.Last, after.First) == 0 || s.restarted(before.To, after.From)
}

// startsAtZero reports whether the value after a counter's first zeros is as small as its following step. Many devices
// send 0 until they have read their meter.
func startsAtZero(runs []Run) bool {
	value := runs[0].First
	for i := range runs {
		if next := runs[i].First; next != value {
			return next > value && jumps(value, next)
		}
		if runs[i].Last != value { // a run has no jump, however far its many steps lead
			return false
		}
	}
	return true
}

// markFirstSpikes finds a spike that is the first value of a meter, and so has no earlier one to return to. The fall
// from it is no reset, because the counter does not count up from zero.
func (s *Series) markFirstSpikes(runs []Run, glitch []bool) {
	first, previous := true, -1
	for i := range runs {
		if glitch[i] {
			continue
		}
		begins := previous < 0 || s.restarted(runs[previous].To, runs[i].From)
		if first && !begins {
			spike := &runs[previous]
			reset := Carry(spike.Last, runs[i].First) == spike.Last
			brief := spike.consumption() == 0 && spike.To-spike.From <= excursionMax
			// A counter that continues above it had a dip instead. A spike comes back with the same value.
			dip := slices.ContainsFunc(runs[i:min(len(runs), i+runsKept)], func(r Run) bool { return r.First > spike.Last })
			glitch[previous] = reset && brief && spike.Last > 0 && !dip && !startsAtZero(runs[i:])
		}
		first, previous = begins, i
	}
}

// markExcursions finds the values between a jump and a second one that nearly undoes it.
func (s *Series) markExcursions(runs []Run, glitch []bool) {
	// before is the last good run before the latest jump, begin the run after that jump, and end the latest run.
	before, begin, end := -1, -1, -1
	for i := range runs {
		if glitch[i] {
			continue
		}
		if end >= 0 && jumps(runs[end].Last, runs[i].First) {
			if before >= 0 && s.returns(&runs[before], &runs[begin], &runs[end], &runs[i]) {
				for j := begin; j <= end; j++ {
					glitch[j] = true
				}
				before = -1
			} else {
				before, begin = end, i
			}
		}
		end = i
	}
}

// returns reports whether a counter has come back at least nine tenths of the way from the runs begin to end.
func (s *Series) returns(before, begin, end, after *Run) bool {
	distance := min(math.Abs(begin.First-before.Last), math.Abs(end.Last-before.Last))
	step := after.First - before.Last
	return before.Last > 0 && end.To-begin.From <= excursionMax && !s.restarted(before.To, after.From) &&
		step >= -landingJitter*before.Last && step <= jitterMax*distance
}

package stream

import (
	"math"
	"time"

	agg "sluice/bridge/internal/aggregate"
)

// A gateway route with a dead band or a window sends fewer records than its devices do. Its readings say how long the
// gateway may hold data back (payload.Reading.Interval), and an aggregate describes the readings that it replaces.

// timeAggregate evaluates an aggregate at the end of its window, and reports whether the message is one. At the start,
// which is the record's time, it would look like a late reading or a slow clock.
func (e *Engine) timeAggregate(m *message) bool {
	if len(m.Readings) != 1 || m.Readings[0].Window == nil {
		return false
	}
	r, t := &m.Readings[0], &e.time
	end := r.Time + r.Window.Millis
	for _, limit := range [...]int64{t.arrival, e.clock} {
		if limit != 0 {
			end = min(end, limit)
		}
	}
	*t = eventTime{device: end, arrival: end, time: end, checked: true}
	m.Time = end
	return true
}

// cellOf returns a sample as a part of the group's history.
func (g *group) cellOf(s *sample) cell {
	if s.kind != agg.Unknown {
		return g.weightedCell(s)
	}
	c := cell{time: s.time, value: s.value, count: max(1, s.gateway)}
	if w := s.window; w != nil && !s.hasCondition() && s.aggregate != aggregateLast {
		c.count = uint32(min(max(1, w.Count), math.MaxInt32))
		switch s.aggregate {
		case aggregateMinimum:
			c.value = w.Min
		case aggregateMaximum:
			c.value = w.Max
		default:
			c.value = s.value * float64(c.count)
		}
	}
	if s.aggregate == aggregateCount {
		c.value = 0
	}
	return c
}

// noteInterval takes the interval of a silence rule's sample. A device may also send on routes with a shorter interval
// or none, so a longer one applies until its own next record is overdue.
func (g *group) noteInterval(s *sample) {
	switch interval := min(s.interval, windowMax.Milliseconds()); {
	case s.time < g.intervalSeen:
		g.interval = max(g.interval, interval)
	case interval >= g.interval || s.time-g.intervalSeen > g.interval+g.rule.Window.Milliseconds():
		if g.interval, g.intervalSeen = interval, s.time; interval == 0 {
			g.intervalSeen = 0
		}
	}
}

// windowSlices is the length of the group's window: that of its rule, and for a silence rule the interval too.
func (g *group) windowSlices() int64 {
	return slicesPerWindow + (g.interval+g.rule.step-1)/g.rule.step
}

// skipHeld returns the next slice whose end must be evaluated while the newest of the first n cells keeps a silence
// rule clear. An interval can be thousands of slices long.
func (g *group) skipHeld(slice int64, n int) int64 {
	step := g.rule.step
	to := min(g.now-1, g.cells[n-1].time/step+g.windowSlices()-1)
	if n < len(g.cells) {
		to = min(to, g.cells[n].time/step-1)
	}
	return max(slice, to)
}

// Timeout returns after how long without a message a silence rule with the given window raised the alert.
func (c *Change) Timeout(window time.Duration) time.Duration {
	return window + time.Duration(c.Interval)*time.Millisecond
}

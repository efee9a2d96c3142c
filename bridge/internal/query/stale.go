package query

import (
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/value"

	"sluice/bridge/internal/aggregate"
)

// Prometheus forgets a value after five minutes, which suits no hourly sensor. So the engine gets a lookback that no
// series needs, and each series gets a staleness marker where it has fallen silent.
const (
	// pacedLookback covers the hold of a meter that is read once a year.
	pacedLookback = 2001 * 24 * time.Hour
	// silentTimes is the longest gap, in periods, after which a series still counts as periodic.
	silentTimes = 5
	// paceGaps is how many of the gaps before a reading show whether the series is periodic.
	paceGaps = 8
)

var stale = math.Float64frombits(value.StaleNaN)

// hold returns how long a value holds at an interval, unless the registry has another. A query shows the current value
// before the next reading can confirm it, so without an interval that is for as long as the next one may take.
func (s *series) hold(every int64) int64 {
	rule := aggregate.Series{Interval: s.device.interval, Learnt: every, HeldBack: s.held}
	return min(rule.Hold(aggregate.Gauge).Reach, pacedLookback.Milliseconds())
}

// hasInterval reports whether all values of the series hold equally long.
func (s *series) hasInterval() bool { return s.device.interval > 0 || s.learnt > 0 && !s.state }

// holdMax is the longest time for which a value of the series holds.
func (s *series) holdMax() int64 { return max(s.holdLive(), s.holdImported()) }

// holdImported returns 0 unless the series has imported readings with an interval.
func (s *series) holdImported() int64 {
	if s.imported.Interval == 0 || s.state {
		return 0
	}
	rule := aggregate.Series{Interval: s.device.interval, Learnt: s.learnt, Imported: s.imported}
	return min(rule.HoldAt(aggregate.Gauge, 0).Reach, pacedLookback.Milliseconds())
}

// holdLive is holdMax for the other readings.
func (s *series) holdLive() int64 {
	if s.hasInterval() {
		return s.hold(s.learnt)
	}
	return max(s.hold(0), s.hold(s.every))
}

// holdOf returns how long the last of some points holds. Until the history has learnt an interval, they may show one.
func (s *series) holdOf(points []point) int64 {
	if hold := s.holdImported(); hold > 0 && points[len(points)-1].time <= s.imported.Until {
		return hold
	}
	if s.hasInterval() || s.state {
		return s.holdLive()
	}
	if every := periodOf(points); every > 0 {
		return min(s.hold(max(every, s.every)), s.holdLive())
	}
	return s.holdLive()
}

// periodOf returns the time between the last points if it is regular, apart from jitter and a few lost readings, or 0.
func periodOf(points []point) int64 {
	points = points[max(0, len(points)-paceGaps-1):]
	gaps := make([]int64, 0, paceGaps)
	for i := 1; i < len(points); i++ {
		gaps = append(gaps, points[i].time-points[i-1].time)
	}
	if len(gaps) < 3 {
		return 0
	}
	slices.Sort(gaps)
	median, usual := gaps[len(gaps)/2], 0
	for _, gap := range gaps {
		if max(gap-median, median-gap) <= max(median/10, 500) {
			usual++
		}
	}
	if usual*4 < len(gaps)*3 || gaps[len(gaps)-1] > silentTimes*median {
		return 0
	}
	return median
}

// withMarkers returns the points with a staleness marker in each silence, also after the last one.
func (s *series) withMarkers(points []point) []point {
	if len(points) == 0 {
		return nil
	}
	var out []point // nil while no point has to move
	copied := 0
	for i := 1; i < len(points); i++ {
		previous, gap := points[i-1].time, points[i].time-points[i-1].time
		if gap <= aggregate.HoldMin {
			continue
		}
		hold := s.holdOf(points[:i])
		if gap > hold {
			out = append(append(out, points[copied:i]...), point{previous + hold, stale})
			copied = i
		}
	}
	end := point{points[len(points)-1].time + s.holdOf(points), stale}
	if out != nil {
		points = append(out, points[copied:]...)
	}
	return append(points, end)
}

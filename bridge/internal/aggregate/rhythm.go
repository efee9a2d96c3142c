package aggregate

import (
	"math"
	"slices"
)

// Rhythm learns the interval of a series from the times of its readings, so that a backlog or an import teaches the
// same as live data. The interval only rises: one that is too long hides short gaps, but one that is too short invents
// them. The fields are stored.
type Rhythm struct {
	Last   uint32 // the time of the previous reading, in seconds
	Gap    uint16 // the upper half of a float32: the seconds between the readings of the streak
	Streak uint8  // the number of those gaps that reached into another minute
	Step   uint8  // the index of the learnt interval in intervals
}

// intervals are those that a Rhythm learns, in seconds. A few steps let bridges agree. All below a minute hold alike.
var intervals = [...]int64{
	0, 60, 2 * 60, 3 * 60, 5 * 60, 10 * 60, 15 * 60, 20 * 60, 30 * 60, 3600, 2 * 3600, 3 * 3600, 4 * 3600, 6 * 3600,
	8 * 3600, 12 * 3600, 86400, 2 * 86400, 4 * 86400, 7 * 86400, 14 * 86400, 31 * 86400, 62 * 86400, 92 * 86400,
	183 * 86400, 366 * 86400,
}

const (
	// A streak must have streakGaps and last streakSeconds, so that the bursts of a device that reports on change teach
	// nothing. Gaps of more than a day are not bursts, so fewer suffice.
	streakGaps     = 8
	streakSeconds  = 2 * 3600
	streakLongGaps = 3
	// missPenalty lets a streak survive the loss of one reading in five.
	missPenalty = 2
	// jitter is by how much regular gaps may differ. Months differ by 11%.
	jitter = 0.12
)

// Interval returns the learnt interval in milliseconds, or 0.
func (r Rhythm) Interval() int64 { return intervals[min(int(r.Step), len(intervals)-1)] * 1000 }

// Add takes the time of a reading. Readings may come in the order of time, or in the reverse.
func (r *Rhythm) Add(ms int64) {
	now, last := uint32(ms/1000), r.Last
	if now == last {
		return
	}
	r.Last = now
	// The sign keeps a backlog that alternates with live readings from looking regular.
	gap, usual := float64(now)-float64(last), float64(math.Float32frombits(uint32(r.Gap)<<16))
	switch {
	case math.Abs(gap-usual) <= max(1, jitter*math.Abs(usual)):
		if now/60 != last/60 && r.Streak < math.MaxUint8 {
			r.Streak++
			r.learn(math.Abs(usual))
		}
	case r.Streak > missPenalty && math.Abs(gap) <= max(HoldMin/1000, holdIntervals*math.Abs(usual)):
		r.Streak -= missPenalty
	default:
		r.Gap, r.Streak = uint16(math.Float32bits(float32(gap))>>16), 1
	}
}

func (r *Rhythm) learn(gap float64) {
	regular := r.Streak >= streakGaps && float64(r.Streak)*max(gap, 60) >= streakSeconds ||
		r.Streak >= streakLongGaps && gap > gaugeReach/1000
	if regular && gap > (1+jitter)*float64(r.Interval()/1000) {
		step, _ := slices.BinarySearch(intervals[:], int64(math.Ceil(gap/(1+jitter))))
		r.Step = uint8(min(step, len(intervals)-1))
	}
}

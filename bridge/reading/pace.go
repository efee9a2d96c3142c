package reading

import "time"

const (
	// silentTimes is how many readings of a device have to be missing before it counts as silent.
	silentTimes = 5
	// silentMin spares devices that lose their link for a moment.
	silentMin = 2 * time.Minute
	// silentUnknown holds for a device that has spoken only once.
	silentUnknown = 24 * time.Hour
	// paceWeight is how much of a change of pace one reading brings: an eighth.
	paceWeight = 8
)

// Pace is when a device spoke last, and how often it speaks. Times are in milliseconds.
type Pace struct {
	Last  int64 `cbor:"1,keyasint"`
	Every int64 `cbor:"2,keyasint"` // 0: not known yet
	// Held is how long the gateway may hold readings back: see payload.Reading.Interval.
	Held int64 `cbor:"3,keyasint,omitempty"`

	// Gap is the last gap that counted as silence by Every, and Woke its end. If such gaps recur with only short bursts
	// of readings between them, the device sleeps, and Sleep is their length.
	Gap   int64 `cbor:"4,keyasint,omitempty"`
	Woke  int64 `cbor:"5,keyasint,omitempty"`
	Sleep int64 `cbor:"6,keyasint,omitempty"`
}

// Heard takes the time of a reading. One long gap hardly changes the pace.
func (p *Pace) Heard(timeMs int64) {
	gap := timeMs - p.Last
	switch {
	case gap <= 0:
		return
	case p.Last > 0 && p.Every == 0:
		p.Every = gap
	case p.Last > 0:
		p.learnSleep(timeMs, gap)
		p.Every += (min(gap, 2*p.Every) - p.Every) / paceWeight
	}
	p.Last = timeMs
}

func (p *Pace) learnSleep(timeMs, gap int64) {
	awake := p.Last - p.Woke
	if awake > p.Sleep {
		p.Sleep = 0 // it now reports without pauses
	}
	if gap > max(silentMin.Milliseconds(), silentTimes*p.Every) {
		if shorter := min(gap, p.Gap); max(gap, p.Gap) <= 2*shorter && awake < shorter {
			p.Sleep = max(gap, p.Gap)
		}
		p.Gap, p.Woke = gap, timeMs
	}
}

// Silent tells whether a device should have spoken again by now.
func (p *Pace) Silent(nowMs int64) bool { return nowMs > p.Deadline() }

// Deadline returns the time after which the device is silent.
func (p *Pace) Deadline() int64 {
	limit := silentUnknown.Milliseconds()
	if p.Every > 0 {
		limit = max(silentMin.Milliseconds(), silentTimes*max(p.Every, p.Sleep))
	}
	return p.Last + limit + p.Held
}

package history

import (
	"cmp"
	"time"

	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/timestamp"
)

// lateHold is the least time for which a current value is protected from readings with an earlier time.
const lateHold = time.Minute

// Latest is the current value of a series. The history stores it, so that the dashboard has it after a restart. Times
// are in milliseconds since 1970.
type Latest struct {
	Value    payload.Value
	Unit     string
	Time     int64        // of the value, by the device's clock if the payload has a time
	Received int64        // when the value arrived
	Pace     reading.Pace // of arrivals, which a device's clock does not affect
	// Separate is set if the measure has a topic of its own, as under a city key, and so can fall silent alone.
	Separate bool
}

// Arrival describes the message that a reading came in.
type Arrival struct {
	Time   int64 // at the gateway, in milliseconds
	Sender string
	City   bool // its topic is a city key
}

// ArrivalOf describes a decoded message.
func ArrivalOf(m *payload.Message, r *decode.Result, now time.Time) Arrival {
	_, city := decode.ParseCity(r.Source)
	a := Arrival{now.UnixMilli(), r.Sender(), city}
	if at := m.Arrival(); at.Unix() >= timestamp.NumberMin && at.Before(now) { // a gateway's clock can be wrong too
		a.Time = at.UnixMilli()
	}
	return a
}

// Update takes a reading and reports whether it became the current value.
func (l *Latest) Update(r *payload.Reading, a Arrival) bool {
	replaced := l.Value.Kind() == payload.None || !r.Historical && l.precedes(r.Time, a.Time)
	if replaced {
		l.Value, l.Unit, l.Time, l.Received = r.Value, cmp.Or(r.Unit, l.Unit), r.Time, a.Time
	}
	l.Separate = a.City && r.Primary
	if l.Pace.Heard(a.Time); l.Pace.Last == a.Time {
		l.Pace.Held = r.Interval
	}
	return replaced
}

// precedes reports whether the current value is older than a reading. A time after the arrival counts as the arrival.
// An earlier time is either a late reading or a clock that was set back, so it wins once the next value is overdue.
func (l *Latest) precedes(timeMs, received int64) bool {
	if received == l.Received {
		return timeMs >= l.Time
	}
	overdue := received-l.Received > max(lateHold.Milliseconds(), l.Pace.Every)
	return overdue || min(timeMs, received) >= min(l.Time, l.Received)
}

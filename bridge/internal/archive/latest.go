package archive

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

// Latest is the current value of a series. history.Latest describes the fields.
type Latest struct {
	Value    payload.Value
	Unit     string
	Time     int64
	Received int64
	Pace     reading.Pace
	Separate bool
}

// Arrival describes the message that a reading came in. history.Arrival describes the fields.
type Arrival struct {
	Time   int64
	Sender string
	City   bool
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

package history

import (
	"cmp"
	"time"

	"sluice/bridge/reading"
	"sluice/core/payload"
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
}

// Received returns when a message arrived at its gateway, or now if that time cannot be right.
func Received(m *payload.Message, now time.Time) int64 {
	if at := m.Arrival(); at.Unix() >= timestamp.NumberMin && at.Before(now) {
		return at.UnixMilli()
	}
	return now.UnixMilli()
}

// Update takes a reading and reports whether it became the current value.
func (l *Latest) Update(r *payload.Reading, received int64) bool {
	replaced := l.Value.Kind() == payload.None || !r.Historical && l.precedes(r.Time, received)
	if replaced {
		l.Value, l.Unit, l.Time, l.Received = r.Value, cmp.Or(r.Unit, l.Unit), r.Time, received
	}
	l.Pace.Heard(received)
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

package opcua

import (
	"cmp"
	"time"

	"github.com/gopcua/opcua/ua"
)

// clockStep is the change of the clocks' difference that is taken over. Smaller ones are network delays, and would
// reorder readings.
const clockStep = 2 * time.Second

// serverClock is how a server's clock differs from the gateway's. It outlives connections.
type serverClock struct {
	offset   time.Duration // by which it is ahead
	observed time.Time     // when it was last compared

	// One of the clocks was set between these two times. The offset was then previous.
	stepAfter, stepBefore time.Time
	previous              time.Duration
}

func (k *serverClock) observe(server, now time.Time) {
	offset := server.Sub(now)
	if change := (offset - k.offset).Abs(); change > clockTolerance && !k.observed.IsZero() {
		k.stepAfter, k.stepBefore, k.previous, k.offset = k.observed, now, k.offset, offset
	} else if change > clockStep {
		k.offset = offset
	}
	k.observed = now
}

// correct converts a time of the server to the gateway's clock. The server may have taken it before the last step.
func (k *serverClock) correct(t time.Time) time.Time {
	after, before := t.Add(-k.offset), t.Add(-k.previous)
	fitsAfter := after.After(k.stepAfter.Add(-clockStep)) && after.Before(k.observed.Add(clockStep))
	if !fitsAfter && before.Before(k.stepBefore.Add(clockStep)) {
		return before
	}
	return after
}

// observe takes the server's time from a response that has just arrived.
func (c *collector) observe(now time.Time) {
	c.now = now
	if now.Unix() <= 0 {
		c.now = time.Now()
	}
	c.update(func(*Status) { c.clock.observe(c.now, time.Now()) })
}

// stamp converts a time of the server to that of a reading.
func (c *collector) stamp(t time.Time) time.Time {
	t = cmp.Or(t, c.now)
	if c.config.CorrectClock {
		return c.clock.correct(t)
	}
	return t
}

// timeOf returns the time of a new sample by the server's clock. repeated is whether its source timestamp is that of
// the sample before. It then needs a time of its own, or it would replace that one.
func (c *collector) timeOf(p *point, t *track, v *ua.DataValue, repeated bool) time.Time {
	source := sourceTime(v)
	if !repeated && c.config.Timestamp != timestampServer {
		t.at = cmp.Or(source, c.now)
		return t.at
	}
	at := c.now
	if isKnown(v.ServerTimestamp) && !(repeated && v.ServerTimestamp.Equal(source)) {
		at = v.ServerTimestamp
	}
	behind := t.at.Sub(at)
	if behind > -time.Millisecond && behind < clockStep { // as for several values in one message
		at = t.at.Add(time.Millisecond)
	}
	t.at = at
	changed := v.Status>>16 == 0 && !t.flagged // a new status alone keeps its value's timestamp
	stale := isKnown(source) && at.Sub(source) > clockTolerance
	if repeated && changed && stale && c.config.Timestamp != timestampServer {
		c.update(func(s *Status) { s.FrozenPoint, c.frozen = p.name, time.Now() })
	}
	return at
}

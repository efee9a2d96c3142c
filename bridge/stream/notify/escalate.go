package notify

import (
	"math"
	"slices"
	"time"

	"sluice/bridge/stream"
)

// An escalation is a firing change that the session of the escalation's target holds until it is due. Its record stays
// open meanwhile, so the group's offset makes it survive a restart, and only one bridge sends it.

// escalatesAfter returns how long an alert must be unacknowledged before the target gets it. 0 means at once, or never.
func (t *Target) escalatesAfter(c *stream.Change) time.Duration {
	if c.Route == nil || !slices.Contains(c.Route.EscalateTo, t.Name) || t.subscribes(c) {
		return 0
	}
	return time.Duration(c.Route.AfterMs) * time.Millisecond
}

// answered reports whether the alert of a change was acknowledged or resolved before it escalated to the target. A
// resolution is written again at the end of a silence.
func (s *session) answered(c *stream.Change) bool {
	after := s.target.escalatesAfter(c)
	spared := c.State == stream.Resolved && s.spared.ids[c.Alert]
	return after > 0 && (spared || s.book.AcknowledgedWithin(c.Alert, after))
}

// endsUnescalated reports whether c resolves an alert whose escalation is held. Neither change is then sent.
func (s *session) endsUnescalated(c *stream.Change) bool {
	e, held := s.held[c.Alert]
	if !held || e.escalates.IsZero() || c.State != stream.Resolved {
		return false
	}
	s.drop(e)
	return true
}

// awaitsEscalation reports whether a held entry must not be sent now. It drops the entry if its alert is acknowledged.
func (s *session) awaitsEscalation(e entry, now time.Time) bool {
	switch {
	case e.escalates.IsZero():
		return false
	case s.book.AcknowledgedWithin(e.Alert, math.MaxInt64):
		s.drop(e)
		return true
	}
	behind := s.book.Read() < s.progress.next // it may lack an acknowledgement
	return behind || now.Before(e.escalates) || !s.book.NeedsAttention(e.Alert)
}

func (s *session) drop(held entry) {
	delete(s.held, held.Alert)
	s.spared.add(held.Alert)
	s.progress.finish(held.record.Offset)
}

package mqtt

import (
	"testing"
	"time"
)

func TestNextCheckIsAtTheEarliestDeadline(t *testing.T) {
	const ms = time.Millisecond
	now := time.Now()
	for _, c := range []struct {
		name    string
		waiting []*session
		want    time.Duration
	}{
		{"no offline session", nil, time.Second},
		{"a distant expiry", []*session{{until: now.Add(time.Hour)}}, time.Second},
		{"a near expiry", []*session{{until: now.Add(700 * ms)}, {until: now.Add(300 * ms)}}, 300 * ms},
		{"a near will", []*session{{until: now.Add(time.Hour), willAt: now.Add(400 * ms)}}, 400 * ms},
	} {
		s := &Server{}
		for _, sess := range c.waiting {
			s.mu.waiting.schedule(sess)
		}
		if got := s.due(now); got != c.want {
			t.Errorf("%s: the next check is in %v, want %v", c.name, got, c.want)
		}
	}
}

// Only the earliest deadline may be looked at: the other sessions have no server, so ending one would panic.
func TestCheckDoesNotVisitLaterSessions(t *testing.T) {
	s, now := &Server{}, time.Now()
	for i := range 1000 {
		sess := &session{until: now.Add(time.Hour + time.Duration(i*7%1000)*time.Second)}
		s.mu.waiting.schedule(sess)
		if i%3 == 0 {
			s.mu.waiting.remove(sess)
		}
	}
	for _, sess := range s.mu.waiting[1:] {
		sess.until = now
	}
	s.due(now)
	if len(s.mu.waiting) != 666 {
		t.Fatalf("%d sessions wait, want 666", len(s.mu.waiting))
	}
	for last := now; len(s.mu.waiting) > 0; {
		first := s.mu.waiting[0]
		if first.checkAt.Before(last) {
			t.Fatalf("the deadline %v follows %v", first.checkAt, last)
		}
		last = first.checkAt
		s.mu.waiting.remove(first)
	}
}

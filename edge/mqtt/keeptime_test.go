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
		s.mu.waiting = map[*session]struct{}{}
		for _, sess := range c.waiting {
			s.mu.waiting[sess] = struct{}{}
		}
		if got := s.due(now); got != c.want {
			t.Errorf("%s: the next check is in %v, want %v", c.name, got, c.want)
		}
	}
}

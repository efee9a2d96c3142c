package sim

import (
	"slices"
	"time"
)

// ambush waits for a machine to take a rare path, so that a fault can interrupt what follows.
type ambush struct {
	matches func(path string, m *machine) bool
	victim  *machine
	sprung  chan struct{}
}

// spring wakes the ambushes that wait for this path.
func (w *world) spring(path string, m *machine) {
	for _, a := range w.ambushes {
		if a.victim == nil && a.matches(path, m) {
			a.victim = m
			close(a.sprung)
		}
	}
}

// awaitPath returns the next machine that takes a matching path, at that instant or shortly afterwards. It returns nil
// if none does within limit.
func (in *injector) awaitPath(limit time.Duration, matches func(path string, m *machine) bool) *machine {
	a := &ambush{matches: matches, sprung: make(chan struct{})}
	in.ambushes = append(in.ambushes, a)
	sprung := in.until(a.sprung, limit)
	in.ambushes = slices.DeleteFunc(in.ambushes, func(other *ambush) bool { return other == a })
	if sprung && in.chance(0.5) {
		time.Sleep(in.scaled(100*time.Microsecond, 100*time.Millisecond))
	}
	return a.victim
}

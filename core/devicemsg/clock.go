package devicemsg

import (
	"sync"
	"time"

	"sluice/core/wait"
)

const (
	// driftDivisor allows for a crystal that runs slow by 100 parts per million, or 9 s in a day without the core.
	driftDivisor = 10_000
	// stepMax is the largest difference between the wall clock and the monotonic clock that counts as noise.
	stepMax = time.Second
)

// Clock is a gateway's estimate of the core's time, by which commands expire. The estimate is an upper bound, so an
// error makes a command expire early and never late. The zero value is an unverified clock.
type Clock struct {
	// Wall replaces the wall clock in tests, which cannot set the machine's. It may be nil.
	Wall func() time.Time

	changed wait.Notifier

	mu       sync.Mutex
	core     time.Time // the core's time was no later than this at local
	local    time.Time
	wall     time.Time // the wall clock at local
	verified bool
}

// Observe records that the core's clock showed core, truncated to milliseconds, at some time between sent and now.
func (c *Clock) Observe(core, sent time.Time) {
	now := time.Now()
	latest := core.Add(now.Sub(sent) + time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	// After a slow round trip, the previous estimate can be the tighter bound.
	if previous := c.estimate(now); c.verified && previous.After(core) && previous.Before(latest) {
		latest = previous
	}
	if !c.verified {
		defer c.changed.Notify()
	}
	c.core, c.local, c.wall, c.verified = latest.UTC(), now, c.wallAt(now), true
}

func (c *Clock) wallAt(now time.Time) time.Time {
	if c.Wall != nil {
		now = c.Wall()
	}
	return now.Round(0)
}

func (c *Clock) estimate(now time.Time) time.Time {
	elapsed := now.Sub(c.local)
	return c.core.Add(elapsed + elapsed/driftDivisor)
}

// Now returns the core's time, and whether it is verified. If it is not, the time is a guess.
func (c *Clock) Now() (now time.Time, verified bool) {
	now = time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.local.IsZero() {
		return now.UTC(), false
	}
	// The monotonic clock stops while the machine is suspended, which looks like a step of the wall clock.
	if step := c.wallAt(now).Sub(c.wall) - now.Sub(c.local); c.verified && step.Abs() > stepMax {
		c.verified = false
		c.changed.Notify()
	}
	return c.estimate(now), c.verified
}

// Changed returns a channel that is closed when the clock becomes verified or unverified.
func (c *Clock) Changed() <-chan struct{} { return c.changed.Wait() }

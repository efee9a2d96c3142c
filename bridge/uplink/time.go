package uplink

import (
	"context"
	"time"
)

const (
	// timeWait is the length of one wait for the cluster's time.
	timeWait = 5 * time.Second
	// timeWaitsMax limits the waits that begin with the cluster reachable, so that a time source that never responds
	// delays forwarding by a minute. That is enough for a TLS handshake and a report on the slowest link.
	timeWaitsMax = 12
)

// timing holds back the first round until the cluster's time is known. A plan fixes the times of its records, so a
// backlog that is planned earlier keeps those of a wrong clock.
type timing struct {
	settled   bool
	busy      bool
	waits     int
	tries     int // since the cluster was last reachable
	notBefore time.Time
}

// timed is the outcome of one wait.
type timed struct {
	settled bool
	pinged  bool
	err     error // of the ping
}

// awaitTime starts the next wait once the cluster has responded, and returns how long until it is to be called again.
func (u *Uplink) awaitTime(now time.Time) time.Duration {
	t := &u.timing
	if t.settled || t.busy || u.main.producerID < 0 {
		return idleWait
	}
	if d := t.notBefore.Sub(now); d > 0 {
		return d
	}
	t.busy = true
	c, waits := u.cluster, t.waits
	c.start(metadataTimeout+timeWait, func(ctx context.Context) event {
		if waits > 0 { // an outage must not use up the waits
			if err := c.client.Ping(ctx); err != nil {
				return timed{pinged: true, err: err}
			}
		}
		ctx, cancel := context.WithTimeout(ctx, timeWait)
		defer cancel()
		return timed{settled: u.o.AwaitTime(ctx) == nil, pinged: waits > 0}
	})
	return idleWait
}

func (e timed) apply(u *Uplink) error {
	t := &u.timing
	if t.busy = false; e.err != nil {
		t.notBefore = time.Now().Add(backoff(t.tries))
		t.tries++
		u.unreachable(e.err)
		return nil
	}
	if e.pinged {
		u.reachable()
	}
	t.waits, t.tries = t.waits+1, 0
	if t.settled = e.settled || t.waits >= timeWaitsMax; t.settled && !e.settled {
		u.o.Logger.Warn("the cluster has not reported its time; forwarding with the times of the gateway's clock",
			"waited", timeWaitsMax*timeWait)
	}
	return nil
}

package uplink

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// dispatch starts what can be started and returns how long until something more can, if nothing happens before.
func (u *Uplink) dispatch() (time.Duration, error) {
	now := time.Now()
	wait := min(idleWait, u.dispatchMetadata(now))
	for _, l := range u.lanes {
		if l.more {
			wait = 0
		}
		if !l.lingering.IsZero() && !l.blocked && !u.offline && l.producerID >= 0 && l.openRounds() < l.roundsMax() {
			wait = min(wait, max(time.Millisecond, l.due().Sub(now)))
		}
		if !l.unsynced.IsZero() && now.Sub(l.unsynced) >= idleWait/2 || !l.passed.IsZero() && now.Sub(l.passed) >= l.passedWait() { // no round has carried it to disk for a while
			if err := l.commit(); err != nil {
				return 0, err
			}
		}
	}
	if !open(u.o.Windows, now) {
		return wait, nil
	}
	for _, l := range u.lanes {
		wait = min(wait, l.identify(now))
	}
	wait = min(wait, u.awaitTime(now))
	if w := u.limit.wait(now); w > 0 {
		return min(wait, w), nil
	}
	for _, l := range u.lanes {
		w, err := u.dispatchLane(l, now)
		if err != nil {
			return 0, err
		}
		wait = min(wait, w)
	}
	return wait, nil
}

const (
	// slowRequest: a link that carries less in the time for a request has one under way at a time, whoever leads the partitions.
	slowRequest = 64 << 10
	// oversize is how much larger than what the link carries now a batch may be that was planned when it was faster. What was never sent is halved.
	oversize = 4
)

// halve cuts p's first batch in two when the link has become slow since it was planned. One that was sent stays as it is.
func (l *lane) halve(p *partition) (bool, error) {
	b := p.queue[0]
	if p.ask || b.again || b.plan.Count < 2 || len(b.wire) <= oversize*l.u.cluster.link.now().requestBytes() || !l.mayRenumber(p) {
		return false, nil
	}
	first, second := halves(b.plan)
	return true, l.replace(p, first, second)
}

// requests are the Produce requests that are being put together, by leader.
type requests struct {
	parts map[int32][]*partition
	sizes map[int32]int
}

func (u *Uplink) dispatchLane(l *lane, now time.Time) (time.Duration, error) {
	wait := idleWait
	r := requests{map[int32][]*partition{}, map[int32]int{}}
	if err := l.setTopicAside(now); err != nil {
		return 0, err
	}
	for _, p := range l.parts {
		if len(p.queue) == 0 || p.inFlight || p.renumber {
			continue
		}
		if l.waitsFor(p, now) {
			if err := l.setAside(p, p.failing.why); err != nil {
				return 0, err
			}
			wait = time.Millisecond
			continue
		}
		if d := p.notBefore.Sub(now); d > 0 {
			wait = min(wait, d)
			continue
		}
		if u.lost(p, now) {
			if err := u.bury(p); err != nil {
				return 0, err
			}
			wait = time.Millisecond
			continue
		}
		if err := l.bound(p); err != nil {
			return 0, err
		}
		if split, err := l.halve(p); err != nil || split {
			if err != nil {
				return 0, err
			}
			wait = time.Millisecond
			continue
		}
		u.collect(p, r)
	}
	for leader, parts := range r.parts {
		u.busy[leader] = true
		u.limit.take(r.sizes[leader])
		u.m.requests.Inc()
		u.cluster.produce(leader, parts)
	}
	return wait, nil
}

// collect adds p's first batch to its leader's request, or asks first how far the log is.
func (u *Uplink) collect(p *partition, r requests) {
	if p.leader < 0 {
		u.cluster.stale = true
		p.fails("the partition has no leader")
		return
	}
	if p.ask || p.queue[0].doubt {
		p.inFlight = true
		u.ask(p)
		return
	}
	size, most := len(p.queue[0].wire), u.cluster.link.now().requestBytes()
	if u.busy[p.leader] || (r.sizes[p.leader] > 0 && r.sizes[p.leader]+size > most) {
		return
	}
	if most < slowRequest && (len(u.busy) > 0 || len(r.parts) > 0 && r.parts[p.leader] == nil) {
		return // one at a time, so that what is more urgent waits for one at most
	}
	p.inFlight = true
	r.sizes[p.leader] += size
	r.parts[p.leader] = append(r.parts[p.leader], p)
}

func (u *Uplink) dispatchMetadata(now time.Time) time.Duration {
	if u.metaBusy || len(u.cluster.topics) == 0 {
		return idleWait
	}
	due := u.metaAt.Add(metadataEvery)
	switch {
	case u.cluster.stale:
		due = u.metaAt
	case u.cluster.lacking:
		due = u.metaAt.Add(asideRetryMax)
	case !u.cluster.used:
		return idleWait
	}
	if d := due.Sub(now); d > 0 {
		return d
	}
	u.metaBusy = true
	u.cluster.refresh()
	return idleWait
}

// fails notes that p takes nothing, and the reason.
func (p *partition) fails(why string) {
	if p.failing.since.IsZero() {
		p.failing.since = time.Now()
	}
	p.failing.why = why
}

// retry puts p back for a while. Its batches stay where they are, under their sequences.
func (u *Uplink) retry(p *partition, err error) {
	wait := backoff(p.tries)
	if p.lane.aside != nil { // each try carries a batch over a link that others need
		wait = asideBackoff(p.tries)
		u.cluster.lacking = true
	}
	if p.lane.aside == nil || leaderMayHaveChanged(err) {
		u.cluster.stale = true
	}
	p.notBefore = time.Now().Add(wait)
	p.tries++
	u.m.retries.Inc()
	if !u.offline {
		p.fails(err.Error())
	}
	u.setError(fmt.Sprintf("%s: %v", p.target, err))
	if ke := (*kerr.Error)(nil); p.tries > 3 || errors.As(err, &ke) && !ke.Retriable {
		u.warn("produce "+err.Error(), "uplink cannot deliver; retrying", "topic", p.Topic, "partition", p.Partition,
			"tries", p.tries, "err", err)
	}
}

// leaderMayHaveChanged reports whether a request failed without a response, or with an error that Kafka retries.
func leaderMayHaveChanged(err error) bool {
	var code *kerr.Error
	return !errors.As(err, &code) || code.Retriable
}

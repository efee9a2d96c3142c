package shard

import (
	"sync/atomic"
	"time"

	"sluice/core/wait"
)

// A pulse tells for how long this process has run without a gap. Where a machine stands still, or has far more to do than it can, a replica hears nothing of its leader
// and a leader nothing of its replicas, and neither says anything about the other: what was sent meanwhile is still to be read.
type pulse struct {
	every time.Duration
	began time.Time
	last  atomic.Int64 // the last beat, since began
	woke  atomic.Int64 // the end of the last gap, since began
}

// gapFor says how late a beat comes after a gap, in beats. Such a delay eats up most of a leader's lease.
const gapFor = 2

func newPulse(every time.Duration) *pulse {
	p := &pulse{every: every, began: time.Now()}
	p.woke.Store(int64(-time.Hour)) // a process that has just begun has missed nothing
	return p
}

// beat keeps the node's pulse until the node ends, when an idle process is awake anyway, and notes how late the beats come.
func (n *Node) beat() {
	for n.ctx.Err() == nil {
		n.pulse.beat(time.Since(n.pulse.began))
		delay := UntilEven(n.pulse.every)
		due := time.Now().Add(delay)
		wait.Sleep(n.ctx, delay)
		n.strain.fade()
		n.syncs.fade()
		n.strain.felt(answerHops * time.Since(due))
		n.checkDisk()
	}
}

func (p *pulse) beat(now time.Duration) {
	if p.gap(now) {
		p.woke.Store(int64(now))
	}
	p.last.Store(int64(now))
}

func (p *pulse) gap(now time.Duration) bool {
	return now-time.Duration(p.last.Load()) > gapFor*p.every
}

// awake returns for how long the process has run since the last gap: 0 where the gap has just ended and no beat has come yet.
func (p *pulse) awake() time.Duration {
	now := time.Since(p.began)
	if p.gap(now) {
		return 0
	}
	return now - time.Duration(p.woke.Load())
}

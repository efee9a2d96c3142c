package shard

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A commit costs every replica a sync and several wake-ups, however small its entries are. So the entries of
// producers that rarely write share one commit per interval. See "Occasional producers" in DESIGN.md.

const (
	// gatherInterval separates two shared commits. Under a thousand gateways, half of it costs 40% more CPU time.
	// Limit: Maximum time that a small write of an occasional producer waits to share a commit with others.
	gatherInterval = 20 * time.Millisecond
	// gatherCredit is how many unused intervals a shard saves. Each lets one entry pass without waiting.
	gatherCredit = 10
	// gatherBytesMax is the largest entry that waits. A larger one would keep others out of the window meanwhile.
	gatherBytesMax = 16 << 10
)

// gathering holds the proposals that have been admitted and wait for the next interval.
type gathering struct {
	mu      sync.Mutex // held until the library has all of waiting, so that no later entry overtakes them
	waiting []gathered
	next    int64 // the first interval that has had no commit
}

type gathered struct {
	p    *proposal
	at   time.Time
	call func(*raft.Raft) raft.Future
}

// ProposeOccasional is ProposeFor a producer that rarely writes. If other such producers keep the shard busy, the
// entry waits up to 20 ms to share their commit. The call does not wait for that, and the entry still precedes all
// that are proposed after the call.
func (g *Group) ProposeOccasional(ctx context.Context, flow Flow, entry []byte) Future {
	if len(entry) > gatherBytesMax {
		return g.ProposeFor(ctx, flow, entry)
	}
	return g.propose(ctx, flow, entry, g.gather)
}

// gather is submit for an entry that may wait. It waits only if the shard has used up its intervals.
func (g *Group) gather(ctx context.Context, held room, call func(*raft.Raft) raft.Future) *proposal {
	g.awaitTransfer(ctx)
	term, p := g.term(), g.queue.newProposal(held)
	inThisTerm := func(r *raft.Raft) raft.Future {
		if r.CurrentTerm() != term { // another leader may have appended what the caller proposed later
			return finished{raft.ErrNotLeader}
		}
		return call(r)
	}
	w := &g.queue.gathering
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, gathered{p, time.Now(), inThisTerm})
	current, left := g.node.currentInterval()
	switch {
	case current >= w.next:
		g.queue.releaseLocked()
	case len(w.waiting) == 1:
		time.AfterFunc(left, g.queue.release)
	}
	return p
}

// currentInterval returns its number and the time until its end. All shards of a node have the same intervals, so
// that they wake the process together.
func (n *Node) currentInterval() (number int64, left time.Duration) {
	age := time.Since(n.started)
	return int64(age / gatherInterval), gatherInterval - age%gatherInterval
}

// release passes the waiting entries to the library, which takes them for one write if they come without a pause.
func (q *proposals) release() {
	q.gathering.mu.Lock()
	defer q.gathering.mu.Unlock()
	q.releaseLocked()
}

func (q *proposals) releaseLocked() {
	w := &q.gathering
	if len(w.waiting) == 0 {
		return
	}
	for _, e := range w.waiting {
		q.follow(e.p, q.g.cur.Load().call(e.call))
	}
	for _, e := range w.waiting {
		q.g.metrics.waitSeconds.UpdateDuration(e.at)
	}
	clear(w.waiting)
	w.waiting = w.waiting[:0]
	current, _ := q.g.node.currentInterval()
	w.next = min(max(w.next, current-gatherCredit), current) + 1
}

package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
	"sluice/core/wait"
)

// Leadership is transferred without the library's LeadershipTransfer (guard 22 in DESIGN.md). That one rejects entries
// while it runs, spins while the successor catches up, and can block forever, after which the replica rejects entries
// in every later term (hashicorp/raft#696). A transfer needs nothing from the library: hold new proposals back, wait
// until the successor has the whole log, send it TimeoutNow, and wait to be deposed.

const (
	// transferFlush is the time allowed for the leader's own write, on top of an election timeout for the successor.
	transferFlush = 100 * time.Millisecond
	// transferPoll is the interval between checks during a transfer. Writers wait meanwhile, so it is short.
	transferPoll = 2 * time.Millisecond
)

var (
	errTransferToSelf  = errors.New("this node is already the leader")
	errSuccessorBehind = errors.New("the target of the leadership transfer did not catch up in time")
	errNotDeposed      = errors.New("the target of the leadership transfer did not start an election in time")
)

// transfer is one attempt to hand over leadership. Proposals wait for its outcome: rejected clients would learn that
// this node still leads, and use up their retries.
type transfer struct {
	done  chan struct{}
	until time.Time // no proposal waits longer
}

// holdsProposals reports whether proposals have to wait for t, which may be nil.
func (t *transfer) holdsProposals() bool {
	if t == nil {
		return false
	}
	select {
	case <-t.done:
		return false
	default:
		return time.Now().Before(t.until)
	}
}

// finished is a raft.Future that already has its result.
type finished struct{ err error }

// Error implements raft.Future.
func (f finished) Error() error { return f.err }

// Transfer hands leadership to a voter on a node. It returns when this replica no longer leads, and
// ErrNotInSync when the target is behind, does not answer or lacks data.
func (g *Group) Transfer(ctx context.Context, to meta.NodeID) error {
	if _, leads := g.leads(); !leads {
		return ErrNotLeader
	}
	for _, rep := range g.Replicas() {
		if rep.Server.Node != to || !rep.Voter {
			continue
		}
		if !rep.InSync {
			return fmt.Errorf("transfer leadership of shard %d to %s: %w", g.id, rep.Server, ErrNotInSync)
		}
		return g.change(ctx, "transfer", rep.Server, func(r *raft.Raft) raft.Future { return g.transferTo(r, rep.Server) })
	}
	return fmt.Errorf("transfer leadership of shard %d to node %d: the node has no voting replica of this shard",
		g.id, to)
}

// transferTo returns when this replica is no longer the leader, or the transfer has failed.
func (g *Group) transferTo(r *raft.Raft, to meta.Server) raft.Future {
	if to == g.node.o.Self {
		return finished{errTransferToSelf}
	}
	term, leads := g.leads()
	if !leads {
		return finished{raft.ErrNotLeader}
	}
	t := &transfer{done: make(chan struct{}), until: time.Now().Add(g.heartbeat + quickTimeout)}
	if last := g.transfer.Load(); last.holdsProposals() || !g.transfer.CompareAndSwap(last, t) {
		return finished{raft.ErrLeadershipTransferInProgress}
	}
	defer close(t.done)
	deposed := func() bool { return r.State() != raft.Leader || r.CurrentTerm() != term }
	caughtUp := g.awaitSuccessor(r, serverID(to), deposed)
	switch {
	case deposed():
		return finished{}
	case !caughtUp:
		return finished{errSuccessorBehind}
	}
	trans := g.cur.Load().trans
	request := &raft.TimeoutNowRequest{RPCHeader: trans.header()}
	err := trans.TimeoutNow(serverID(to), serverAddress(to), request, &raft.TimeoutNowResponse{})
	switch {
	case err != nil && !deposed():
		return finished{fmt.Errorf("ask the target of the leadership transfer to start an election: %w", err)}
	case !g.pollTransfer(g.heartbeat, deposed):
		return finished{errNotDeposed}
	}
	return finished{}
}

// awaitSuccessor reports whether a follower has the leader's whole log. It also waits for the results of earlier
// proposals, which would become unknown when the leader steps down, but a slow state machine does not fail a transfer.
func (g *Group) awaitSuccessor(r *raft.Raft, id raft.ServerID, deposed func() bool) bool {
	defer g.beats.hurry()()
	caughtUp := func() bool {
		_, _, _, last := g.peers.get(id)
		return last >= r.LastIndex()
	}
	g.pollTransfer(transferFlush+g.heartbeat, func() bool {
		if deposed() || g.queue.submitted.Load() == 0 && caughtUp() {
			return true
		}
		g.cur.Load().wantBeats() // the response to a heartbeat carries the follower's last index
		return false
	})
	return caughtUp()
}

// pollTransfer reports whether a condition became true within the timeout.
func (g *Group) pollTransfer(timeout time.Duration, ok func() bool) bool {
	ctx, cancel := context.WithTimeout(g.ctx, timeout)
	defer cancel()
	for !ok() {
		if !wait.Sleep(ctx, transferPoll) {
			return ok()
		}
	}
	return true
}

// HandsOver tells whether this replica began a transfer a moment ago.
func (g *Group) HandsOver() bool {
	t := g.transfer.Load()
	return t != nil && time.Now().Before(t.until)
}

// submit passes an entry to the library through call, after any transfer has ended and behind the gathered entries.
func (g *Group) submit(ctx context.Context, held room, call func(*raft.Raft) raft.Future) *proposal {
	g.awaitTransfer(ctx)
	g.queue.release()
	p := g.queue.newProposal(held)
	g.queue.follow(p, g.cur.Load().call(call))
	return p
}

// awaitTransfer counts an entry as submitted, once any transfer has ended. The entry is counted before the transfer is
// checked, so either it sees the transfer or the transfer sees it. If ctx ends, the entry stops waiting and is
// submitted: dropping it could let a later entry of the same caller overtake it.
func (g *Group) awaitTransfer(ctx context.Context) {
	q := g.queue
	q.submitted.Add(1)
	if t := g.transfer.Load(); t.holdsProposals() {
		q.submitted.Add(-1)
		select {
		case <-t.done:
		case <-time.After(time.Until(t.until)):
		case <-ctx.Done():
		}
		q.submitted.Add(1)
	}
}

func barrierEntry(r *raft.Raft) raft.Future { return r.Barrier(0) }

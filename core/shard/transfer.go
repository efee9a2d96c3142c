package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

const (
	// transferFlush bounds the wait for entries that the library has been given. It would refuse those that it has not looked at yet, and take later ones if the
	// transfer fails.
	transferFlush = 100 * time.Millisecond
	// transferEndPoll separates the questions whether the library takes entries again after a transfer that failed.
	transferEndPoll = 5 * time.Millisecond
)

// transfer is a handover of the leadership. The library refuses all entries while it lasts, and waits for a silent successor as long as for an election. Clients that were
// refused would be told that this node still leads, come back, and use up their retries: so the entries wait.
type transfer struct {
	done  chan struct{}
	until time.Time // no entry waits longer
}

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
			return fmt.Errorf("transfer shard %d to %s: %w", g.id, rep.Server, ErrNotInSync)
		}
		g.news.tell() // the library may wait for its goroutine that sends
		return g.change(ctx, "transfer", rep.Server, func(r *raft.Raft) raft.Future { return g.transferTo(r, rep.Server) })
	}
	return fmt.Errorf("transfer shard %d to node %d: it has no voter there", g.id, to)
}

// transferTo returns when the library has handed over, or takes entries again.
func (g *Group) transferTo(r *raft.Raft, to meta.Server) raft.Future {
	t := &transfer{done: make(chan struct{}), until: time.Now().Add(g.heartbeat + quickTimeout)}
	g.transfer.Store(t)
	defer close(t.done)
	g.queue.awaitLast(transferFlush)
	f := r.LeadershipTransferToServer(serverID(to), serverAddress(to))
	if f.Error() == nil {
		return f
	}
	// The library reports a failure first, and lets entries in when its request to the successor has ended.
	for time.Now().Before(t.until) && g.ctx.Err() == nil && errors.Is(r.Barrier(0).Error(), raft.ErrLeadershipTransferInProgress) {
		pause(g.ctx, transferEndPoll)
	}
	return f
}

// HandsOver tells whether this replica began a transfer a moment ago.
func (g *Group) HandsOver() bool {
	t := g.transfer.Load()
	return t != nil && time.Now().Before(t.until)
}

// awaitTransfer waits while the leadership is handed over.
func (g *Group) awaitTransfer(ctx context.Context) {
	if !g.HandsOver() {
		return
	}
	t := g.transfer.Load()
	ctx, cancel := context.WithDeadline(ctx, t.until)
	defer cancel()
	select {
	case <-t.done:
	case <-ctx.Done():
	}
}

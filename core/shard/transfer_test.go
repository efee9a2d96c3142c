package shard

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// The successor falls silent just before it is asked to lead. The leader stays, and its writers notice nothing but a pause.
func TestWritesOutlastATransferThatFails(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.leader()
		leader.mustPut("one")
		to := c.nodes[leader.id%3+1]
		c.until("the successor is in sync", func() bool { leader.lead(); return leader.group.inSync(to.self) })
		c.halfOpen(to.id, true)
		outcome := make(chan error, 1)
		var writes []Future
		for after := 0; after < 3; { // one write follows the other without waiting for it, from before the transfer on
			if writes = append(writes, leader.group.Propose([]byte("more"))); len(writes) == 3 {
				go func() { outcome <- leader.group.Transfer(t.Context(), to.id) }()
			}
			after += len(outcome)
			time.Sleep(time.Millisecond)
		}
		for n, write := range writes {
			if _, err := write.Wait(t.Context()); err != nil {
				return fmt.Errorf("write %d: %w", n, err)
			}
		}
		if err := <-outcome; err == nil || errors.Is(err, ErrNotInSync) {
			return fmt.Errorf("the transfer has not failed on its way: %v", err)
		}
		return nil
	})
}

// A replica whose process has ended has answered a moment ago. It is not asked to lead.
func TestNoTransferToAnEndedProcess(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("one")
	to := c.nodes[leader.id%3+1]
	c.until("the successor is in sync", func() bool { leader.lead(); return leader.group.inSync(to.self) })
	c.halfOpen(to.id, true) // no new connection tells that it is back
	leader.node.gone.mu.Lock()
	leader.node.gone.since[to.id] = time.Now()
	leader.node.gone.mu.Unlock()
	if err := leader.group.Transfer(t.Context(), to.id); !errors.Is(err, ErrNotInSync) && !errors.Is(err, ErrNotLeader) {
		t.Errorf("transfer: %v", err)
	}
}

// The library's own transfer rejects entries until its goroutine ends. After two transfers to a follower whose
// replication is blocked, that goroutine is blocked as well (hashicorp/raft#696).
func TestGuard22FailedTransfersRejectNoWrite(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("one")
	to := follower(c, leader)
	c.until("the successor has caught up", c.same(leader, to))
	defer to.hang()(nil)
	for i := range 3 * maxRPCsInFlight { // fills the successor's pipeline
		leader.mustPut(fmt.Sprint("entry ", i))
	}
	for range 2 {
		if err := leader.group.transferTo(leader.group.raft(), to.self).Error(); err == nil {
			t.Log("leadership was lost for another reason")
		}
	}
	if err := leader.put("after"); errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		t.Errorf("write after the failed transfers: %v", err)
	}
}

// The leader's main goroutine is busy when the transfer begins, so earlier writes are still queued. Rejecting one of
// them and accepting a later one would reorder a producer without idempotence.
func TestGuard22QueuedWritesSurviveAFailedTransfer(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("one")
	g, r := leader.group, leader.group.raft()
	absent := meta.Server{Node: 9, Incarnation: "absent"}
	leader.insist("a member is added", func() error { return g.AddNonvoter(t.Context(), absent) })
	resume := leader.pauseMain()
	queued := g.Propose([]byte("queued"))
	failed := make(chan error, 1)
	go func() { failed <- g.transferTo(r, absent).Error() }()
	c.until("the transfer has begun", g.HandsOver)
	later := make(chan Future, 1)
	go func() { later <- g.Propose([]byte("later")) }()
	<-time.After(2 * transferFlush) // the stall that is being tested
	resume()
	<-failed
	for _, write := range []Future{queued, <-later} {
		if _, err := write.Wait(t.Context()); errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Errorf("a write was rejected: %v", err)
		}
	}
}

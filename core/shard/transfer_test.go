package shard

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

// The successor falls silent just before it is asked to lead. The leader stays, and its writers notice nothing but a pause.
func TestWritesOutlastATransferThatFails(t *testing.T) {
	attempts(t, func() error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.leader()
		leader.mustPut("one")
		to := c.nodes[leader.id%3+1]
		c.until("the successor is in sync", func() bool { leader.lead(); return leader.group.inSync(to.self) })
		c.halfOpen(to.id, true)
		outcome := make(chan error, 1)
		var writes []Future
		for after := 0; after < 10; { // one write follows the other without waiting for it, from before the transfer on
			if writes = append(writes, leader.group.Propose([]byte("more"))); len(writes) == 100 {
				go func() { outcome <- leader.group.Transfer(t.Context(), to.id) }()
			}
			after += len(outcome)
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

package shard

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"sluice/core/meta"
	"sluice/core/vfs"
)

// Where every disk is slow, a new shard elects a leader, keeps it under writes, and replaces it when it is cut off.
func TestElectionOnSlowDisks(t *testing.T) {
	for _, delay := range []time.Duration{300 * time.Millisecond, 500 * time.Millisecond, 800 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			simulated(t, func(t *testing.T) error { return electOnSlowDisks(t, delay) })
		})
	}
}

func electOnSlowDisks(t *testing.T, delay time.Duration) error {
	var closing atomic.Bool
	c := newCluster(t, 3, func(_ meta.NodeID, o *Options) {
		slow := vfs.NewFault(o.FS)
		slow.SetHook(func(op vfs.Op, _ string) error {
			if op == vfs.OpSync && !closing.Load() {
				time.Sleep(delay)
			}
			return nil
		})
		o.FS = slow
	})
	defer func() {
		// Simulated time stands still while the final checkpoint waits for the log's mutex.
		closing.Store(true)
		time.Sleep(delay)
		c.close()
	}()
	first := c.leader()
	const writes = 20
	before := first.group.CommitIndex()
	for i := range writes {
		if err := first.put(fmt.Sprint(i)); err != nil {
			return fmt.Errorf("write %d: %w", i, err)
		}
	}
	// One barrier can be repeated, if the watcher's timer fires just as the first one completes.
	if extra := first.group.CommitIndex() - before - writes; extra > 1 {
		return fmt.Errorf("the writes waited for %d repeated barriers", extra)
	}
	c.partition(first.id, true)
	return c.leader(c.others(first.id)...).put("after the failover")
}

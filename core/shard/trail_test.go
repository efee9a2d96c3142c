package shard

import (
	"strings"
	"testing"
)

// putKiB writes n entries of 1 KiB. With smallCheckpoints, 16 of them are one checkpoint interval.
func (m *member) putKiB(n int) {
	for range n {
		m.mustPut("a=" + strings.Repeat("x", 1<<10))
	}
}

func TestIncompleteLeaderSendsEntriesToCompleteFollower(t *testing.T) {
	c := newCluster(t, 3, smallCheckpoints)
	leader := c.leader()
	others := c.others(leader.id)
	incomplete, complete := c.nodes[others[0]], c.nodes[others[1]]
	leader.mustPut("a=1")
	c.until("the complete follower has the entry", c.same(leader, complete))
	incomplete.sm.incomplete.Store(true)
	c.partition(complete.id, true)
	leader.putKiB(40)
	c.until("the incomplete follower has all entries", c.same(leader, incomplete))

	leader.crash()
	c.partition(complete.id, false)
	c.until("the complete follower catches up", c.same(incomplete, complete))
	if n := complete.sm.restores.Load(); n != 0 {
		t.Errorf("the only complete replica installed %d checkpoints, want 0", n)
	}
}

func TestIncompleteReplicaBoundsItsLog(t *testing.T) {
	c := newCluster(t, 3, smallCheckpoints)
	leader := c.leader()
	f := follower(c, leader)
	f.sm.incomplete.Store(true)
	leader.putKiB(16 * (incompleteFactor + 1))
	c.until("the incomplete follower takes a checkpoint", func() bool {
		index, _ := f.group.points.current()
		return index > 0
	})
}

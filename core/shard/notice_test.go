package shard

import (
	"errors"
	"testing"

	"sluice/core/meta"
)

func (m *member) awaitNotices(to meta.NodeID) {
	m.c.until("there is a connection for notices", func() bool { c, _ := m.node.notices.get(to); return c != nil })
}

// The leader does nothing but send the notice, so no heartbeat and no timeout can bring the election about.
func TestNoticeMakesAFollowerLead(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		old := c.leader()
		next := c.nodes[c.others(old.id)[0]]
		old.awaitNotices(next.id)
		first, _ := old.node.notices.get(next.id)
		next.crash()
		next.restart()
		c.until("the connection is made anew", func() bool { now, _ := old.node.notices.get(next.id); return now != nil && now != first })
		c.until("the follower has caught up", func() bool {
			return !next.group.doubtful() && next.group.raft().LastIndex() == old.group.raft().LastIndex()
		})
		term, leads := old.group.leads()
		if !leads {
			return errors.New("the leader has changed by itself")
		}
		old.group.notify(serverID(next.self), term)
		c.until("the term ends", func() bool { return next.group.term() > term })
		if next.group.stoodAfter.Load() != term || c.leader() != next {
			return errors.New("another replica was faster")
		}
		return nil
	})
}

func TestNoticeCountsOnlyFromTheLeaderOfTheTerm(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.leader()
	leader.mustPut("a=1")
	followers := c.others(leader.id)
	told := c.nodes[followers[0]]
	var term uint64
	c.until("the follower knows its leader", func() (ok bool) { _, term, ok = told.group.Leader(); return ok })
	for _, n := range []struct {
		from  meta.NodeID
		shard meta.ShardID
		term  uint64
	}{
		{leader.id, testShard, term - 1},
		{leader.id, testShard, term + 100},
		{leader.id, testShard + 1, term},
		{followers[1], testShard, term},
	} {
		told.node.heedNotice(n.from, n.shard, n.term)
		if told.group.stoodAfter.Load() != 0 {
			t.Fatalf("the follower stood for election after %+v", n)
		}
	}
}

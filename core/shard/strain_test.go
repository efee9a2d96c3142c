package shard

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

// TestEndedLeaderIsNotWaitedFor: replicas of nodes that have far too much to do wait longer for their leader, but not for one whose process has ended.
func TestEndedLeaderIsNotWaitedFor(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		old := c.followedLeader()
		for _, id := range c.others(old.id) {
			c.nodes[id].node.strain.felt(strainMax)
		}
		old.mustPut("two")
		c.until("they are patient", func() bool { return c.nodes[c.others(old.id)[0]].group.patience() > 2*DefaultHeartbeat })
		began := time.Now()
		c.refuse(old.id)
		old.crash()
		old.group = nil
		c.leader()
		if took := time.Since(began); took > 2*DefaultHeartbeat {
			return fmt.Errorf("another replica leads after %v", took)
		}
		return nil
	})
}

// TestHandoverIsOneElection: where every sync takes a while, a leader that hands over is seen without a leader and with its old term. It does not take that for a lost
// lease, and does not stand for election against its successor.
func TestHandoverIsOneElection(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.leader()
		leader.mustPut("one")
		for _, m := range c.nodes {
			m.node.strain.felt(strainMax)
			m.fault.SetHook(func(op vfs.Op, _ string) error {
				if op == vfs.OpSync {
					time.Sleep(20 * time.Millisecond) // the disk
				}
				return nil
			})
		}
		before := leader.group.term()
		for n := uint64(1); n <= 5; n++ {
			to := c.nodes[leader.id%3+1]
			c.until("the next one is in sync", func() bool { return leader.group.inSync(to.self) || leader.group.term() > before+n-1 })
			if err := leader.group.Transfer(t.Context(), to.id); err != nil {
				return err
			}
			if leader = c.leader(to.id); leader.group.term() != before+n {
				return fmt.Errorf("transfer %d has led to term %d, it began at %d", n, leader.group.term(), before)
			}
			leader.mustPut("more")
		}
		return nil
	})
}

// Of two replicas that are elected in turn each has more of the log than the other had when it asked. They do not depose each other without a pause.
func TestReplicaOutdoesOthersNowAndThen(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.leader().mustPut("one")
	var g *Group
	empty := &raft.RequestVoteRequest{LeadershipTransfer: true, Term: math.MaxUint64}
	outdone := func() bool { // by a follower, whoever that is
		for _, m := range c.nodes {
			if g = m.group; g.outdoes(empty) {
				return true
			}
		}
		return false
	}
	c.until("one stands for election in place of a candidate with an empty log", outdone)
	if g.outdoes(empty) {
		t.Error("it does so again at once")
	}
	for _, m := range c.nodes {
		m.group.outdid.Add(-int64(outdoAgain))
	}
	c.until("one does so later", outdone)
}

// What a node has felt makes it patient, up to a bound, and is forgotten.
func TestStrain(t *testing.T) {
	g := &Group{heartbeat: DefaultHeartbeat, node: &Node{}}
	for _, tc := range []struct{ felt, want time.Duration }{
		{0, DefaultHeartbeat},
		{strainFree, DefaultHeartbeat},
		{strainFree + 100*time.Millisecond, DefaultHeartbeat + 100*time.Millisecond},
		{time.Minute, DefaultHeartbeat + strainMax - strainFree},
		{0, DefaultHeartbeat + strainMax - strainFree}, // not yet
	} {
		g.node.strain.felt(tc.felt)
		if got := g.patience(); got != tc.want {
			t.Errorf("having felt %v it waits for %v, not %v", tc.felt, got, tc.want)
		}
	}
	g.node.syncs.felt(time.Minute)
	if got := g.patience(); got != 3*DefaultHeartbeat {
		t.Errorf("beside a slow disk it waits for %v", got)
	}
	for range int(time.Minute / Moment) {
		g.node.strain.fade()
		g.node.syncs.fade()
	}
	if got := g.patience(); got != DefaultHeartbeat {
		t.Errorf("after a minute without strain it waits for %v", got)
	}
}

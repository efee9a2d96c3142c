package shard

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// refuse has connections to a node refused from now on. Those that it has dialled stay.
func (c *cluster) refuse(id meta.NodeID) {
	for _, from := range c.others(id) {
		c.resolve(from, id)
		c.mu.Lock()
		g := c.gates[[2]meta.NodeID{from, id}]
		c.mu.Unlock()
		g.l.Close()
	}
}

// followedLeader returns a leader whose entry all have.
func (c *cluster) followedLeader() *member {
	leader := c.leader()
	leader.mustPut("one")
	for _, m := range c.nodes {
		c.until("the follower has the entry", func() bool { return len(m.sm.all()) == 1 })
	}
	return leader
}

// stoodAfter counts the replicas that have stood for election in place of the leader of a term, without waiting for their timers.
func (c *cluster) stoodAfter(term uint64) (n int) {
	for _, m := range c.nodes {
		if m.group.stoodAfter.Load() == term {
			n++
		}
	}
	return n
}

func TestEndedLeaderIsReplacedAtOnce(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.followedLeader()
		term := leader.group.term()
		c.refuse(leader.id)
		leader.crash()
		next := c.leader(c.others(leader.id)...)
		if stood, now := c.stoodAfter(term), next.group.term(); stood != 1 || now != term+1 {
			return fmt.Errorf("%d have stood at once, and term %d follows %d", stood, now, term)
		}
		return nil
	})
}

// A leader whose address refuses connections lives as long as its own connections stand.
func TestLeaderThatRefusesConnectionsStays(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		leader := c.followedLeader()
		term := leader.group.term()
		c.refuse(leader.id)
		for _, id := range c.others(leader.id) {
			n := c.node(id).node
			c.until("the leader is taken for gone", func() bool { n.broke(leader.id); return n.Gone(leader.id) })
		}
		time.Sleep(DefaultHeartbeat) // for as long as a follower looks at the connections
		if c.stoodAfter(term) > 0 {
			return errors.New("a follower has stood for election")
		}
		return leader.put("two")
	})
}

// The request for a vote reaches a follower after the entries of the one that it has elected.
func TestLateVoteRequestBeginsNoElection(t *testing.T) {
	c := newCluster(t, 3, nil)
	leader := c.followedLeader()
	late := &raft.RequestVoteRequest{LeadershipTransfer: true, Term: leader.group.term()}
	if c.node(c.others(leader.id)[0]).group.outdoes(late) {
		t.Error("the follower stands against its leader")
	}
}

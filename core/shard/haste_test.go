package shard

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// A follower that has not heard its leader for an election timeout grants a pre-vote, whenever its timer will come.
func TestOverdueLeaderIsGivenUp(t *testing.T) {
	simulated(t, overdueLeaderIsGivenUp)
}

func overdueLeaderIsGivenUp(t *testing.T) error {
	c := newCluster(t, 3, func(_ meta.NodeID, o *Options) { o.Heartbeat = 2 * time.Second })
	defer c.close()
	leader := c.leader()
	leader.mustPut("k=v")
	others := c.others(leader.id)
	f, asks := c.nodes[others[0]], c.nodes[others[1]]
	c.until("both follow", func() bool { return c.same(leader, f)() && c.same(leader, asks)() })
	ask := func() bool {
		r := f.group.cur.Load()
		last := r.raft.LastIndex()
		answer := make(chan raft.RPCResponse, 1)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(asks.self.String()), Addr: []byte(asks.self.String())}
		r.trans.receive(raft.RPC{RespChan: answer, Command: &raft.RequestPreVoteRequest{
			RPCHeader: header, Term: r.raft.CurrentTerm() + 1, LastLogIndex: last + 1, LastLogTerm: r.raft.CurrentTerm(),
		}}, r.quit)
		return (<-answer).Response.(*raft.RequestPreVoteResponse).Granted
	}
	if ask() {
		return errors.New("a leader that is well was given up")
	}
	for _, m := range c.nodes {
		c.partition(m.id, true)
	}
	r := f.group.cur.Load()
	c.until("the leader is overdue, or given up already", func() bool { return r.overdue() || r.raft.State() == raft.Candidate })
	if !ask() {
		return errors.New("it keeps to a leader that is overdue")
	}
	return nil
}

// A replica that was to take the lead over hears of another leader of its term, and then no more: it does not keep its vote for that one.
func TestVoteOfAFailedTransfer(t *testing.T) {
	simulated(t, voteOfAFailedTransfer)
}

func voteOfAFailedTransfer(t *testing.T) error {
	c := newCluster(t, 3, nil)
	defer c.close()
	leader := c.leader()
	leader.mustPut("k=v")
	others := c.others(leader.id)
	f, asks := c.nodes[others[0]], c.nodes[others[1]]
	c.until("both follow", func() bool { return c.same(leader, f)() && c.same(leader, asks)() })
	for _, m := range c.nodes {
		c.partition(m.id, true)
	}
	r := f.group.cur.Load()
	last, term := r.raft.LastIndex(), r.raft.CurrentTerm()
	c.until("it stands for election without asking before", func() bool {
		r.elect()
		return r.raft.CurrentTerm() > term
	})
	term = r.raft.CurrentTerm()
	say := func(command any) any {
		answer := make(chan raft.RPCResponse, 1)
		r.trans.forward(raft.RPC{Command: command, RespChan: answer}, r.quit)
		return (<-answer).Response
	}
	say(&raft.AppendEntriesRequest{RPCHeader: leader.rpcHeader(), Term: term})
	if known, _ := r.raft.LeaderWithID(); r.raft.State() != raft.Candidate || known == "" {
		return fmt.Errorf("it was no candidate any more: %s, leader %q", r.raft.State(), known)
	}
	c.until("it gives its vote to who asks", func() bool {
		answer := make(chan raft.RPCResponse, 1)
		ask := &raft.RequestPreVoteRequest{RPCHeader: asks.rpcHeader(), Term: term + 1, LastLogIndex: last + 1, LastLogTerm: term}
		r.trans.receive(raft.RPC{RespChan: answer, Command: ask}, r.quit)
		return (<-answer).Response.(*raft.RequestPreVoteResponse).Granted
	})
	if node, _, known := f.group.Leader(); known {
		t.Errorf("it believes that node %d leads", node)
	}
	return nil
}

// A clock that is set back makes nobody leave elections to others for longer.
func TestYieldOutlivesNoClock(t *testing.T) {
	c := newCluster(t, 1, nil)
	g := c.leader().group
	g.yield.Store(time.Now().Add(24 * time.Hour).UnixNano())
	asked := make(chan error, 1)
	go func() { asked <- g.yields(&raft.RequestPreVoteRequest{Term: g.term() + 1}) }()
	select {
	case <-asked:
	case <-time.After(time.Minute):
		t.Fatal("a candidate waits for a time that was before the clock was set back")
	}
}

// On busy machines, the first candidate may ask a replica that still waits for the leader. The election follows as
// soon as that wait ends, whatever the timers of both replicas are.
func TestElectionFollowsTheLongestPatience(t *testing.T) {
	for strain := 400 * time.Millisecond; strain <= strainMax; strain += 20 * time.Millisecond {
		t.Run(strain.String(), func(t *testing.T) {
			simulated(t, func(t *testing.T) error { return electionUnderStrain(t, strain) })
		})
	}
}

func electionUnderStrain(t *testing.T, strain time.Duration) error {
	t.Helper()
	c := newCluster(t, 3, nil)
	defer c.close()
	old := c.followedLeader()
	others := c.others(old.id)
	first := c.nodes[others[0]]
	second := c.nodes[others[1]]
	first.node.strain.felt(strain)
	second.node.strain.felt(strainMax)
	time.Sleep(2 * Moment) // a heartbeat restarts the timers
	c.partition(old.id, true)
	time.Sleep(second.group.patience())
	c.until("one replica gives up the leader", func() bool {
		return first.group.raft().State() != raft.Follower || second.group.raft().State() != raft.Follower
	})
	began := time.Now()
	c.leader(others...)
	if took := time.Since(began); took > Moment+yieldFor {
		return fmt.Errorf("the election took %v", took)
	}
	return nil
}

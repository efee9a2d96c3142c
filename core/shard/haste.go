package shard

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/wait"
)

const (
	// yieldFor is how long a replica that was made a candidate by another one's question keeps its own back: as the other needs to be
	// elected, with the syncs of both. If that one has less in its log, it is this one's turn then.
	yieldFor = 150 * time.Millisecond
	// hasteMax bounds the wait for the library to notice what it was told; it takes microseconds.
	hasteMax = 20 * time.Millisecond
)

// errYields is why a candidate does not ask: another one has been faster.
var errYields = errors.New("another replica has already started an election")

// hasten is called when somebody asks for a pre-vote. The library refuses it as long as it believes in its leader, which it looks at
// every 500 to 1,000 ms only; the one that was refused waits as long before it asks again, and a group whose leader is cut off was
// without one for up to three seconds. If the leader has been silent for as long as makes a replica a candidate, this one becomes one
// now, as it would when its timer comes, and answers as a candidate: by the logs.
func (g *Group) hasten() {
	r := g.cur.Load()
	if r.clings() {
		r.forgetLeader()
		return
	}
	if !r.overdue() {
		return
	}
	g.yield.Store(time.Now().Add(yieldFor).UnixNano())
	r.nudge()
	for began := time.Now(); r.raft.State() == raft.Follower && time.Since(began) < hasteMax; {
		wait.Sleep(g.ctx, time.Millisecond)
	}
}

// awaitNextPreVote waits and returns true if a refused pre-vote should be repeated. Busy machines differ in patience,
// so a voter may give up the leader just after it refused, and the library would ask again only after seconds.
func (r *replica) awaitNextPreVote(
	a *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse, began time.Time,
) bool {
	// A voter that has compared the logs responds with the request's term.
	keepsLeader := !resp.Granted && resp.Term < a.Term
	if !keepsLeader || !r.g.strained() || time.Since(began) > strainHeartbeats*r.g.heartbeat {
		return false
	}
	wait.Sleep(r.g.ctx, momentFor(r.g.heartbeat))
	return r.g.ctx.Err() == nil && r.raft.State() == raft.Candidate && r.raft.CurrentTerm() < a.Term
}

// overdue tells whether this replica follows a leader that it has not heard for an election timeout.
func (r *replica) overdue() bool {
	leader, _ := r.raft.LeaderWithID()
	return r.raft.State() == raft.Follower && leader != "" && time.Since(r.raft.LastContact()) >= r.g.leaderPatience() && r.g.node.pulse.awake() >= waitAfterGap
}

// clings tells whether this replica is a candidate that knows a leader, and that one has been silent. A candidate that was to take the lead over and hears that another one
// has been elected in the same term stays a candidate. If that leader ends before the next election the library refuses its vote to everybody for its sake, and without this
// vote there may be no majority.
func (r *replica) clings() bool {
	leader, _ := r.raft.LeaderWithID()
	return r.raft.State() == raft.Candidate && leader != "" && time.Since(r.raft.LastContact()) >= r.g.leaderPatience()
}

// forgetLeader has the library hear of its term's leader again, without a name.
func (r *replica) forgetLeader() {
	nobody := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	r.trans.forward(raft.RPC{
		Command: &raft.AppendEntriesRequest{RPCHeader: nobody, Term: r.raft.CurrentTerm()}, RespChan: make(chan raft.RPCResponse, 1),
	}, r.quit)
}

// yields keeps a candidate's question back while another is to be elected. It returns errYields when one has been, or is about to be.
func (g *Group) yields(a *raft.RequestPreVoteRequest) error {
	if g.leavesToOthers() {
		return errYields
	}
	if err := g.waitsForLeader(); err != nil {
		return err
	}
	delay := min(time.Until(time.Unix(0, g.yield.Load())), yieldFor) // the clock may have been set back
	if delay <= 0 {
		return nil
	}
	wait.Sleep(g.ctx, delay)
	if _, _, known := g.Leader(); known || g.term() >= a.Term {
		return errYields
	}
	return nil
}

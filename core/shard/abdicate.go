package shard

import (
	"time"

	"github.com/hashicorp/raft"
)

// stuckFor is how long a write may wait for its commit before another replica is to lead: less than writers may wait, and fifteen times what the queue of a shard
// lets a commit take (see admission).
const stuckFor = 750 * time.Millisecond

// stuckInLink is the same where the kernel shows that the link holds the entries back. A busy machine adds nothing to it.
const stuckInLink = 500 * time.Millisecond

// stuckStrains is how many times what a node has felt of a strain a write may wait longer: it has to be given the processor and the disk here and at the others, and an
// election costs both more than it waits for.
const stuckStrains = 3

// waiting returns for how long the oldest proposal has waited for its commit: 0 while it is the state machine that is waited for.
func (g *Group) waiting() time.Duration {
	if began := g.queue.oldest.Load(); began != 0 && g.shown(g.CommitIndex()) {
		return time.Since(g.node.started) - time.Duration(began)
	}
	return 0
}

// stuck tells whether a write has waited for so long that another leader would do better, and whether the link is seen to be the cause.
func (g *Group) stuck(waited time.Duration, now time.Time) (stuck, byLink bool) {
	if waited < linkInterval {
		return false, false
	}
	if g.linkHolds(now) {
		return waited >= stuckInLink, true
	}
	return waited >= stuckFor+stuckStrains*g.node.slack() && !g.wasStill(), false
}

// leaveLink has every leader of this node give way. Those with few writes would be slow to find the link narrow themselves, and their clients' answers wait in it too.
func (n *Node) leaveLink() {
	for _, g := range n.Groups() {
		select {
		case g.linkIsNarrow <- struct{}{}:
		default:
		}
	}
}

// giveWay ends a leadership in which writes wait for long though the other replicas answer: the link of this node is too narrow for them, or loses too much. Unlike
// Transfer it sends nothing before. What only this replica has is answered with ErrUnknown. It belongs to the watcher.
func (g *Group) giveWay(now time.Time, linkIsNarrow bool) {
	term, leads := g.leads()
	if !leads {
		return
	}
	g.link.look(term, now)
	waited := g.waiting()
	stuck, byLink := g.stuck(waited, now)
	if !stuck && !linkIsNarrow || !g.othersSuffice() {
		return
	}
	// A leader that gave way not long ago stays, or slow replicas would hand over in a circle. The link's evidence overrules that, once in a term.
	next, known := g.successor()
	turned := g.link.hasTurned(now) && !g.rest.isLongest()
	overruled := (byLink || linkIsNarrow) && term != g.gaveWayIn && known && (turned || !g.peers.rests(next.ID))
	if g.rest.lasts(now) && !overruled {
		return
	}
	g.gaveWayIn = term
	g.rest.begin(now)
	g.metrics.gaveWay.Inc()
	g.leaveToOthers()
	if known {
		g.next.Store(&next.ID)
	}
	g.slog.Info("stepping down: writes are not committing in time although the followers respond",
		"waited", waited.Round(time.Millisecond).String())
	g.wg.Go(func() {
		g.cur.Load().trans.stream.abandon()
		g.notify(next.ID, term)
	})
	if byLink && !linkIsNarrow {
		g.wg.Go(g.node.leaveLink)
	}
}

// successor returns the voter that is known to have most of the log.
func (g *Group) successor() (next raft.Server, ok bool) {
	most := uint64(0)
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if answers, _, complete, last := g.peers.get(s.ID); s.Suffrage == raft.Voter && answers && complete && last > most {
			next, most = s, last
		}
	}
	return next, most > 0
}

// nominate asks another voter to stand for election, after this replica has stepped down in a term. Where that fails the next election comes by itself.
func (g *Group) nominate(term uint64) {
	t := g.cur.Load().trans
	t.stream.abandon()
	next, ok := g.successor()
	if !ok {
		return
	}
	g.notify(next.ID, term)
	if err := t.TimeoutNow(next.ID, next.Address, &raft.TimeoutNowRequest{RPCHeader: t.header()}, &raft.TimeoutNowResponse{}); err != nil {
		g.slog.Debug("cannot ask a follower to start an election", "server", string(next.ID), "err", err)
	}
}

// markStand is what a leader that gives way adds to its heartbeats to the one that is to lead, in a field that the library reads of old versions only. It reaches
// a follower that a notice has missed.
const markStand = "stand for election"

// asksToStand is the heartbeat to a member, with the mark if it is to lead.
func (g *Group) asksToStand(id raft.ServerID, a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if next := g.next.Load(); next == nil || *next != id || !g.leavesToOthers() {
		return a
	}
	marked := *a // the library uses its own again
	//lint:ignore SA1019 see markStand: the field has a new use
	marked.Leader = []byte(markStand)
	return &marked
}

// standIfAsked stands for election when the leader's heartbeat asks for it.
func (g *Group) standIfAsked(rpc raft.RPC) {
	a, ok := rpc.Command.(*raft.AppendEntriesRequest)
	//lint:ignore SA1019 see markStand
	if ok && string(a.Leader) == markStand {
		g.StandAfter(a.Term)
	}
}

// StandAfter stands for election in place of the leader of a term, which need not be silent. It does so once for a term, and only if this replica can lead.
func (g *Group) StandAfter(term uint64) {
	if term != g.term() || g.stopping.Load() || g.raft().State() == raft.Leader || !g.member() || !g.sm.Complete() || g.doubtful() {
		return
	}
	if g.stoodAfter.Swap(term) != term {
		g.cur.Load().elect()
	}
}

// leaveToOthersFor is how long a leader that did not reach a majority in time leaves the next election to the others. It has most of the log, so it would be elected
// again, and writers would wait for the same narrow link once more.
const leaveToOthersFor = 1500 * time.Millisecond

// leavesFor is leaveToOthersFor, and longer on a busy machine, where the others' election takes longer.
func (g *Group) leavesFor() time.Duration { return leaveToOthersFor + g.node.slack() }

func (g *Group) leaveToOthers() { g.cutOff.Store(int64(time.Since(g.node.started))) }

// leavesToOthers tells whether this replica is not to stand for election, as another one can lead.
func (g *Group) leavesToOthers() bool {
	at := g.cutOff.Load()
	return at != 0 && time.Since(g.node.started)-time.Duration(at) < g.leavesFor() && g.othersSuffice()
}

// othersSuffice tells whether the other voters are a majority, and have answered not long ago.
func (g *Group) othersSuffice() bool {
	voters, others := 0, 0
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID != serverID(g.node.o.Self) && g.peers.reachedSince(s.ID, time.Now().Add(-2*g.leavesFor())) {
			others++
		}
	}
	return others > voters/2
}

// outdoes tells whether this replica has more than one that was asked to stand for election, and can lead itself. It then stands in its place: the one that asked knew
// less of the others, its link being narrow.
func (g *Group) outdoes(a *raft.RequestVoteRequest) bool {
	r := g.cur.Load()
	if !a.LeadershipTransfer || r == nil || r.raft.State() != raft.Follower || g.leavesToOthers() || !g.sm.Complete() || g.doubtful() {
		return false
	}
	if a.Term <= g.term() { // the request is late: what this replica has more may come from the one that asks, who has won meanwhile
		return false
	}
	now, before := int64(time.Since(g.node.started)), g.outdid.Load()
	if before != 0 && now-before < int64(outdoAgain) {
		return false
	}
	last := r.raft.LastIndex()
	var entry raft.Log
	if err := g.log.GetLog(last, &entry); err != nil {
		return false
	}
	if entry.Term < a.LastLogTerm || entry.Term == a.LastLogTerm && last <= a.LastLogIndex {
		return false
	}
	g.outdid.Store(now)
	return true
}

// outdoAgain separates the elections in which a replica stands in another one's place. Each of two that are elected in turn has more of the log than the other had when
// it asked: without a pause they would depose each other for ever where answers are late.
const outdoAgain = 5 * time.Second

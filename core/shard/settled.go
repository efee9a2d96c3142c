package shard

import (
	"context"
	"time"
)

// settledAfter is how long a leader that has nothing new to tell may say nothing, and time for the message to come.
const settledAfter = repeatAfter + 2*commitTimeout + 100*time.Millisecond

// heard is what leaders have told of their commit index: how often, and the last.
type heard struct{ times, index uint64 }

// hears notes the commit index that came with entries, or with their absence; heartbeats carry none.
func (g *Group) hears(index uint64) {
	if index == 0 {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.heard.times++
	g.mu.heard.index = index
}

// Settled waits until this replica has applied what was committed when it was asked, or until ctx
// ends. A follower waits for the next word of the leader: up to settledAfter in an idle group, after which there is nobody who could tell.
// It is for those who compare replicas with what was acknowledged.
func (g *Group) Settled(ctx context.Context) error {
	tick := time.NewTicker(inSyncPoll)
	defer tick.Stop()
	g.mu.Lock()
	before := g.mu.heard.times
	g.mu.Unlock()
	asked := time.Now()
	// The leader's next message may have been sent before the call, with an older commit index. The entries that have
	// arrived by then may be committed too, so they are waited for as well.
	var received uint64
	for {
		late := time.Since(asked) >= settledAfter
		if g.settled(before, late) {
			if received == 0 {
				received = g.raft().LastIndex()
			}
			if _, leads := g.leads(); leads || late || g.raft().AppliedIndex() >= received && g.settled(before, late) {
				return nil
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (g *Group) settled(before uint64, late bool) bool {
	g.mu.Lock()
	told := g.mu.heard
	g.mu.Unlock()
	r := g.raft()
	if _, leads := g.leads(); leads {
		told = heard{before + 1, r.CommitIndex()}
	}
	return (late || told.times > before) && r.AppliedIndex() >= told.index && r.Stats()["fsm_pending"] == "0"
}

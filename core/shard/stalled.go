package shard

import (
	"time"

	"github.com/hashicorp/raft"
)

// stalledAfter is how long a write must take before the whole disk counts as stalled. A leader whose own write is slow
// is replaced much sooner (guard 8). This limit is for the node's other shards, which may have nothing to write.
const stalledAfter = 5 * time.Second

// FailoverVoters is the smallest number of voters that can elect a leader without one of them.
const FailoverVoters = 3

// DiskStalled reports whether a write to the Raft log of any shard has been blocked for stalledAfter. Raft's main
// goroutine waits for that write, so the node may not have learned of newer leaders or metadata since.
func (n *Node) DiskStalled() bool { return time.Duration(n.blocked.Load()) > stalledAfter }

// checkDisk updates DiskStalled at each beat. The time grows by at most one beat, so a pause of the process does not
// count as a stall.
func (n *Node) checkDisk() {
	was := n.DiskStalled()
	n.blocked.Store(min(int64(n.longestWrite()), n.blocked.Load()+int64(n.pulse.every)))
	switch stalled := n.DiskStalled(); {
	case stalled && !was:
		n.log.Warn("a disk write is stalled; this node steps down as leader of its shards", "after", stalledAfter.String())
	case was && !stalled:
		n.log.Info("disk writes are completing again")
	}
}

// longestWrite returns how long the oldest write in progress has taken so far.
func (n *Node) longestWrite() (longest time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.mu.groups {
		longest = max(longest, g.log.Busy())
	}
	return longest
}

// Unfit reports whether this replica must leave the leadership to the other voters, because the node's disk is stalled.
func (g *Group) Unfit() bool {
	if !g.node.DiskStalled() {
		return false
	}
	voters := 0
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters >= FailoverVoters
}

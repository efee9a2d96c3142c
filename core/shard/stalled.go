package shard

import "time"

// stalledAfter is how long a write must take before the whole disk counts as stalled. A leader whose own write is slow
// is replaced much sooner (guard 8). This limit is for the node's other shards, which may have nothing to write.
const stalledAfter = 5 * time.Second

// DiskStalled reports whether a write to the Raft log of any shard has been blocked for stalledAfter. Raft's main
// goroutine waits for that write, so the node may not have learned of newer leaders or metadata since.
func (n *Node) DiskStalled() bool { return n.stalled.Load() }

// checkDisk updates DiskStalled. Time in which the process was paused does not count.
func (n *Node) checkDisk() {
	stalled := n.longestWrite() > stalledAfter && (n.DiskStalled() || n.pulse.awake() > stalledAfter)
	switch was := n.stalled.Swap(stalled); {
	case stalled && !was:
		n.log.Warn("a disk write has not completed; this node gives up its leaderships",
			"after", stalledAfter.String())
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

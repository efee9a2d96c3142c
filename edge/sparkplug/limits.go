package sparkplug

import (
	"time"

	"sluice/core/payload"
)

const (
	// nodesMax is the default of Config.MaxNodes: half the default limit on connections. A large site has a few hundred.
	nodesMax = 10_000
	// bytesMax is the default of Config.MaxBytes: about 200,000 metrics.
	bytesMax = 32 << 20
	// budgetShare: each checkpoint writes all nodes to the buffer, so they take at most this fraction of its budget.
	budgetShare = 8
	// nodeBytes approximates the memory of a node without its session.
	nodeBytes = 256
	// warnInterval is the minimum time between two log lines about evictions.
	warnInterval = time.Minute
)

// makeRoom evicts nodes until the limits hold, and appends the notes of that.
func (t *Tracker) makeRoom(notes []byte) []byte {
	for len(t.nodes) > t.nodesMax || t.bytes > t.bytesMax {
		n := t.victim()
		t.remove(n)
		notes = appendNote(notes, opRemove, n.id, "", nil)
		t.metrics.evicted.Inc()
		if time.Since(t.warned) >= warnInterval {
			t.warned = time.Now()
			t.logger.Warn("size limit for Sparkplug state reached; evicted an edge node, "+
				"whose metric aliases cannot be resolved to names until its next birth message",
				"node", payload.Abbreviate(n.id), "nodes_max", t.nodesMax, "bytes_max", t.bytesMax)
		}
	}
	return notes
}

// victim returns the offline node that has been silent longest. If all are online, it returns such a node of the sender
// that uses most of the exceeded limit, so that a client that invents nodes evicts only its own.
func (t *Tracker) victim() (victim *node) {
	for _, n := range t.nodes {
		if !n.session.Online() && (victim == nil || n.seen < victim.seen) {
			victim = n
		}
	}
	if victim != nil {
		return victim
	}
	used := map[string]int{}
	for _, n := range t.nodes {
		if t.bytes > t.bytesMax {
			used[n.sender] += n.bytes
		} else {
			used[n.sender]++
		}
	}
	most := 0
	for _, n := range t.nodes {
		if u := used[n.sender]; u > most || u == most && n.seen < victim.seen {
			victim, most = n, u
		}
	}
	return victim
}

package shard

import (
	"time"

	"github.com/hashicorp/raft"
)

// electionSyncs is the number of consecutive syncs in an election: first the candidate and then each voter stores the
// term and its vote.
const electionSyncs = 4

// extendElection is called with the time that it took to store a new term. If an election at that speed would time
// out, it extends the election timeout. The timeout is reset when the shard has a leader (see nudge).
func (r *replica) extendElection(took time.Duration) {
	needed := electionSyncs * min(took, strainMax)
	if needed <= r.g.heartbeat || r.raft.State() != raft.Candidate {
		return
	}
	wait := r.g.patience()
	r.setTimeouts(wait, max(wait, needed))
}

// setTimeouts restarts the library's timer with new timeouts. The library does so only when the heartbeat timeout
// decreases, so that timeout is first set one nanosecond too high.
func (r *replica) setTimeouts(heartbeat, election time.Duration) {
	for _, more := range []time.Duration{1, 0} {
		_ = r.set(func(c *raft.ReloadableConfig) { // valid, because election >= heartbeat >= the lease
			c.HeartbeatTimeout, c.ElectionTimeout = heartbeat+more, election+more
		})
	}
}

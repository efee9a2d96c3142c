package shard

import "testing"

// A follower is away while a fourth voter joins, and then the leader fails. The three that remain are a majority only
// with the follower's vote, and only the new voter has the whole log.
func TestGuard24StaleReplicaVotesForANewVoter(t *testing.T) {
	for name, knowsNonvoter := range map[string]bool{"unknown member": false, "known non-voter": true} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) error {
				c := newCluster(t, 3, nil)
				leader := c.leader()
				followers := c.others(leader.id)
				stale, other := c.nodes[followers[0]], c.nodes[followers[1]]
				added := c.add(4)
				added.open()
				c.partition(stale.id, !knowsNonvoter)
				leader.insist("it is added", func() error { return leader.group.AddNonvoter(t.Context(), added.self) })
				if knowsNonvoter {
					c.until("the follower knows it", func() bool { return len(stale.group.Replicas()) == 4 })
				}
				c.partition(stale.id, true)
				leader.insist("it votes", func() error { return leader.group.AddVoter(t.Context(), added.self) })
				c.partition(other.id, true)
				leader.group.Propose([]byte("last=1"))
				c.until("the new voter is ahead", func() bool {
					return added.group.raft().LastIndex() > other.group.raft().LastIndex()
				})
				c.partition(stale.id, false)
				c.partition(other.id, false)
				c.partition(leader.id, true)
				c.leader(added.id).mustPut("after=1")
				return nil
			})
		})
	}
}

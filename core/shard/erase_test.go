package shard

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/meta"
)

// erasingKV counts the entries "delete".
type erasingKV struct{ *kv }

func (s erasingKV) Erasures() (n uint64) {
	for _, entry := range s.all() {
		if entry == "delete" {
			n++
		}
	}
	return n
}

// A member that stays away delays an erasure for a limited time, and catches up from an empty log.
func TestErasureWithoutAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(_ meta.NodeID, o *Options) { o.Heartbeat = 5 * time.Second }) // fewer wake-ups
		for _, m := range c.nodes {
			m.node.Stop(testShard)
			var err error
			m.sm = &kv{}
			if m.group, err = m.node.Open(testShard, erasingKV{m.sm}); err != nil {
				t.Fatal(err)
			}
		}
		leader := c.leader()
		away := follower(c, leader)
		away.crash()
		leader.mustPut("a=1", "delete")
		began := time.Now()
		for _, id := range c.others(away.id) {
			for c.nodes[id].group.log.Info().Last != 0 {
				if time.Since(began) > eraseAbsentAfter+eraseInterval {
					t.Fatalf("node %d has not erased its log", id)
				}
				<-time.After(10 * time.Second) // simulated
			}
		}
		if took := time.Since(began); took < eraseAbsentAfter {
			t.Errorf("the logs were erased after %v, although a member needs them", took)
		}
		away.restart()
		leader.mustPut("b=2")
		want := []string{"a=1", "delete", "b=2"}
		for _, m := range c.nodes {
			c.until("all have the entries", func() bool { return slices.Equal(m.sm.all(), want) })
		}
	})
}

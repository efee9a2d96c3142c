package replica

import (
	"fmt"
	"slices"
	"testing"

	"sluice/core/meta"
)

// TestShardLosesAllOfItsDisks replaces the disks of both replicas, one after the other, so that the metadata keep their majority.
func TestShardLosesAllOfItsDisks(t *testing.T) {
	beside(t)
	all := briskTrio(t)
	first := all[0]
	first.create(meta.NewTopic{Name: "t", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {2, 3}}})
	load(t, all, "t", 5)
	id := first.Image().Topic("t").Partitions[0].Shard
	shard := func() *meta.Shard { return first.Image().Shard(id) }
	first.eventually("a report of the leader", func() bool { return shard().Term > 0 })
	replace := func(i int, o Options) {
		t.Helper()
		all[i].stop()
		// A leader that has not noticed the loss of its majority would copy the records to the new disk.
		first.eventually("the other replica to step down", func() bool {
			leader, _, ok := all[3-i].LeaderOf(id)
			return !ok || leader != all[3-i].Self()
		})
		all[i] = start(t, replacing(o))
		first.eventually("three voters of the metadata", func() bool {
			votes := quorumOf(first.askAll(t.Context()))
			return len(votes) == 3 && !slices.ContainsFunc(all, func(m *member) bool { return !votes[m.Server()] })
		})
	}
	isKept := func() {
		t.Helper()
		all[1].markIfLost(t.Context(), first.Image(), shard())
		if first.RecoverShard(t.Context(), id, true) == nil {
			t.Fatal("a shard began anew of which node 3 has the records")
		}
	}
	former := all[2].o
	replace(1, brisk(options(2, first.Addr())))
	isKept()
	replace(2, brisk(options(3, first.Addr())))
	first.eventually("the shard to be lost", func() bool { return shard().Lost })
	replace(2, former)
	isKept()
	replace(2, brisk(options(3, first.Addr())))
	first.without("the shard to begin anew", func() string { return wordOf(first.RecoverShard(t.Context(), id, false)) })
	first.without("two replicas in sync", func() string {
		if s := shard(); len(s.ISR) != 2 || len(s.Leaving) > 0 {
			return fmt.Sprintf("%+v", s)
		}
		return ""
	})
	load(t, all, "t", 2)
	holds(t, all, "t", 2)
}

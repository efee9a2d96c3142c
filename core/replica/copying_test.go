package replica

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// simulatedTrio starts three nodes with short Raft logs. It must run in a synctest bubble.
func simulatedTrio(t *testing.T) []*member {
	t.Helper()
	network := new(memnet.Network)
	return trio(t, func(o *Options) { o.OpenListener, o.Dial, o.CheckpointBytes = network.Listen, network.Dial, 4<<10 })
}

func (m *member) throttleCopies(bytesPerSecond string) {
	m.t.Helper()
	change := meta.ConfigChange{
		Type: meta.ResourceBroker, Set: map[string]string{"follower.replication.throttled.rate": bytesPerSecond},
	}
	m.eventually("the change of the throttle", func() bool {
		return m.AlterConfigs(m.t.Context(), []meta.ConfigChange{change})[0] == nil
	})
}

// Node 2 copies segments while node 3 is down. Node 2 restarts, and node 1 loses its disk.
func TestDiskIsLostWhileAReplicaCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := simulatedTrio(t)
		id := createOn(t, all, 1, 2, 3)
		a, b, c := all[0], all[1], all[2]
		key := partition.Key{Topic: a.Image().Topic("t").ID}
		a.throttleCopies("10")
		b.stop()
		fill(t, []*member{a, c}, "t", 200)
		b = b.restart()
		b.eventually("a copy of segments", func() bool { r := b.replica(id); return r != nil && r.set.Lacks() > 0 })
		c.stop()
		a.eventually("the report that writes wait", func() bool {
			return slices.ContainsFunc(a.Overview(t.Context()).Shards, func(s ShardOverview) bool {
				return s.ID == id && slices.Equal(s.WritesWaitFor, []meta.NodeID{2})
			})
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		entry := partition.EncodeAppend([]partition.Append{{Key: key, Batches: valueBatch(100)}})
		if _, err := a.replica(id).group.ProposeFor(ctx, 1, entry).Wait(ctx); !errors.Is(err, shard.ErrUnknown) {
			t.Errorf("a producer's result is %v, want ErrUnknown", err)
		}
		fill(t, []*member{a}, "t", 200) // as a coordinator writes: committed, and kept in the Raft logs
		const records = 200 + 1 + 200

		b.stop()
		a.crash()
		b, c = launch(t, b.o), launch(t, c.o)
		b.awaitReady()
		c.awaitReady().eventually("service by the complete replica", func() bool {
			return c.servingTerm(id) > 0 && c.replica(id).set.Whole() && c.end(key) == records
		})
		c.throttleCopies("100000000")
		o := replacing(a.o)
		o.FS, o.Join = vfs.NewMem(), []string{c.Addr()}
		all = []*member{c, b, start(t, o)}
		healthy(t, all)
		holds(t, all, "t", records)
		sameFiles(t, all, "t")
	})
}

package replica

import (
	"errors"
	"slices"
	"testing"

	"sluice/core/controller"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/placement"
)

// The target's disk reaches its reserve just after the move was accepted, while the target is down.
func TestMoveToALowDiskKeepsTheSource(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		m := d.all[0]
		id := d.topic("t", 5, 1, 2, 3)
		o, disk := faulty(d.options(4, m.Addr()))
		target := start(d.t, o)
		target.stop()
		if err := m.MoveShard(d.t.Context(), id, []meta.NodeID{1, 2, 4}); err != nil {
			d.t.Fatal(err)
		}
		disk.SetFree(32 << 20)
		target.restart()
		m.eventually("the move to be cancelled", func() bool {
			s := m.Image().Shard(id)
			if !slices.Contains(s.ISR, 3) {
				d.t.Fatalf("the source has left the in-sync replicas %v", s.ISR)
			}
			return slices.Equal(s.Nodes(), []meta.NodeID{1, 2, 3}) && len(s.Leaving) == 0
		})
		err := m.MoveShard(d.t.Context(), id, []meta.NodeID{1, 2, 4})
		if refusal, ok := errors.AsType[*kcode.Refusal](err); !ok || refusal.Code != kcode.StorageError {
			d.t.Errorf("a move to the low disk: %v", err)
		}
		if err := m.Drain(d.t.Context(), 3, false); err != nil {
			d.t.Fatal(err)
		}
		want := placement.BlockedReplica{Shard: id, Node: 3, NoSpace: true}
		m.eventually("a blocked drain", func() bool { return slices.Contains(m.Overview(d.t.Context()).Blocked, want) })
		disk.SetFree(1 << 40)
		m.eventually("the drain to end", func() bool { return replicasOn(m.Image(), 3) == 0 })
	})
}

func TestPartitionMoveThatDoesNotFitIsCancelled(t *testing.T) {
	runDrill(t, 1, func(d *drill) {
		m := d.all[0]
		id := d.topic("t", 500, 1)
		o, disk := faulty(d.options(2, m.Addr()))
		disk.SetFree(o.ReserveBytes + 100)
		start(d.t, o)
		slow := map[string]string{"follower.replication.throttled.rate": "1000"}
		change := []meta.ConfigChange{{Type: meta.ResourceBroker, Set: slow}}
		move := []controller.Reassignment{{Topic: "t", Replicas: []meta.NodeID{2}}}
		ctx := d.t.Context()
		if err := errors.Join(m.AlterConfigs(ctx, change)[0], m.Reassign(ctx, move, false)[0]); err != nil {
			d.t.Fatal(err)
		}
		m.eventually("the move to end", func() bool { return m.Image().MoveCount() == 0 })
		if got := m.Image().Topic("t").Partitions[0].Shard; got != id {
			d.t.Errorf("the partition has moved to shard %d", got)
		}
	})
}

func TestEmptyShardsDoNotDelayADrain(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		m := d.all[0]
		d.topic("t", 1, 1, 2, 3)
		m.forget(m.Image().Topic("t"))
		if err := m.Drain(d.t.Context(), 3, false); err != nil {
			d.t.Fatal(err)
		}
		m.eventually("the drain to end", func() bool { return replicasOn(m.Image(), 3) == 0 })
	})
}

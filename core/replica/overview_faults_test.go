package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/vfs"
)

func (m *member) shardOverviewOf(id meta.ShardID) ShardOverview {
	shards := m.Overview(m.t.Context()).Shards
	return shards[slices.IndexFunc(shards, func(s ShardOverview) bool { return s.ID == id })]
}

func (m *member) awaitOutage(id meta.ShardID, want Outage) {
	m.t.Helper()
	m.without("the outage to be explained", func() string { return cmp.Diff(&want, m.shardOverviewOf(id).Outage) })
}

func TestEmptyReplacementsAreNotInSync(t *testing.T) {
	runDrill(t, 5, func(d *drill) {
		id := d.topic("t", 1, 4, 1, 5)
		d.all[3].crash()
		d.all[4].crash()
		observer := d.all[1] // has no replica of the shard
		observer.awaitOutage(id, Outage{Survivor: 1, Down: []meta.NodeID{4, 5}, NeedsNodes: true})
		d.replace(d.all[0], 4, 5)
		observer.awaitOutage(id,
			Outage{Survivor: 1, Replaced: []meta.NodeID{4, 5}, NeedsNodes: true, NeedsRescue: true})
		observer.eventually("empty replicas", func() bool {
			return slices.Equal(observer.shardOverviewOf(id).Empty, []meta.NodeID{4, 5})
		})
		for _, m := range d.all {
			if leader, _, led := m.LeaderOf(id); led || !slices.Equal(m.ISR(id), []meta.NodeID{1}) {
				d.t.Errorf("node %d reports leader %d and in-sync replicas %v", m.Self(), leader, m.ISR(id))
			}
			for _, name := range []string{"offline", "under_replicated"} {
				if got := metricOf(m, "sluice_controller_"+name+"_partitions"); got != "1" {
					d.t.Errorf("node %d counts %s %s partitions, want 1", m.Self(), got, name)
				}
			}
		}
	})
}

func TestRestartedSurvivorExplainsTheOutage(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		for _, m := range d.all {
			m.crash()
		}
		m := launch(d.t, d.all[1].o)
		want := &Outage{Survivor: 2, Down: []meta.NodeID{1, 3}, NeedsNodes: true}
		m.without("the outage to be explained", func() string {
			o := m.Overview(d.t.Context())
			if !strings.Contains(o.Starting, "node 3 at") {
				return "starting: " + o.Starting
			}
			return cmp.Diff(want, o.MetadataOutage)
		})
	})
}

func TestOverviewNamesMissingFounders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &drill{t: t, network: new(memnet.Network)}
		m := launch(t, d.options(1, "127.0.0.1:9193", "127.0.0.1:9293"))
		m.eventually("both addresses in the overview", func() bool {
			why := m.Overview(t.Context()).Starting
			return strings.Contains(why, "127.0.0.1:9193") && strings.Contains(why, "127.0.0.1:9293")
		})
	})
}

func TestStoppedOnlyReplicaHasNoLeader(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		d.all[2].stop()
		o, disk := faulty(d.all[2].o)
		d.all[2] = start(d.t, o)
		id := d.topic("t", 1, 3)
		disk.SetHook(func(_ vfs.Op, path string) error {
			if strings.HasPrefix(path, fmt.Sprintf("/data/shards/%d/", id)) {
				return syscall.EIO
			}
			return nil
		})
		entry := partition.EncodeDelete(partition.Key{})
		if _, err := d.all[2].replica(id).group.Propose(entry).Wait(d.t.Context()); err == nil {
			d.t.Fatal("a write to the failed disk succeeded")
		}
		m := d.all[0]
		m.eventually("no leader", func() bool { _, _, led := m.LeaderOf(id); return !led && len(m.ISR(id)) == 0 })
		if s := m.shardOverviewOf(id); len(s.Stopped) != 1 || s.Stopped[0].Node != 3 || s.Leader != meta.NoNode {
			d.t.Errorf("overview: %+v", s)
		}
		disk.SetHook(nil)
		m.eventually("a leader", func() bool { _, _, led := m.LeaderOf(id); return led && len(m.ISR(id)) == 1 })
	})
}

func TestLinksFindsACutBetweenTwoOtherNodes(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		d.all[1].stop()
		o, blocked := d.all[1].o, d.all[2].Addr()
		o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == blocked {
				return nil, errors.New("no route")
			}
			return d.network.Dial(ctx, network, addr)
		}
		launch(d.t, o)
		d.all[0].without("only the cut link to be reported", func() string {
			l := d.all[0].Links(d.t.Context())
			if len(l[0].Unreachable)+len(l[2].Unreachable) > 0 || len(l[1].Unreachable) != 1 ||
				!strings.Contains(l[1].Unreachable[3], "no route") {
				return fmt.Sprint(l)
			}
			return ""
		})
	})
}

func TestCorruptOnlyReplicaCanBeRecovered(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		runDrill(t, nodes, func(d *drill) {
			last := nodes - 1
			id := d.topic("t", 3, meta.NodeID(nodes))
			if err := d.all[0].RecoverShard(d.t.Context(), id, false); err == nil {
				d.t.Fatal("a healthy shard was recreated")
			}
			d.all[last].stop()
			fsys, dir := d.all[last].o.FS, fmt.Sprintf("/data/shards/%d/", id)
			names, err := fsys.List(dir)
			for _, name := range names {
				if strings.HasPrefix(name, "checkpoint") {
					err = errors.Join(err, vfs.WriteFile(fsys, dir+name, []byte("corrupt")))
				} else {
					err = errors.Join(err, fsys.RemoveAll(dir+name))
				}
			}
			if err != nil {
				d.t.Fatal(err)
			}
			d.all[last] = d.all[last].restart()
			m := d.all[0]
			m.eventually("a corrupt replica", func() bool {
				s := m.shardOverviewOf(id)
				return len(s.Stopped) == 1 && s.Stopped[0].Corrupt
			})
			if err := m.RecoverShard(d.t.Context(), id, false); err != nil {
				d.t.Fatal(err)
			}
			m.eventually("a new leader", func() bool { return m.Image().Shard(id).Term > 0 })
			served(d.t, d.all, "t")
			load(d.t, d.all, "t", 2)
			holds(d.t, d.all, "t", 2)
		})
	}
}

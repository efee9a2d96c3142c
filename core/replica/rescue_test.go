package replica

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice/core/controller"
	"sluice/core/internal/memnet"
	"sluice/core/meta"
)

// drill is a cluster on simulated time and an in-memory network. all[i] is node i+1.
type drill struct {
	t       *testing.T
	network *memnet.Network
	all     []*member
}

func runDrill(t *testing.T, nodes int, test func(*drill)) {
	synctest.Test(t, func(t *testing.T) {
		d := &drill{t: t, network: new(memnet.Network)}
		d.all = []*member{start(t, d.options(1))}
		for id := 2; id <= nodes; id++ {
			d.all = append(d.all, start(t, d.options(meta.NodeID(id), d.all[0].Addr())))
		}
		d.all[0].eventually("all nodes to vote", func() bool { return voters(d.all[0]) == nodes })
		test(d)
	})
}

func (d *drill) options(id meta.NodeID, join ...string) Options {
	o := brisk(options(id, join...))
	o.OpenListener, o.Dial = d.network.Listen, d.network.Dial
	return o
}

// topic creates a topic with one partition on the given nodes, writes n records to it, and returns its shard.
func (d *drill) topic(name string, n int, nodes ...meta.NodeID) meta.ShardID {
	d.all[0].create(meta.NewTopic{
		Name: name, Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: nodes},
	})
	load(d.t, d.all, name, n)
	holds(d.t, d.all, name, int64(n))
	return d.all[0].Image().Topic(name).Partitions[0].Shard
}

// replace starts nodes with empty directories, at new addresses.
func (d *drill) replace(via *member, ids ...meta.NodeID) {
	for _, id := range ids {
		d.all[id-1] = start(d.t, replacing(d.options(id, via.Addr())))
	}
}

func (d *drill) rescue(m *member, force bool, lost ...meta.NodeID) (controller.Rescued, error) {
	return controller.Rescue(d.t.Context(), controller.RescueOptions{
		FS: m.o.FS, DataDir: m.o.DataDir, Lost: lost, Begin: true, Force: force, Dial: d.network.Dial,
	})
}

func (d *drill) mustRescue(m *member, lost ...meta.NodeID) (shards []meta.ShardID, notes string) {
	d.t.Helper()
	r, err := d.rescue(m, false, lost...)
	if err != nil {
		d.t.Fatal(err)
	}
	for _, s := range r.Shards {
		shards = append(shards, s.Shard)
	}
	return shards, strings.Join(r.Notes, "\n")
}

func TestRepeatedRescueIsRejected(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		d.topic("t", 5, 1, 2, 3)
		d.all[0].stop()
		if _, err := d.rescue(d.all[0], true, 2, 3); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("rescue while nodes 2 and 3 run: %v", err)
		}
		d.all[1].crash()
		if _, err := d.rescue(d.all[0], true, 2, 3); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("rescue while node 3 runs: %v", err)
		}
		d.all[2].crash()
		if shards, _ := d.mustRescue(d.all[0], 2, 3); len(shards) != 2 {
			d.t.Fatalf("rescued shards %v, want the metadata and the topic's", shards)
		}
		if shards, _ := d.mustRescue(d.all[0], 2, 3); len(shards) != 0 {
			d.t.Fatalf("an immediate repetition rescued shards %v", shards)
		}
		d.all[0] = d.all[0].restart()
		d.replace(d.all[0], 2, 3)
		fullISR(d.t, d.all, "t")
		d.all[0].eventually("three voters", func() bool { return voters(d.all[0]) == 3 })
		d.all[0].stop()
		if _, err := d.rescue(d.all[0], true, 2, 3); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("rescue after the replacement: %v", err)
		}
		d.all[0] = d.all[0].restart()
		load(d.t, d.all, "t", 2)
		holds(d.t, d.all, "t", 7)
	})
}

// With five nodes, two can be replaced before the rescue. The stopped survivor learns their addresses from the others.
func TestRescueAfterReplacement(t *testing.T) {
	runDrill(t, 5, func(d *drill) {
		id := d.topic("t", 5, 1, 4, 5)
		for _, i := range []int{3, 4} {
			d.all[i].crash()
		}
		d.replace(d.all[0], 4, 5)
		d.all[0].eventually("five voters", func() bool { return voters(d.all[1]) == 5 })
		d.all[0].stop()
		if _, err := d.rescue(d.all[0], false, 3, 4, 5); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("rescue with the healthy node 3 in the list: %v", err)
		}
		if shards, _ := d.mustRescue(d.all[0], 4, 5); !slices.Equal(shards, []meta.ShardID{id}) {
			d.t.Fatalf("rescued shards %v, want only %d", shards, id)
		}
		d.all[0] = d.all[0].restart()
		load(d.t, d.all, "t", 2)
		holds(d.t, d.all, "t", 7)
	})
}

func TestRescueFindsNodesAtNewAddresses(t *testing.T) {
	runDrill(t, 5, func(d *drill) {
		d.topic("t", 1, 1, 4, 5)
		d.all[0].stop()
		for _, i := range []int{3, 4} {
			d.all[i].stop()
			d.all[i].o.Listen = "127.0.0.1:0"
			d.all[i] = d.all[i].restart()
		}
		if _, err := d.rescue(d.all[0], false, 4, 5); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("rescue while nodes 4 and 5 run at new addresses: %v", err)
		}
	})
}

func TestRescueLeavesShardsToBetterReplicas(t *testing.T) {
	runDrill(t, 5, func(d *drill) {
		d.all[0].stop()
		d.all[1].create(meta.NewTopic{Name: "late", Partitions: 1, ReplicationFactor: 1})
		for _, m := range d.all[2:] {
			m.crash()
		}
		shards, notes := d.mustRescue(d.all[0], 3, 4, 5)
		if len(shards) != 0 || !strings.Contains(notes, "the metadata is skipped: node 2") {
			d.t.Fatalf("on the lagging node: shards %v, notes %q", shards, notes)
		}
		d.all[1].stop()
		if shards, _ = d.mustRescue(d.all[1], 3, 4, 5); !slices.Contains(shards, meta.MetadataShard) {
			d.t.Fatalf("on the newest node: shards %v", shards)
		}
		d.all[1] = d.all[1].restart()
		shards, notes = d.mustRescue(d.all[0], 3, 4, 5)
		if len(shards) != 0 || !strings.Contains(notes, "node 2 leads") {
			d.t.Fatalf("after the rescue on node 2: shards %v, notes %q", shards, notes)
		}
		if d.all[0].restart().Image().Topic("late") == nil {
			d.t.Fatal("the topic that only node 2 knew is lost")
		}
	})
}

// A node that requires TLS, or one that hangs, accepts the connection and does not identify itself.
func TestRescueRejectsUnidentifiedListeners(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		for _, m := range d.all {
			m.crash()
		}
		l, err := d.network.Listen(d.all[1].o.Listen)
		if err != nil {
			d.t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		if _, err := d.rescue(d.all[0], false, 2, 3); !errors.Is(err, controller.ErrNotLost) {
			d.t.Fatalf("without force: %v", err)
		}
		if r, err := d.rescue(d.all[0], true, 2, 3); err != nil || len(r.Shards) != 1 || len(r.Notes) != 1 {
			d.t.Fatalf("with force: %+v, %v", r, err)
		}
	})
}

func TestRescueNamesAnUnknownNode(t *testing.T) {
	runDrill(t, 3, func(d *drill) {
		d.topic("t", 1, 1, 2, 3)
		for _, m := range d.all {
			m.crash()
		}
		shards, notes := d.mustRescue(d.all[0], 2, 4)
		if len(shards) != 0 || notes != "node 4 in --lost is unknown to this node: check the id" {
			d.t.Errorf("rescued shards %v; notes: %q", shards, notes)
		}
	})
}

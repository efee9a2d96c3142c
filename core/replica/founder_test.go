package replica

import (
	"fmt"
	"testing"
	"testing/synctest"

	"sluice/core/controller"
	"sluice/core/internal/memnet"
	"sluice/core/meta"
	"sluice/core/vfs"
)

// A founder that has missed a shard's first election must vote, or two of three replicas cannot elect a leader.
func TestLateFounderVotes(t *testing.T) {
	t.Parallel()
	all := trio(t)
	all[2].stop()
	all[0].create(meta.NewTopic{
		Name: "late", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {1, 2, 3}},
	})
	served(t, all[:2], "late")
	id := all[0].Image().Topic("late").Partitions[0].Shard
	all[0].eventually("the report of the first leader", func() bool { return all[0].Image().Shard(id).Term > 0 })

	all[1].crash()
	all[0].crash()
	first, late := launch(t, all[0].o), launch(t, all[2].o)
	first.awaitReady().eventually("an election with the late founder's vote", func() bool {
		g, open := first.Groups().Group(id)
		if !open {
			return false
		}
		_, serves := g.Serving()
		return serves
	})
	late.awaitReady()
}

// A founder that is drained before it has ever opened the shard stays a voter until a leader has removed it.
func TestLateFounderOpensAShardThatItIsLeaving(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.stop()
	self, other := []meta.Server{m.Server()}, []meta.Server{{Node: 2}}
	if !m.shallOpen(m.Image(), &meta.Shard{ID: 99, Term: 2, Founding: self, Voters: other, Leaving: self}) {
		t.Error("a founder does not open a shard that still needs its vote")
	}
	if m.shallOpen(m.Image(), &meta.Shard{ID: 99, Term: 2, Founding: self, Voters: other}) {
		t.Error("a founder opens a shard that has removed it")
	}
	if m.shallOpen(m.Image(), &meta.Shard{ID: 99, Term: 2, Founding: other, Voters: other, Leaving: self}) {
		t.Error("a node opens a shard that it is leaving, and that has never counted on it")
	}
}

// A founder whose Raft directories were deleted has acknowledged entries, and must not return as an empty voter.
func TestFounderThatLostItsReplicaIsNotLate(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.create(plain("t"))
	served(t, []*member{m}, "t")
	s := m.Image().Shard(m.Image().Topic("t").Partitions[0].Shard)
	m.stop()
	if err := m.o.FS.RemoveAll("/data/shards"); err != nil {
		t.Fatal(err)
	}
	if m.isLateFounder(s) {
		t.Error("a founder that has the shard's partitions may bootstrap its replica again")
	}
	for i := range m.Image().Topic("t").Partitions {
		if err := m.o.FS.RemoveAll(fmt.Sprint("/data/t-", i)); err != nil {
			t.Fatal(err)
		}
	}
	if !m.isLateFounder(s) {
		t.Error("a founder without a trace of the shard may not bootstrap its replica")
	}
}

// A partition that was moved while the node was down still has a directory there, which belongs to its old shard.
func TestLateFounderWithDirectoriesOfAnotherShard(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.create(plain("t"))
	served(t, []*member{m}, "t")
	topic := m.Image().Topic("t")
	s := m.Image().Shard(topic.Partitions[0].Shard)
	m.stop()
	removeAll(t, m.o.FS, fmt.Sprint("/data/shards/", s.ID))
	for i := range topic.Partitions {
		text := fmt.Sprintf("version: 0\ntopic_id: %s\nindex: %d\nshard: 99\n", topic.ID, i)
		if err := vfs.WriteFile(m.o.FS, fmt.Sprintf("/data/t-%d/partition.metadata", i), []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	if m.isLateFounder(s) {
		t.Error("a founder that has lost the old shard's replica may bootstrap the new one")
	}
	if err := m.o.FS.MkdirAll("/data/shards/99"); err != nil {
		t.Fatal(err)
	}
	if !m.isLateFounder(s) {
		t.Error("a founder that has only the old shard's directories may not bootstrap its replica")
	}
}

// Node 3 loses its power before the partition's first checkpoint, so the directory no longer names its shard. A move
// then founds a shard with node 3, and one of the other two fails before node 3 returns.
func TestLateFounderVotesAfterAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		connect := func(o *Options) { o.OpenListener, o.Dial = network.Listen, network.Dial }
		all := trio(t, connect)
		fourth := options(4, all[0].Addr())
		connect(&fourth)
		all = append(all, start(t, fourth))
		createOn(t, all, 1, 2, 3)
		fill(t, all, "t", 3)
		holds(t, all, "t", 3)
		all[2].crash()
		cutTo(t, all[2].o.FS, "/data/t-0/partition.metadata", 0)
		running := others(all, all[2])
		begin(t, all[0], controller.Reassignment{Topic: "t", Index: 0, Replicas: []meta.NodeID{4, 1, 3}})
		all[0].eventually("the move", func() bool { return all[0].Image().Topic("t").Partitions[0].Arrived != 0 })
		id := all[0].Image().Topic("t").Partitions[0].Shard
		served(t, running, "t")

		all[3].crash()
		all[0].eventually("the loss of the leader", func() bool {
			_, _, led := all[0].replica(id).group.Leader()
			return !led
		})
		late := all[2].restart()
		all[0].eventually("an election with the late founder's vote", func() bool { return all[0].servingTerm(id) > 0 })
		holds(t, []*member{all[0], late}, "t", 3)
	})
}

// Node 3 has acknowledged records with node 1, and loses its Raft directories in a power cut. It must not elect node 2.
func TestFounderThatLostItsReplicaInAPowerCutDoesNotVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := new(memnet.Network)
		all := trio(t, func(o *Options) { o.OpenListener, o.Dial = network.Listen, network.Dial })
		id := createOn(t, all, 1, 2, 3)
		all[0].create(meta.NewTopic{Name: "other", Partitions: 3, ReplicationFactor: 1})
		served(t, all, "other")
		all[1].stop()
		fill(t, []*member{all[0], all[2]}, "t", 3)
		all[2].crash()
		all[0].crash()
		cutTo(t, all[2].o.FS, "/data/t-0/partition.metadata", 0)
		for _, suffix := range []string{"", ".mark", ".boot"} {
			removeAll(t, all[2].o.FS, fmt.Sprint("/data/shards/", id, suffix))
		}
		behind, empty := launch(t, all[1].o), launch(t, all[2].o)
		behind.awaitReady()
		empty.awaitReady().eventually("the open replica", func() bool { return empty.replica(id) != nil })
		if !empty.isEmpty(id) {
			t.Fatal("the replica that lost its log is a voter")
		}
		holds(t, []*member{all[0].restart(), behind, empty}, "t", 3)
	})
}

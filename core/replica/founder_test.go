package replica

import (
	"fmt"
	"testing"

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

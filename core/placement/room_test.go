package placement

import (
	"strings"
	"testing"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

func TestPartitionsNeedRoom(t *testing.T) {
	topic := func(name string, partitions int32) meta.NewTopic {
		return meta.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: 3}
	}
	for _, test := range []struct {
		name    string
		room    map[meta.NodeID]Room
		more    int32
		refusal string
	}{
		{"one full disk of three", map[meta.NodeID]Room{2: {Full: true, Partitions: 1}}, 5, ""},
		{"two full disks of three", map[meta.NodeID]Room{2: {Full: true}, 3: {Full: true}}, 1, "no space or no inodes"},
		{"just enough inodes", map[meta.NodeID]Room{3: {Partitions: 15}}, 5, ""},
		{"too few inodes on one node", map[meta.NodeID]Room{3: {Partitions: 15}}, 6,
			"node 3 has inodes for 5 more partitions, but 6 are needed"},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(3)
			w.create(topic("old", 10))
			planner := func() *Planner { return w.planner().WithRoom(func(id meta.NodeID) Room { return test.room[id] }) }
			_, extended := planner().CreatePartitions(&CreatePartitionsRequest{Name: "old", Count: 10 + test.more})
			var created *kcode.Refusal
			if c := planner().CreateTopics([]meta.NewTopic{topic("new", test.more)}); len(c.Refused) > 0 {
				created = c.Refused[0].Err
			}
			for _, got := range []*kcode.Refusal{created, extended} {
				if (got != nil) != (test.refusal != "") || got != nil && (got.Code != kcode.StorageError || !strings.Contains(got.Message, test.refusal)) {
					t.Errorf("refused with %v, want %q", got, test.refusal)
				}
			}
		})
	}
}

func TestTopicsOfOneRequestShareTheRoom(t *testing.T) {
	planner := newWorld(1).planner().WithRoom(func(meta.NodeID) Room { return Room{Partitions: 7} })
	small := meta.NewTopic{Name: "d", Partitions: 1, ReplicationFactor: 1}
	c := planner.CreateTopics([]meta.NewTopic{plain("a"), plain("b"), plain("c"), small})
	if len(c.Topics) != 3 || len(c.Refused) != 1 || c.Refused[0].Name != "c" {
		t.Errorf("%d topics planned, refused %+v: want c refused", len(c.Topics), c.Refused)
	}
}

func TestNewPartitionsAvoidADiskNearItsReserve(t *testing.T) {
	w := newWorld(5)
	w.create(meta.NewTopic{Name: "old", Partitions: 10, ReplicationFactor: 3})
	planner := w.planner().WithRoom(func(id meta.NodeID) Room {
		if id == 2 {
			return Room{Space: &Space{Spare: 1 << 20}}
		}
		return Room{Space: &Space{Spare: 1 << 30}}
	})
	c := planner.CreateTopics([]meta.NewTopic{{Name: "new", Partitions: 10, ReplicationFactor: 3}})
	if len(c.Topics) != 1 {
		t.Fatalf("refused: %+v", c.Refused)
	}
	for _, id := range c.Topics[0].Shards {
		for _, v := range planner.place.voters[id] {
			if v.Node == 2 {
				t.Errorf("shard %d, with a replica on node 2, got a partition", id)
			}
		}
	}
}

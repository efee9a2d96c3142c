package cluster

import (
	"strings"
	"testing"

	"sluice/core/meta"
	"sluice/core/replica"
)

func TestLevelText(t *testing.T) {
	if got := levelText(&replica.Overview{Level: 5,
		Newest: 6}); got != "format level 5 (`sluice cluster finalize` raises it to 6)" {
		t.Errorf("before an upgrade is finalised: %q", got)
	}
}

func TestClusterProgress(t *testing.T) {
	o := &replica.Overview{
		Nodes: []replica.NodeOverview{{ID: 1, Replicas: 2, Leaders: 1, Metadata: "voter"}},
		Shards: []replica.ShardOverview{{
			ID: 3, Leader: 1, Replicas: []meta.NodeID{2}, InSync: []meta.NodeID{1}, Adding: []meta.NodeID{2},
			Removing: []meta.NodeID{1},
			Copies:   []replica.CopyOverview{{Node: 2, BytesLeft: 3 << 20, BytesPerSecond: 1536}},
		}},
	}
	if text, done := drainText(o, 1); done ||
		text != "node 1: 2 replicas left, including 1 leader(s); 1 shards moving, 3.0 MiB left at 1.5 KiB/s" {
		t.Errorf("%q %t", text, done)
	}
	if text, done := moveText(o, 3, []int32{2}); done ||
		text != "shard 3: leader 1, in-sync replicas 1, replica moves: +2 -1 2: 3.0 MiB left at 1.5 KiB/s" {
		t.Errorf("%q %t", text, done)
	}
	if text, done := moveText(o, 3, []int32{4}); !done || !strings.Contains(text, "changed the target nodes to 2") {
		t.Errorf("%q %t", text, done)
	}
	o.Nodes[0].Replicas = 0
	if text, done := drainText(o, 1); done || !strings.Contains(text, "transferring its voter role") {
		t.Errorf("%q %t", text, done)
	}
	o.Nodes[0].Metadata = "follower"
	if _, done := drainText(o, 1); !done {
		t.Error("an empty node is not empty")
	}
	if _, done := drainText(o, 7); !done {
		t.Error("a node that was removed meanwhile is waited for")
	}
}

func TestDrainOfADeadNode(t *testing.T) {
	o := &replica.Overview{
		Nodes:  []replica.NodeOverview{{ID: 1, State: "dead", Replicas: 3, Deleting: 2, Metadata: "voter"}},
		Shards: []replica.ShardOverview{{ID: 7, Leader: meta.NoNode, Replicas: []meta.NodeID{1}}},
	}
	if text, done := drainText(o, 1); done || !strings.Contains(text, "\nshard 7 waits for a leader") {
		t.Errorf("with the only replica of a shard: %q %t", text, done)
	}
	o.Shards, o.Nodes[0].Deleting = nil, 3
	if text, done := drainText(o, 1); !done || !strings.Contains(text, "sluice cluster remove 1 --force") {
		t.Errorf("with replicas that only wait for their deletion: %q %t", text, done)
	}
}

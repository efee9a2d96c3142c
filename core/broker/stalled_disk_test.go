package broker

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/vfs"
)

// A node that waits for its disk never learns of newer leaders. It must stop naming itself, and must not keep the
// shards that have nothing to write: their requests depend on coordinators that it can no longer find.
func TestNodeWithStalledDiskGivesUpAllShards(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	c.create("orders", 6, nil)
	led := map[int32][]int32{}
	for p := range int32(6) {
		leader := c.steady("orders", p)
		led[leader] = append(led[leader], p)
	}
	victim := c.node(c.steady("orders", 0))
	partitions := victim.ctl.Image().Topic("orders").Partitions
	inAnotherShard := func(p int32) bool { return partitions[p].Shard != partitions[0].Shard }
	if !slices.ContainsFunc(led[int32(victim.id)], inAnotherShard) {
		t.Fatalf("node %d leads only one shard: %v", victim.id, led)
	}
	resume := stallDisk(victim)
	defer resume()
	producer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	producer.Produce(t.Context(), &kgo.Record{Topic: "orders", Partition: 0}, nil)

	for _, n := range c.nodes {
		for _, p := range partitions {
			c.await("no node names the stalled one as a leader", func() bool {
				leader, _, ok := n.ctl.LeaderOf(p.Shard)
				return ok && leader != victim.id || !ok && n == victim
			})
		}
	}
	fenced := func() bool {
		n, _ := c.nodes[int(victim.id)%len(c.nodes)].ctl.Image().Node(victim.id)
		return n.Fenced
	}
	c.await("the stalled node is fenced", fenced)
	resume()
	c.await("the node is unfenced", func() bool { return !fenced() })
}

// No other node can take over a shard with one replica, so its node stays the leader and can still serve reads.
func TestNodeWithStalledDiskKeepsUnreplicatedShards(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	controller, _ := c.nodes[0].ctl.Leader()
	if _, err := c.admin().CreateTopic(testContext(t), 3, 1, nil, "single"); err != nil {
		t.Fatal(err)
	}
	c.known("single")
	p := int32(0)
	for c.steady("single", p) == int32(controller) {
		p++
	}
	victim := c.node(c.steady("single", p))
	defer stallDisk(victim)()
	producer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	producer.Produce(t.Context(), &kgo.Record{Topic: "single", Partition: p}, nil)
	c.await("the stall is detected", victim.ctl.Groups().DiskStalled)

	if leader, _, ok := victim.ctl.LeaderOf(victim.ctl.Image().Topic("single").Partitions[p].Shard); !ok {
		t.Errorf("node %d no longer names itself as the leader", leader)
	}
	if got := listedBy(victim); !slices.Contains(got, int32(victim.id)) {
		t.Errorf("node %d lists only the nodes %v", victim.id, got)
	}
}

func listedBy(n *testNode) (ids []int32) {
	req := kmsg.NewPtrMetadataRequest()
	req.Version, req.Topics = 12, []kmsg.MetadataRequestTopic{}
	for _, b := range ask[*kmsg.MetadataResponse](dialRaw(n.t, n.kafka), req).Brokers {
		ids = append(ids, b.NodeID)
	}
	slices.Sort(ids)
	return ids
}

// A node that waits for its disk never learns that a fenced node is back. Its clients must still find that node.
func TestNodeWithStalledDiskSendsClientsElsewhere(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(n *testNode) { n.fs = vfs.NewFault(n.fs) })
	c.create("orders", 1, nil)
	victim, stopped := c.nodes[1], c.nodes[2]
	if err := stopped.stop(); err != nil {
		t.Fatal(err)
	}
	c.await("the stopped node is fenced", func() bool {
		n, _ := victim.ctl.Image().Node(stopped.id)
		return n.Fenced
	})
	defer stallDisk(victim)()
	c.client(kgo.DisableIdempotentWrite()).Produce(t.Context(), &kgo.Record{Topic: "orders"}, nil)
	c.await("the stall is detected", victim.ctl.Groups().DiskStalled)
	c.await("it lists the other nodes", func() bool { return slices.Equal(listedBy(victim), []int32{1, 3}) })
}

package broker

import (
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/controller"
	"sluice/core/meta"
)

func TestClientsAreNotSentToLostNodes(t *testing.T) { simulated(t, testClientsAreNotSentToLostNodes) }

func testClientsAreNotSentToLostNodes(t *testing.T) {
	c := startCluster(t, 3)
	survivor := c.nodes[0]
	elsewhere := meta.NewTopic{
		Name: "elsewhere", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {3}},
	}
	if err := survivor.ctl.CreateTopics(testContext(t), []meta.NewTopic{elsewhere}, false)[0].Err; err != nil {
		t.Fatal(err)
	}
	c.fill("elsewhere", 1)
	shard := survivor.ctl.Image().Topic("elsewhere").Partitions[0].Shard
	c.await("the leader's report", func() bool { return survivor.ctl.Image().Shard(shard).Leader == 3 })
	// The survivor stops first, so that its metadata has the other nodes as alive.
	if err := survivor.stop(); err != nil {
		t.Fatal(err)
	}
	c.stop()
	if _, _, err := controller.Survivors(survivor.fs, survivor.dir, []meta.NodeID{2, 3}, true); err != nil {
		t.Fatal(err)
	}
	survivor.start()
	expectNodes := func(want ...int32) {
		t.Helper()
		resp, err := kmsg.NewPtrMetadataRequest().RequestWith(testContext(t), c.client().SeedBrokers()[0])
		if err != nil {
			t.Fatal(err)
		}
		var listed []int32
		for _, b := range resp.Brokers {
			listed = append(listed, b.NodeID)
		}
		slices.Sort(listed)
		if !slices.Equal(listed, want) {
			t.Errorf("the listed nodes are %v, want %v", listed, want)
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if p.Leader >= 0 && !slices.Contains(want, p.Leader) {
					t.Errorf("the lost node %d leads %s", p.Leader, *topic.Topic)
				}
			}
		}
	}
	expectNodes(1)

	replacement := c.nodes[1]
	if err := os.RemoveAll(replacement.dir); err != nil {
		t.Fatal(err)
	}
	replacement.replace = true
	replacement.start()
	expectNodes(1, 2)
}

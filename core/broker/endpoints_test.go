package broker

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestListeners reaches a cluster through two listeners. Node 3 has only one, as while the second is being introduced.
func TestListeners(t *testing.T) { simulated(t, testListeners) }

func testListeners(t *testing.T) {
	c := startClusterWith(t, 3, func(n *testNode) {
		if n.id < 3 {
			n.outside = "127.0.0.1:0"
		}
	})
	c.create("t", 12, nil)
	at := map[string]map[int32]string{"PLAINTEXT": {}, "OUTSIDE": {}}
	for _, n := range c.nodes {
		at["PLAINTEXT"][int32(n.id)] = n.kafka
		if n.outside != "" {
			at["OUTSIDE"][int32(n.id)] = n.outside
		}
	}
	for name, want := range at {
		raw := dialRaw(t, want[1])
		m := kmsg.NewPtrMetadataRequest()
		m.Version, m.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("t")}}
		got := ask[*kmsg.MetadataResponse](raw, m)
		if len(got.Brokers) != len(want) {
			t.Errorf("%s: %d nodes, want %d", name, len(got.Brokers), len(want))
		}
		for _, b := range got.Brokers {
			if e := (endpoint{b.Host, b.Port}); e.String() != want[b.NodeID] {
				t.Errorf("%s: node %d is at %s, want %s", name, b.NodeID, e, want[b.NodeID])
			}
		}
		errors := map[string]int{}
		for _, p := range got.Topics[0].Partitions {
			if _, ok := want[p.Leader]; ok != (p.ErrorCode == 0) {
				t.Errorf("%s: partition %d is led by %d, error %s", name, p.Partition, p.Leader, errorName(p.ErrorCode))
			}
			errors[errorName(p.ErrorCode)]++
		}
		if led := errors["LISTENER_NOT_FOUND"]; (led > 0) != (name == "OUTSIDE") {
			t.Errorf("%s: %v", name, errors)
		}
		d := kmsg.NewPtrDescribeClusterRequest()
		if got := ask[*kmsg.DescribeClusterResponse](raw, d); len(got.Brokers) != len(want) {
			t.Errorf("%s: DescribeCluster has %d nodes, want %d", name, len(got.Brokers), len(want))
		}
	}
	// A client that can reach nothing but the second listener reads and writes there.
	partition := int32(-1)
	for p := range int32(12) {
		if c.steady("t", p) != 3 {
			partition = p
		}
	}
	client := c.client(kgo.SeedBrokers(c.nodes[1].outside), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := client.ProduceSync(testContext(t), &kgo.Record{Topic: "t", Partition: partition, Value: []byte("v")}).FirstErr(); err != nil {
		t.Error(err)
	}
	told, err := kadm.NewClient(client).ListBrokers(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range told {
		if e := (endpoint{b.Host, b.Port}); e.String() != at["OUTSIDE"][b.NodeID] {
			t.Errorf("the client is told %s for node %d", e, b.NodeID)
		}
	}
}

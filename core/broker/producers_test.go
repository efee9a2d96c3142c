package broker

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// producersOf asks a node what partition 0 of a topic remembers, of the ids when any are given.
func producersOf(c *rawConn, topic string, partition int32, ids ...int64) kmsg.DescribeProducersResponseTopicPartition {
	c.t.Helper()
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	var value []byte
	for _, id := range ids {
		value = binary.BigEndian.AppendUint64(value, uint64(id))
	}
	if ids != nil {
		req.UnknownTags.Set(producersTag, value)
	}
	return ask[*kmsg.DescribeProducersResponse](c, req).Topics[0].Partitions[0]
}

func TestDescribeProducers(t *testing.T) { simulated(t, testDescribeProducers) }

func testDescribeProducers(t *testing.T) {
	c := startCluster(t, 3)
	c.create("told", 1, nil)
	leader := c.steady("told", 0)
	conn := dialRaw(t, c.node(leader).kafka)
	for _, b := range []struct {
		producer int64
		epoch    int16
		sequence int32
	}{{41, 0, 0}, {42, 3, 0}, {41, 0, 10}, {42, 4, 0}} {
		if p := conn.produce(produceRequest(9, "told", [16]byte{}, 0, sequenced(b.producer, b.epoch, b.sequence, 10))); p.ErrorCode != 0 {
			t.Fatalf("%+v: %+v", b, p)
		}
	}
	want := map[int64]string{41: "epoch 0, sequence 19", 42: "epoch 4, sequence 9"}
	check := func(who string, p kmsg.DescribeProducersResponseTopicPartition, ids ...int64) string {
		if p.ErrorCode != 0 || len(p.ActiveProducers) != len(ids) {
			return fmt.Sprintf("%s: %+v", who, p)
		}
		for i, a := range p.ActiveProducers {
			got := fmt.Sprintf("epoch %d, sequence %d", a.ProducerEpoch, a.LastSequence)
			if a.ProducerID != ids[i] || got != want[ids[i]] || a.LastTimestamp < 0 || a.CurrentTxnStartOffset != -1 || a.CoordinatorEpoch != -1 {
				return fmt.Sprintf("%s: %+v, want producer %d with %s", who, a, ids[i], want[ids[i]])
			}
		}
		return ""
	}
	for _, wrong := range []string{
		check("the leader", producersOf(conn, "told", 0), 41, 42),
		check("one producer", producersOf(conn, "told", 0, 42), 42),
		check("one that is not known", producersOf(conn, "told", 0, 7)),
		check("no producer named", producersOf(conn, "told", 0, []int64{}...), 41, 42),
	} {
		if wrong != "" {
			t.Error(wrong)
		}
	}
	for _, n := range c.nodes {
		p := producersOf(dialRaw(t, n.kafka), "told", 0)
		if wrong := check(fmt.Sprintf("node %d", n.id), p, 41, 42); wrong != "" {
			t.Error(wrong)
		}
	}
	for _, unknown := range []kmsg.DescribeProducersResponseTopicPartition{producersOf(conn, "told", 1), producersOf(conn, "untold", 0)} {
		if errorName(unknown.ErrorCode) != "UNKNOWN_TOPIC_OR_PARTITION" {
			t.Errorf("what does not exist: %+v", unknown)
		}
	}
	topics := kadm.TopicsSet{}
	topics.Add("told", 0)
	described, err := c.admin().DescribeProducers(testContext(t), topics)
	if err != nil {
		t.Fatal(err)
	}
	if got := described["told"].Partitions[0].ActiveProducers; len(got) != 2 || got[41].LastSequence != 19 {
		t.Errorf("the admin client read %+v", described)
	}
}

// An answer that would be too large says so instead of taking the node's memory.
func TestDescribeProducersOfTooMany(t *testing.T) {
	c := startCluster(t, 1)
	c.create("told", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka)
	for id := range int64(600) {
		if p := conn.produce(produceRequest(9, "told", [16]byte{}, 0, sequenced(id+1, 0, 0, 1))); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	req.Topics = []kmsg.DescribeProducersRequestTopic{{Topic: "told", Partitions: make([]int32, describedProducersMax/600+2)}}
	got := ask[*kmsg.DescribeProducersResponse](conn, req).Topics[0].Partitions
	first, last := got[0], got[len(got)-1]
	if first.ErrorCode != 0 || len(first.ActiveProducers) != 600 {
		t.Errorf("the first: error %d, %d producers", first.ErrorCode, len(first.ActiveProducers))
	}
	if errorName(last.ErrorCode) != "INVALID_REQUEST" || last.ErrorMessage == nil || len(last.ActiveProducers) != 0 {
		t.Errorf("the last: error %d, %d producers", last.ErrorCode, len(last.ActiveProducers))
	}
}

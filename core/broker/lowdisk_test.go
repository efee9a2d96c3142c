package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/vfs"
)

func TestProduceWaitsForADisk(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			simulated(t, func(t *testing.T) { produceWaitsForADisk(t, nodes) })
		})
	}
}

// produceWaitsForADisk has disks run low and then full, those of the followers where there are any: one of three holds nobody up. With two produce is
// refused by name, fetches and offsets go on, until the latter are refused as well; and a producer that kept trying loses nothing and doubles nothing.
func produceWaitsForADisk(t *testing.T, nodes int) {
	var disks []*vfs.Fault
	c := startClusterWith(t, nodes, func(n *testNode) {
		disk := vfs.NewFault(n.fs)
		disk.SetFree(1 << 40)
		disks = append(disks, disk)
		n.fs, n.reserve = disk, 64<<20
	})
	c.create("readings", 1, nil)
	ctx := testContext(t)
	sent := map[string]bool{"before": true}
	producer := c.client(kgo.DefaultProduceTopic("readings"))
	if err := producer.ProduceSync(ctx, kgo.StringRecord("before")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	commit := func(at int64) {
		t.Helper()
		offsets := make(kadm.Offsets)
		offsets.AddOffset("readings", 0, at, -1)
		c.eventually(func(ctx context.Context, adm *kadm.Client) error {
			return adm.CommitAllOffsets(ctx, "readers", offsets)
		})
	}
	commit(0)
	again := sequenced(1<<40, 0, 0, 1) // is taken once, however often it comes
	sent["0"] = true
	leader := c.steady("readings", 0)
	conn := dialRaw(t, c.node(leader).kafka)
	var low []*vfs.Fault
	for i, disk := range disks {
		if nodes == 1 || int32(i) != leader-1 {
			low = append(low, disk)
		}
	}
	setFree := func(free int64) {
		for _, disk := range low {
			disk.SetFree(free)
		}
	}
	id := conn.topicID("readings")
	var p kmsg.ProduceResponseTopicPartition
	produce := func(want int16) {
		t.Helper()
		c.without("the answer "+errorName(want), func() string { // what is not heard of for seconds holds nobody up, and leaders change
			if p = conn.produce(produceRequest(13, "readings", id, 0, again)); p.ErrorCode != want {
				return fmt.Sprintf("%+v", p)
			}
			return ""
		})
	}
	produce(kcode.None)

	if nodes == 3 {
		low[0].SetFree(40 << 20)
		c.await("the leader to know of one", func() bool {
			var out strings.Builder
			c.node(leader).ctl.WritePrometheus(&out)
			return strings.Contains(out.String(), "sluice_controller_low_disks 1\n")
		})
		produce(kcode.None)
	}
	setFree(40 << 20)
	shardID := c.node(leader).ctl.Image().Topic("readings").Partitions[0].Shard
	c.await("the leader to know", func() bool { _, low := c.node(leader).ctl.LowDisk(shardID); return low })
	produce(kcode.NotEnoughReplicas)
	if p.BaseOffset != -1 || p.ErrorMessage == nil {
		t.Fatalf("produce to a low disk: %+v", p)
	}
	for _, part := range []string{"The disk of node ", " is low on space: ", "40.0 MiB free", "64.0 MiB",
		"delete topics or records"} {
		if !strings.Contains(*p.ErrorMessage, part) {
			t.Errorf("the message lacks %q: %s", part, *p.ErrorMessage)
		}
	}
	var metrics strings.Builder
	c.node(leader).broker.WritePrometheus(&metrics)
	if !strings.Contains(metrics.String(), "sluice_broker_produce_refused_low_disk_total 1\n") {
		t.Errorf("the refusal is not counted:\n%s", &metrics)
	}
	var promises []<-chan error
	for i := range 20 { // an idempotent producer keeps them, in order
		value, done := fmt.Sprint("meanwhile ", i), make(chan error, 1)
		sent[value] = true
		producer.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) { done <- err })
		promises = append(promises, done)
	}
	commit(1)
	fetch := func(what string) {
		t.Helper()
		c.without(what, func() string {
			if f := conn.fetch(fetchOne(13, "readings", id, 0, 0)); f.ErrorCode != kcode.None || f.HighWatermark < 2 || len(f.RecordBatches) == 0 {
				return fmt.Sprintf("%+v", f)
			}
			return ""
		})
	}
	fetch("a fetch from a low disk")

	setFree(10 << 20)
	offsets := meta.TopicID(conn.topicID(meta.OffsetsTopic))
	for _, n := range c.nodes {
		partitions := n.ctl.Image().TopicByID(offsets).Partitions
		at := partitions[coordinator.PartitionOf("readers", len(partitions))].Shard
		c.await("all to know", func() bool { _, full := n.ctl.FullDisk(at); return full })
	}
	c.without("the refusal of a commit to a full disk", func() string {
		if code := c.commitRaw("readers", "readings", id); code != kcode.CoordinatorNotAvailable {
			return fmt.Sprintf("it is answered %s", errorName(code))
		}
		return ""
	})
	fetch("a fetch from a full disk")

	setFree(1 << 40)
	for i, done := range promises {
		if err := <-done; err != nil {
			t.Fatalf("record %d: %v", i, err)
		}
	}
	commit(2)
	consumeExactly(ctx, t, c, "readings", sent)
}

// TestWhatFollowsARefusedBatchWaits has a batch refused: what follows it waits, whatever else goes on, until it comes again.
func TestWhatFollowsARefusedBatchWaits(t *testing.T) {
	var r refusedBatches
	leaderEpoch := int32(3)
	here, there := partition.Key{Index: 1}, partition.Key{Index: 2}
	at := func(epoch int16, sequence int32) record.Batch { return sequenced(7, epoch, sequence, 2) }
	expect := func(want bool, key partition.Key, b record.Batch) {
		t.Helper()
		if got := r.behind(key, leaderEpoch, b); got != want {
			t.Errorf("%v, producer %d, epoch %d, sequence %d: behind is %v", key, b.ProducerID(), b.ProducerEpoch(), b.BaseSequence(), got)
		}
	}
	expect(false, here, at(0, 2))
	r.refused(here, leaderEpoch, at(0, 4))
	r.refused(here, leaderEpoch, batch(record.None, "a")) // not idempotent
	expect(true, here, at(0, 6))
	expect(true, here, at(0, 8))
	expect(false, here, at(0, 2)) // sent again, stored long ago
	expect(false, there, at(0, 6))
	expect(false, here, sequenced(8, 0, 6, 2))
	expect(false, here, batch(record.None, "a"))
	expect(false, here, at(0, 4))
	expect(false, here, at(0, 6))
	r.refused(here, leaderEpoch, at(0, 1<<31-2))
	expect(true, here, at(0, 0)) // sequences wrap
	expect(false, here, at(1, 0))
	expect(false, here, at(1, 2))
	// Another leader took it meanwhile, and then this node leads again: the producer is far ahead and comes with nothing older.
	r.refused(here, leaderEpoch, at(1, 4))
	leaderEpoch += 2
	expect(false, here, at(1, 20))
	expect(false, here, at(1, 22))
	if n := r.count.Load(); n != 0 {
		t.Errorf("%d are kept", n)
	}
}

// TestRejectedBatchIsForgottenAfterAMove: another node accepts the rejected batch, and the partition returns to a
// shard that is still in the same term.
func TestRejectedBatchIsForgottenAfterAMove(t *testing.T) {
	simulated(t, testRejectedBatchIsForgottenAfterAMove)
}

func testRejectedBatchIsForgottenAfterAMove(t *testing.T) {
	var disks []*vfs.Fault
	c := startClusterWith(t, 3, func(n *testNode) {
		disk := vfs.NewFault(n.fs)
		disk.SetFree(1 << 40)
		disks = append(disks, disk)
		n.fs, n.reserve = disk, 64<<20
	})
	if err := c.createOn("readings", []int32{1}); err != nil {
		t.Fatal(err)
	}
	c.known("readings")
	produce := func(node, sequence int32, want int16) {
		t.Helper()
		conn := dialRaw(t, c.node(node).kafka)
		request := produceRequest(13, "readings", conn.topicID("readings"), 0, sequenced(1<<40, 0, sequence, 1))
		var code int16
		c.await("the partition's leader", func() bool {
			code = conn.produce(request).ErrorCode
			return code != kcode.NotLeaderOrFollower
		})
		if code != want {
			t.Fatalf("sequence %d on node %d: %s, want %s", sequence, node, errorName(code), errorName(want))
		}
	}
	shardID := c.node(1).ctl.Image().Topic("readings").Partitions[0].Shard
	setFree := func(bytes int64, want bool) {
		disks[0].SetFree(bytes)
		c.await("the disk's state", func() bool { _, low := c.node(1).ctl.LowDisk(shardID); return low == want })
	}
	move := func(node int32) {
		if err := c.reassign("readings", 0, node); err != nil {
			t.Fatal(err)
		}
		c.moved("readings", 0, node)
	}
	produce(1, 0, kcode.None)
	setFree(40<<20, true)
	produce(1, 1, kcode.NotEnoughReplicas)
	setFree(1<<40, false)
	move(2)
	produce(2, 1, kcode.None)
	move(1)
	produce(1, 2, kcode.None)
}

// commitRaw commits an offset with one request to the group's coordinator and returns its code, or that of the last node when none is.
func (c *testCluster) commitRaw(groupID, topic string, id [16]byte) int16 {
	c.t.Helper()
	for _, n := range c.nodes {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Version, req.Group, req.Generation = 10, groupID, -1
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: topic, TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1}}}}
		conn := dialRaw(c.t, n.kafka)
		resp := ask[*kmsg.OffsetCommitResponse](conn, req)
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != kcode.NotCoordinator {
			return code
		}
	}
	return kcode.NotCoordinator
}

// TestTopicsAreNotCreatedOnFullDisks: a replica that could not make a partition's directory would stop, with the other partitions of its shard.
func TestTopicsAreNotCreatedOnFullDisks(t *testing.T) {
	simulated(t, testTopicsAreNotCreatedOnFullDisks)
}

func testTopicsAreNotCreatedOnFullDisks(t *testing.T) {
	var disks []*vfs.Fault
	c := startClusterWith(t, 3, func(n *testNode) {
		disk := vfs.NewFault(n.fs)
		disks = append(disks, disk)
		n.fs, n.reserve = disk, 64<<20
	})
	create := func(topic meta.NewTopic, validateOnly bool) *kcode.Refusal {
		return c.nodes[0].ctl.CreateTopics(testContext(t), []meta.NewTopic{topic}, validateOnly)[0].Err
	}
	refusedOn := func(node meta.NodeID) func() bool {
		there := meta.NewTopic{Name: "there", Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]meta.NodeID{0: {node}}}
		return func() bool {
			err := create(there, true)
			return err != nil && err.Code == kcode.StorageError && strings.Contains(err.Message, fmt.Sprint("disk of node ", node))
		}
	}
	disks[2].SetFree(0)
	c.await("a refusal that names node 3", refusedOn(3))
	for _, topic := range []meta.NewTopic{{Name: "single", Partitions: 6, ReplicationFactor: 1}, {Name: "triple", Partitions: 1, ReplicationFactor: 3}} {
		if err := create(topic, false); err != nil {
			t.Fatalf("create %s beside one full disk: %v", topic.Name, err)
		}
	}
	c.known("single")
	image := c.nodes[0].ctl.Image()
	for _, p := range image.Topic("single").Partitions {
		if image.Shard(p.Shard).Preferred() == 3 {
			t.Errorf("partition %d has its only replica on the full disk", p.Index)
		}
	}

	disks[1].SetFree(0)
	c.await("a refusal that names node 2", refusedOn(2))
	if err := create(meta.NewTopic{Name: "late", Partitions: 1, ReplicationFactor: 3}, false); err == nil || err.Code != kcode.StorageError {
		t.Errorf("create on two full disks of three: %v", err)
	}
	asked := metadataRequest(12, "late")
	asked.AllowAutoTopicCreation = true
	if code := ask[*kmsg.MetadataResponse](dialRaw(t, c.nodes[0].kafka), asked).Topics[0].ErrorCode; code != kcode.LeaderNotAvailable {
		t.Errorf("a producer that asks for the topic is answered %s, and may give up", errorName(code))
	}
	disks[1].SetFree(-1)
	c.await("the topic to be created", func() bool {
		return create(meta.NewTopic{Name: "late", Partitions: 1, ReplicationFactor: 3}, false) == nil
	})
}

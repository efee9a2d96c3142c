package broker

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/record"
)

// shareClient returns a member of a share group.
func (c *testCluster) shareClient(group string, topics ...string) *kgo.Client {
	return c.client(kgo.ConsumeTopics(topics...), kgo.ShareGroup(group))
}

// setGroup changes a setting of a group.
func (c *testCluster) setGroup(group, name, value string) {
	c.t.Helper()
	p := &proof{T: c.t.(*testing.T), c: c, conn: dialRaw(c.t.(*testing.T), c.nodes[0].kafka)}
	p.must(kmsg.ConfigResourceTypeGroupConfig, group, name, value)
}

// take polls until a member has got n records, and acknowledges each as how says.
func take(ctx context.Context, t *testing.T, cl *kgo.Client, n int, how func(*kgo.Record) kgo.AckStatus) (got []string) {
	t.Helper()
	for len(got) < n {
		f := cl.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(got), n, err)
		}
		for r := range f.RecordsAll() {
			r.Ack(how(r))
			got = append(got, string(r.Value)+" "+strconv.Itoa(int(r.DeliveryCount())))
		}
		if err := cl.FlushAcks(ctx); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(got)
	return got
}

func accept(*kgo.Record) kgo.AckStatus { return kgo.AckAccept }

// TestShareGroup: two members read one partition. What one releases comes again, to anybody, and is counted.
func TestShareGroup(t *testing.T) { simulated(t, testShareGroup) }

func testShareGroup(t *testing.T) {
	c := startCluster(t, 3)
	c.create("jobs", 1, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	ctx := testContext(t)
	producer := c.client(kgo.DefaultProduceTopic("jobs"))
	for i := range 20 {
		if err := producer.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	first := c.shareClient("workers", "jobs")
	got := take(ctx, t, first, 20, func(r *kgo.Record) kgo.AckStatus {
		if r.Offset < 5 {
			return kgo.AckRelease
		}
		return kgo.AckAccept
	})
	if len(got) != 20 || got[0] != "0 1" {
		t.Fatalf("first %v", got)
	}
	first.Close()
	second := c.shareClient("workers", "jobs")
	for i, r := range take(ctx, t, second, 5, accept) { // the first member may have had them again before it closed
		if value, count, _ := strings.Cut(r, " "); value != strconv.Itoa(i) || count < "2" {
			t.Errorf("released is %s", r)
		}
	}
	c.await("all records to be done", func() bool { return c.sharedOffset("workers", "jobs") == 20 })
}

// TestShareGroupBegins: a group without a position begins where its setting says, and where an administrator says when it is empty.
func TestShareGroupBegins(t *testing.T) {
	beside(t)
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.fill("jobs", 10)
	ctx := testContext(t)
	c.setGroup("all", "share.auto.offset.reset", "earliest")
	c.setGroup("recent", "share.auto.offset.reset", "by_duration:PT1H")
	for _, group := range []string{"all", "recent"} {
		if got := take(ctx, t, c.shareClient(group, "jobs"), 10, accept); len(got) != 10 {
			t.Errorf("%s: %v", group, got)
		}
	}
	late := c.shareClient("late", "jobs")
	go late.PollFetches(ctx)
	c.await("a position", func() bool { return c.sharedOffset("late", "jobs") == 10 })
	late.Close()

	conn := dialRaw(t, c.nodes[0].kafka)
	alter := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	alter.GroupID, alter.Topics = "late", []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 7}, {Partition: 1}}},
	}
	c.await("the group to be empty", func() bool {
		return ask[*kmsg.AlterShareGroupOffsetsResponse](conn, alter).ErrorCode != kcode.NonEmptyGroup
	})
	if r := ask[*kmsg.AlterShareGroupOffsetsResponse](conn, alter); r.ErrorCode != 0 || r.Topics[0].Partitions[0].ErrorCode != 0 || r.Topics[0].Partitions[1].ErrorCode != kcode.UnknownTopicOrPartition {
		t.Fatalf("%+v", r)
	}
	again := c.shareClient("late", "jobs")
	if got := take(ctx, t, again, 3, accept); !slices.Equal(got, []string{"7 1", "8 1", "9 1"}) {
		t.Errorf("after the reset: %v", got)
	}
	again.Close()
	adm := c.admin()
	c.await("the group to be deleted", func() bool {
		r, err := adm.DeleteGroup(ctx, "late")
		return err == nil && r.Err == nil
	})
	if at := c.sharedOffset("late", "jobs"); at != -1 {
		t.Errorf("a deleted group is at %d", at)
	}
}

// TestShareGroupReadsCommitted: a group can leave out what was aborted.
func TestShareGroupReadsCommitted(t *testing.T) {
	beside(t)
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.setGroup("strict", "share.auto.offset.reset", "earliest")
	c.setGroup("strict", "share.isolation.level", "read_committed")
	ctx := testContext(t)
	producer := c.client(kgo.DefaultProduceTopic("jobs"), kgo.TransactionalID("p"))
	for i, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := producer.ProduceSync(ctx, kgo.StringRecord(strconv.Itoa(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := producer.EndTransaction(ctx, end); err != nil {
			t.Fatal(err)
		}
	}
	if got := take(ctx, t, c.shareClient("strict", "jobs"), 2, accept); !slices.Equal(got, []string{"0 1", "2 1"}) {
		t.Errorf("%v", got)
	}
	c.await("markers and aborted records to be done", func() bool { return c.sharedOffset("strict", "jobs") == 6 })
}

// TestShareGroupGivesUp: a record that nobody accepts is not delivered for ever.
func TestShareGroupGivesUp(t *testing.T) {
	beside(t)
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	c.setGroup("workers", "share.delivery.count.limit", "2")
	c.setGroup("workers", "errors.deadletterqueue.topic.name", "dlq.jobs")
	c.fill("jobs", 1)
	release := func(*kgo.Record) kgo.AckStatus { return kgo.AckRelease }
	cl := c.shareClient("workers", "jobs")
	if got := take(testContext(t), t, cl, 2, release); !slices.Equal(got, []string{"0 1", "0 2"}) {
		t.Errorf("%v", got)
	}
	c.await("the record to be given up", func() bool { return c.sharedOffset("workers", "jobs") == 1 })
	letters := c.client(kgo.ConsumeTopics("dlq.jobs"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())).PollFetches(testContext(t)).Records()
	if len(letters) != 1 || string(letters[0].Value) != "0" {
		t.Fatalf("dead letters are %+v", letters)
	}
	headers := ""
	for _, h := range letters[0].Headers {
		headers += h.Key + "=" + string(h.Value) + " "
	}
	if want := "__dlq.errors.topic=jobs __dlq.errors.partition=0 __dlq.errors.offset=0 __dlq.errors.group=workers __dlq.errors.delivery.count=2 "; !strings.HasPrefix(headers, want) {
		t.Errorf("%s", headers)
	}
}

// sharedOffset returns where a group is in the first partition of a topic.
func (c *testCluster) sharedOffset(group, topic string) int64 {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}
	resp, err := req.RequestWith(testContext(c.t), c.client())
	if err != nil {
		c.t.Fatal(err)
	}
	for _, t := range resp.Groups[0].Topics {
		if t.Topic == topic {
			return t.Partitions[0].StartOffset
		}
	}
	return -1
}

// TestNoShareGroupsBeforeTheLevel: a cluster whose upgrade is not finalised does not offer them.
func TestNoShareGroupsBeforeTheLevel(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.level = meta.LevelShares - 1 })
	for _, k := range c.nodes[0].broker.table.ApiKeys() {
		if k.ApiKey >= 76 && k.ApiKey <= 79 || k.ApiKey >= 90 {
			t.Errorf("%s is advertised", kmsg.NameForKey(k.ApiKey))
		}
	}
}

// fetchShared asks for records of the first partition.
func fetchShared(conn *rawConn, id [16]byte, epoch int32, change func(*kmsg.ShareFetchRequest)) *kmsg.ShareFetchResponse {
	return ask[*kmsg.ShareFetchResponse](conn, sharedRequest(id, epoch, change))
}

func sharedRequest(id [16]byte, epoch int32, change func(*kmsg.ShareFetchRequest)) *kmsg.ShareFetchRequest {
	req := kmsg.NewPtrShareFetchRequest()
	req.Version, req.GroupID, req.MemberID, req.ShareSessionEpoch = 2, kmsg.StringPtr("workers"), kmsg.StringPtr("member"), epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.MaxRecords, req.BatchSize = int32(2*testTimeout.Milliseconds()), 1, 1<<20, 500, 500
	if epoch == sessionEpochInitial {
		req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
	}
	change(req)
	return req
}

// TestShareRecordsLostOnTheWay: what a link has not brought to a member does not count as delivered, however often it is tried.
func TestShareRecordsLostOnTheWay(t *testing.T) {
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	producer := dialRaw(t, c.nodes[0].kafka)
	for range 10 {
		if p := producer.produce(produceRequest(9, "jobs", [16]byte{}, 0, batch(record.None, strings.Repeat("x", 90_000)))); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	id, nothing := producer.topicID("jobs"), func(*kmsg.ShareFetchRequest) {}
	for range 7 { // more than share.delivery.count.limit
		member := dialRaw(t, c.nodes[0].kafka)
		if err := member.nc.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
			t.Fatal(err)
		}
		member.send(sharedRequest(id, sessionEpochInitial, nothing))
		if _, err := member.br.Peek(1); err != nil {
			t.Fatal(err)
		}
		member.nc.Close()
	}
	gone := func() bool {
		_, sessions := c.nodes[0].broker.shares().Counts()
		return sessions == 0
	}
	for want := range int16(3) { // these get everything, and die
		c.await("the last member to be gone", gone)
		member := dialRaw(t, c.nodes[0].kafka)
		r := fetchShared(member, id, sessionEpochInitial, nothing)
		if r.ErrorCode != 0 || len(r.Topics) != 1 {
			t.Fatalf("%+v", r)
		}
		got := r.Topics[0].Partitions[0].AcquiredRecords
		if len(got) != 10 {
			t.Errorf("%d batches, want 10", len(got))
		}
		for _, b := range got {
			if b.DeliveryCount != want+1 {
				t.Errorf("delivery %d of %d is said to be number %d", want+1, b.FirstOffset, b.DeliveryCount)
			}
		}
		member.nc.Close()
	}
}

// TestShareFetchWaitsForBytes: the records stay available meanwhile.
func TestShareFetchWaitsForBytes(t *testing.T) {
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	conn, producer := dialRaw(t, c.nodes[0].kafka), dialRaw(t, c.nodes[0].kafka)
	large := batch(record.None, strings.Repeat("x", 1000))
	write := func(n int) {
		t.Helper()
		for range n {
			if p := producer.produce(produceRequest(9, "jobs", [16]byte{}, 0, large)); p.ErrorCode != 0 {
				t.Fatalf("%+v", p)
			}
		}
	}
	id := conn.topicID("jobs")
	write(1)
	got := func(r *kmsg.ShareFetchResponse) (n int64) {
		t.Helper()
		for _, topic := range r.Topics {
			for _, a := range topic.Partitions[0].AcquiredRecords {
				n += a.LastOffset - a.FirstOffset + 1
			}
		}
		if r.ErrorCode != 0 || n > 0 && len(r.Topics[0].Partitions[0].Records) != int(n)*len(large) {
			t.Errorf("%d records: %+v", n, r)
		}
		return n
	}
	if n := got(fetchShared(conn, id, sessionEpochInitial, func(*kmsg.ShareFetchRequest) {})); n != 1 {
		t.Errorf("the first request brings %d records, want 1", n)
	}
	write(1)
	if n := got(fetchShared(conn, id, 1, func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxWaitMillis = 3000, 1 })); n != 1 {
		t.Errorf("after max_wait there are %d records, want 1", n)
	}
	write(1)
	answered := make(chan int64, 1)
	go func() {
		answered <- got(fetchShared(conn, id, 2, func(r *kmsg.ShareFetchRequest) { r.MinBytes = 3 * int32(len(large)) }))
	}()
	write(2)
	if n := <-answered; n != 3 {
		t.Errorf("%d records came for min_bytes of 3", n)
	}
	write(400) // more than the first read has
	if n := got(fetchShared(conn, id, 3, func(r *kmsg.ShareFetchRequest) { r.MaxRecords = 300 })); n != 300 {
		t.Errorf("%d records came, 300 were wanted", n)
	}
	if n := got(fetchShared(conn, id, 4, func(r *kmsg.ShareFetchRequest) { r.MaxBytes = 10 * int32(len(large)) })); n != 10 {
		t.Errorf("%d records came, there was room for 10", n)
	}
}

// TestShareFetchRecordsAreNeverNull: Java and librdkafka discard a response in which a partition has null records.
func TestShareFetchRecordsAreNeverNull(t *testing.T) {
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.setGroup("workers", "share.auto.offset.reset", "earliest")
	c.fill("jobs", 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	id := conn.topicID("jobs")
	fetchShared(conn, id, sessionEpochInitial, func(*kmsg.ShareFetchRequest) {})
	acknowledged := kmsg.ShareFetchRequestTopicPartition{
		AcknowledgementBatches: []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{AcknowledgeTypes: []int8{1}}},
	}
	unknown := kmsg.ShareFetchRequestTopicPartition{Partition: 7}
	r := fetchShared(conn, id, 1, func(r *kmsg.ShareFetchRequest) {
		partitions := []kmsg.ShareFetchRequestTopicPartition{acknowledged, unknown}
		r.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: partitions}}
	})
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 2 {
		t.Fatalf("got %+v, want two partitions", r)
	}
	for _, p := range r.Topics[0].Partitions {
		if p.Records == nil || len(p.Records) > 0 {
			t.Errorf("partition %d has the records %#v, want empty ones", p.Partition, p.Records)
		}
	}
}

// TestShareGroupReadsAddedPartitions: share.auto.offset.reset=latest applies only to the partitions that a topic had
// when the group first used it.
func TestShareGroupReadsAddedPartitions(t *testing.T) {
	c := startCluster(t, 1)
	c.create("jobs", 1, nil)
	c.fill("jobs", 1)
	conn := dialRaw(t, c.nodes[0].kafka)
	id := conn.topicID("jobs")
	fetchShared(conn, id, sessionEpochInitial, func(r *kmsg.ShareFetchRequest) { r.MaxWaitMillis = 0 })
	c.await("the group to start at the end", func() bool { return c.sharedOffset("workers", "jobs") == 1 })
	if r, err := c.admin().UpdatePartitions(testContext(t), 2, "jobs"); err != nil || r.Error() != nil {
		t.Fatal(err, r.Error())
	}
	c.steady("jobs", 1)
	if p := conn.produce(produceRequest(9, "jobs", id, 1, batch(record.None, "first"))); p.ErrorCode != kcode.None {
		t.Fatalf("%+v", p)
	}
	r := fetchShared(conn, id, 1, func(r *kmsg.ShareFetchRequest) {
		r.MaxWaitMillis = int32(testTimeout.Milliseconds() / 6)
		partitions := []kmsg.ShareFetchRequestTopicPartition{{Partition: 1}}
		r.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: id, Partitions: partitions}}
	})
	if got, want := acquired(r), []string{"1:0-0"}; !slices.Equal(got, want) {
		t.Errorf("acquired %q, want %q", got, want)
	}
}

// acquired lists the records of a response as partition:first-last.
func acquired(r *kmsg.ShareFetchResponse) (list []string) {
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			for _, a := range p.AcquiredRecords {
				list = append(list, fmt.Sprintf("%d:%d-%d", p.Partition, a.FirstOffset, a.LastOffset))
			}
		}
	}
	return list
}

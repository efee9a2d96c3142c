package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/txn"
)

// olderClient has a client name its partitions itself (before KIP-890).
func olderClient() kgo.Opt { return kgo.MaxVersions(kversion.V3_7_0()) }

// transactional returns a client with a transactional id.
func (c *testCluster) transactional(id string, opts ...kgo.Opt) *kgo.Client {
	return c.client(append([]kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
}

// transact writes a value to each of some partitions in one transaction, and ends it.
func transact(t testing.TB, cl *kgo.Client, topic, value string, commit bool, partitions ...int32) {
	t.Helper()
	ctx := testContext(t)
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, cl, topic, value, partitions...)
	if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		t.Fatalf("end the transaction of %s: %v", value, err)
	}
}

func writeWithin(t testing.TB, cl *kgo.Client, topic, value string, partitions ...int32) {
	t.Helper()
	for _, p := range partitions {
		if err := cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatalf("write %s: %v", value, err)
		}
	}
}

// readCommitted reads what read_committed shows of a topic until there are n records.
func (c *testCluster) readCommitted(topic string, n int) []string {
	c.t.Helper()
	cl := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, got := testContext(c.t), []string(nil)
	for len(got) < n {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("read %q, want %d records", got, n)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d:%s", r.Partition, r.Value)) })
	}
	slices.Sort(got)
	return got
}

func TestTransactions(t *testing.T) { simulated(t, testTransactions) }

func testTransactions(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 2, nil)
	for name, opts := range map[string][]kgo.Opt{"new": nil, "older": {olderClient()}} {
		cl := c.transactional(name, opts...)
		transact(t, cl, "readings", name+"1", true, 0, 1)
		transact(t, cl, "readings", name+"2", false, 0, 1)
		transact(t, cl, "readings", name+"3", true, 1)
	}
	want := []string{"0:new1", "0:older1", "1:new1", "1:new3", "1:older1", "1:older3"}
	if got := c.readCommitted("readings", len(want)); !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

// TestOpenTransactionIsInvisible: the last stable offset stays before it, also for who asks for offsets.
func TestOpenTransactionIsInvisible(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	cl, adm := c.transactional("open"), c.admin()
	transact(t, cl, "readings", "before", true, 0)
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, cl, "readings", "open", 0)
	offset := func(list func(context.Context, ...string) (kadm.ListedOffsets, error)) int64 {
		l, err := list(testContext(t), "readings")
		if err != nil {
			t.Fatal(err)
		}
		o, _ := l.Lookup("readings", 0)
		return o.Offset
	}
	if stable, end := offset(adm.ListCommittedOffsets), offset(adm.ListEndOffsets); stable != 2 || end != 3 {
		t.Errorf("the last stable offset is %d, the end %d; want 2 and 3", stable, end)
	}
	described, err := adm.DescribeTransactions(testContext(t), "open")
	if err != nil {
		t.Fatal(err)
	}
	if got := described["open"]; got.State != "Ongoing" || !got.Topics.Lookup("readings", 0) || got.TimeoutMillis != 60_000 || got.StartTimestamp <= 0 {
		t.Errorf("described as %+v", got)
	}
	listed, err := adm.ListTransactions(testContext(t), nil, []string{"Ongoing"})
	if err != nil || len(listed) != 1 || listed["open"].State != "Ongoing" {
		t.Errorf("listed %+v, %v", listed, err)
	}
	if err := cl.EndTransaction(testContext(t), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if got := c.readCommitted("readings", 2); !slices.Equal(got, []string{"0:before", "0:open"}) {
		t.Errorf("read %q", got)
	}
}

// TestSecondProducerFencesTheFirst: what the first had open is aborted before the second begins.
func TestSecondProducerFencesTheFirst(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	for name, opts := range map[string][]kgo.Opt{"new": nil, "older": {olderClient()}} {
		first, second := c.transactional(name, opts...), c.transactional(name, opts...)
		if err := first.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeWithin(t, first, "readings", name+" lost", 0)
		transact(t, second, "readings", name, true, 0)
		err := first.EndTransaction(testContext(t), kgo.TryCommit)
		if !errors.Is(err, kerr.ProducerFenced) && !errors.Is(err, kerr.InvalidProducerEpoch) {
			t.Errorf("%s: the first producer's commit ended with %v", name, err)
		}
	}
	if got := c.readCommitted("readings", 2); !slices.Equal(got, []string{"0:new", "0:older"}) {
		t.Errorf("read %q", got)
	}
}

// TestTransactionTimesOut: a producer that is gone holds nobody up for longer than its timeout.
func TestTransactionTimesOut(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	gone := c.transactional("gone", kgo.TransactionTimeout(time.Second))
	if err := gone.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, gone, "readings", "lost", 0)
	transact(t, c.transactional("other"), "readings", "kept", true, 0)
	if got := c.readCommitted("readings", 1); !slices.Equal(got, []string{"0:kept"}) {
		t.Errorf("read %q", got)
	}
	if err := gone.EndTransaction(testContext(t), kgo.TryCommit); err == nil {
		t.Error("a transaction was committed after its timeout")
	}
}

// TestCoordinatorDiesAfterTheDecision: the next one tells the partitions.
func TestCoordinatorDiesAfterTheDecision(t *testing.T) {
	simulated(t, testCoordinatorDiesAfterTheDecision)
}

func testCoordinatorDiesAfterTheDecision(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 6, nil)
	cl := c.transactional("moving")
	want := []string{}
	for round, stopped := 0, map[int32]bool{}; round < 3; round++ {
		value := fmt.Sprint("round", round)
		transact(t, cl, "readings", value, true, 0, 1, 2, 3, 4, 5)
		for p := range 6 {
			want = append(want, fmt.Sprintf("%d:%s", p, value))
		}
		if round == 0 {
			node := c.coordinatorOf("moving")
			stopped[node] = true
			if err := c.node(node).stop(); err != nil {
				t.Fatal(err)
			}
			c.node(node).down = true
		}
	}
	slices.Sort(want)
	if got := c.readCommitted("readings", len(want)); !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

// coordinatorOf returns the node that coordinates a transactional id.
func (c *testCluster) coordinatorOf(id string) int32 {
	c.t.Helper()
	var node int32
	c.without("a coordinator", func() string {
		r := c.admin().FindTxnCoordinators(testContext(c.t), id)[id]
		node = r.NodeID
		return errorText(r.Err)
	})
	return node
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// TestHangingTransactionIsEnded: an administrator finds a transaction that no coordinator knows, and aborts it.
func TestHangingTransactionIsEnded(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	n := c.nodes[0]
	part, group, ok := n.ctl.Local(n.ctl.Image().Topic("readings").ID, 0)
	if !ok {
		t.Fatal("no replica")
	}
	b := record.NewBuilder(record.BuilderOptions{Transactional: true})
	b.SetProducer(77, 5, 0)
	b.Add(1, nil, []byte("hanging"), nil)
	if _, err := group.Propose(partition.EncodeAppend([]partition.Append{{Key: part.Key(), Batches: b.Build(nil)}})).Wait(testContext(t)); err != nil {
		t.Fatal(err)
	}
	transact(t, c.transactional("other"), "readings", "held back", true, 0)
	conn := dialRaw(t, n.kafka)
	hanging := producersOf(conn, "readings", 0, 77).ActiveProducers[0]
	if hanging.CurrentTxnStartOffset != 0 || hanging.CoordinatorEpoch != -1 {
		t.Fatalf("the producer is described as %+v", hanging)
	}
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Version = 1
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: 77, ProducerEpoch: int16(hanging.ProducerEpoch), Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "readings", Partitions: []int32{0, 9}}},
	}}
	got := ask[*kmsg.WriteTxnMarkersResponse](conn, req).Markers[0].Topics[0].Partitions
	if got[0].ErrorCode != kcode.None || got[1].ErrorCode != kcode.UnknownTopicOrPartition {
		t.Errorf("answered %+v", got)
	}
	if got := c.readCommitted("readings", 1); !slices.Equal(got, []string{"0:held back"}) {
		t.Errorf("read %q", got)
	}
}

// TestTransactionsWaitForTheLevel: an older release beside would not understand them.
func TestTransactionsWaitForTheLevel(t *testing.T) {
	c := startClusterWith(t, 1, func(n *testNode) { n.level = meta.LevelTransactions - 1 })
	conn := dialRaw(t, c.nodes[0].kafka)
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version, versions.ClientSoftwareName, versions.ClientSoftwareVersion = 3, "test", "1"
	resp := ask[*kmsg.ApiVersionsResponse](conn, versions)
	for _, k := range resp.ApiKeys {
		if k.ApiKey >= 24 && k.ApiKey <= 28 || k.ApiKey == 65 || k.ApiKey == 66 {
			t.Errorf("%s is offered", kmsg.NameForKey(k.ApiKey))
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "transaction.version" {
			t.Error("transaction.version is offered")
		}
	}
	init := kmsg.NewPtrInitProducerIDRequest()
	init.Version, init.TransactionalID = 4, kmsg.StringPtr("tx")
	if resp := ask[*kmsg.InitProducerIDResponse](conn, init); resp.ErrorCode != kcode.UnsupportedVersion {
		t.Errorf("a transactional producer is answered %+v", resp)
	}
}

// TestProduceOutsideOfATransaction: a transactional batch that no coordinator knows of would hold readers up for ever.
func TestProduceOutsideOfATransaction(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	conn := dialRaw(t, c.nodes[0].kafka)
	init := kmsg.NewPtrInitProducerIDRequest()
	init.Version, init.TransactionalID, init.TransactionTimeoutMillis = 4, kmsg.StringPtr("tx"), 60_000
	var producer txn.Producer
	c.await("a producer id", func() bool {
		resp := ask[*kmsg.InitProducerIDResponse](conn, init)
		producer = txn.Producer{ProducerID: resp.ProducerID, Epoch: resp.ProducerEpoch}
		if resp.ErrorCode == kcode.NotCoordinator { // the topic is made when somebody looks for the coordinator
			c.coordinatorOf("tx")
		}
		return resp.ErrorCode == kcode.None
	})
	batch := func(p txn.Producer) []byte {
		b := record.NewBuilder(record.BuilderOptions{Transactional: true})
		b.SetProducer(p.ProducerID, p.Epoch, 0)
		b.Add(time.Now().UnixMilli(), nil, []byte("v"), nil)
		return b.Build(nil)
	}
	replaced := txn.Producer{ProducerID: producer.ProducerID, Epoch: producer.Epoch + 1}
	for _, c := range []struct {
		name    string
		version int16
		id      *string
		by      txn.Producer
		want    int16
	}{
		{"no transactional id", 9, nil, producer, kcode.InvalidTxnState},
		{"a partition that was not named", 9, kmsg.StringPtr("tx"), producer, kcode.InvalidTxnState},
		{"a partition that was not named, newer", 11, kmsg.StringPtr("tx"), producer, kcode.TransactionAbortable},
		{"another epoch", 12, kmsg.StringPtr("tx"), replaced, kcode.InvalidProducerEpoch},
		{"another transactional id", 12, kmsg.StringPtr("other"), producer, kcode.InvalidProducerIDMapping},
		{"it joins by itself", 12, kmsg.StringPtr("tx"), producer, kcode.None},
	} {
		req := produceRequest(c.version, "readings", [16]byte{}, 0, batch(c.by))
		req.TransactionID = c.id
		if got := conn.produce(req); got.ErrorCode != c.want {
			t.Errorf("%s: %s, want %s", c.name, kcode.Name(got.ErrorCode), kcode.Name(c.want))
		}
	}
}

// TestEachPartitionJoins: a transactional batch behind a plain one is in a transaction like the others, or nobody would end it. What a node waits for is not its work.
func TestEachPartitionJoins(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 2, nil)
	id, epoch, err := c.transactional("tx").ProducerID(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	within, plain := record.NewBuilder(record.BuilderOptions{Transactional: true}), record.NewBuilder(record.BuilderOptions{})
	within.SetProducer(id, epoch, 0)
	within.Add(time.Now().UnixMilli(), nil, []byte("v"), nil)
	plain.Add(time.Now().UnixMilli(), nil, []byte("v"), nil)
	req := produceRequest(12, "readings", [16]byte{}, 0, within.Build(nil))
	req.TransactionID = kmsg.StringPtr("tx")
	second := req.Topics[0].Partitions[0]
	second.Partition, second.Records = 1, append(plain.Build(nil), within.Build(nil)...)
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
	p := &produce{b: c.nodes[0].broker, ctx: testContext(t), req: req, version: 12}
	if p.joinTransaction(); p.waited == 0 {
		t.Error("the wait for the coordinator counts as work")
	}
	codes, _ := p.b.transactions().join(testContext(t), joinRequest{
		ID: "tx", ProducerID: id, Epoch: epoch, Verify: true,
		Partitions: joinPartitions(txn.Partition{Topic: "readings"}, txn.Partition{Topic: "readings", Index: 1}),
	})
	for _, code := range codes {
		if code != kcode.None {
			t.Errorf("a partition is not in the transaction: %s", kcode.Name(code))
		}
	}
}

// TestForgottenAbortsAreNotShown: a reader has aborted records in its hands when the log is told to start behind them.
func TestForgottenAbortsAreNotShown(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	transact(t, c.transactional("tx"), "readings", "aborted", false, 0)
	part, group, ok := c.nodes[0].ctl.Local(c.nodes[0].ctl.Image().Topic("readings").ID, 0)
	if !ok {
		t.Fatal("no replica")
	}
	c.await("the end of the transaction", func() bool { return part.LastStable() == 2 })
	req := fetchOne(12, "readings", [16]byte{}, 0, 0)
	req.IsolationLevel = readCommitted
	f, r := &fetch{b: c.nodes[0].broker, req: req}, &fetchRead{want: newFetchSession(req).list()[0]}
	defer r.drop()
	for range 2 { // the second time nothing is new
		if r.read(testContext(t), f, 1000); r.chunk == nil || len(r.out.AbortedTransactions) != 1 {
			t.Fatalf("read %+v", r.out)
		}
	}
	if _, err := group.Propose(partition.EncodeStart([]partition.Start{{Key: part.Key(), Offset: 2}})).Wait(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if r.read(testContext(t), f, 1000); r.chunk != nil || r.out.ErrorCode != kcode.OffsetOutOfRange {
		t.Errorf("answered %s with the records", kcode.Name(r.out.ErrorCode))
	}
	if _, _, err := part.ReadCommitted(0, 1000); !errors.Is(err, partition.ErrOutOfRange) {
		t.Errorf("read with %v", err)
	}
}

// TestMarkersPassAFailedWrite: a request that ends in a panic must not keep its producer's transaction open for ever.
func TestMarkersPassAFailedWrite(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 2, nil)
	within := record.NewBuilder(record.BuilderOptions{Transactional: true})
	within.SetProducer(7, 0, 0)
	within.Add(time.Now().UnixMilli(), nil, []byte("v"), nil)
	req := produceRequest(11, "readings", [16]byte{}, 0, within.Build(nil))
	req.TransactionID = kmsg.StringPtr("tx")
	second := req.Topics[0].Partitions[0]
	second.Partition, second.Records = 1, batch(record.None, "v")
	req.Topics[0].Partitions = append(req.Topics[0].Partitions, second)
	b := c.nodes[0].broker
	func() {
		defer func() {
			if recover() == nil {
				t.Error("a request without a connection is served")
			}
		}()
		b.handleProduce(testContext(t), &kafka.Request{Version: 11, Body: req})
	}()
	if !b.transactions().joined.beginMarker(joinedKey{producer: 7}) {
		t.Error("the producer's markers wait for a write that is over")
	}
}

// TestNobodyWritesUnjoined: a partition whose leader this node became after the coordinator was asked is not in the transaction.
func TestNobodyWritesUnjoined(t *testing.T) {
	b := record.NewBuilder(record.BuilderOptions{Transactional: true})
	b.SetProducer(7, 1, 0)
	b.Add(0, nil, []byte("v"), nil)
	w := &produceTxn{producer: txn.Producer{ProducerID: 7, Epoch: 1}}
	rule := w.rule(partition.Key{Index: 1}, 5)
	if why := rule.check(b.Build(nil)); why == nil || why.Code != kcode.NotLeaderOrFollower {
		t.Errorf("it is written to: %v", why)
	}
	w.joined = map[partition.Key]joinedBy{{Index: 1}: {joinedAs: joinedAs{epoch: 1, leaderEpoch: 5}}}
	if !w.rule(partition.Key{Index: 1}, 5).joined || w.rule(partition.Key{Index: 1}, 7).joined {
		t.Error("the coordinator's response must be valid in its leader epoch, and only there")
	}
}

// TestMarkersWaitForWrites: of a producer that keeps its epoch, a record and the marker are never proposed at the same time.
func TestMarkersWaitForWrites(t *testing.T) {
	var j joinedPartitions
	k := joinedKey{producer: 1, partition: partition.Key{Index: 3}}
	has := func(as joinedAs) bool {
		_, ok := j.get(k, as)
		return ok
	}
	j.add(k, joinedBy{joinedAs{epoch: 2, leaderEpoch: 5}, 9})
	if !has(joinedAs{2, 5}) || has(joinedAs{2, 6}) || has(joinedAs{3, 5}) {
		t.Error("what has joined is known for another epoch or term")
	}
	if !j.beginWrite(1) || j.beginMarker(k) {
		t.Error("a marker passes a record")
	}
	j.endWrite(1)
	if !j.beginMarker(k) || j.beginWrite(1) || !j.beginWrite(2) || has(joinedAs{2, 5}) {
		t.Error("a record passes a marker")
	}
	j.endMarker(1)
	j.endWrite(2)
	if !j.beginWrite(1) || len(j.mu.ending) != 0 || len(j.mu.writing) != 1 {
		t.Errorf("%+v is left", j.mu.writing)
	}
}

// TestLateMarkerMissesTheNextTransaction: the answer to a marker was lost, and it comes again in the producer's next transaction.
func TestLateMarkerMissesTheNextTransaction(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	b := c.nodes[0].broker
	for name, opts := range map[string][]kgo.Opt{"new": nil, "older": {olderClient()}} {
		cl := c.transactional(name, opts...)
		transact(t, cl, "readings", name+" first", true, 0)
		id, epoch, err := cl.ProducerID(testContext(t))
		if err != nil {
			t.Fatal(err)
		}
		part, _, _ := b.ctl.Local(b.ctl.Image().Topic("readings").ID, 0)
		c.await("the marker", func() bool { return part.OpenTransactions() == 0 })
		late := marker{Topic: "readings", ProducerID: id, Epoch: epoch, Coordinator: part.Coordinator(id), Commit: true}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		writeWithin(t, cl, "readings", name+" aborted", 0)
		codes := b.transactions().writeMarkers(testContext(t), []marker{late})
		if open := part.OpenTransactions(); open != 1 || codes[0] != kcode.InvalidTxnState {
			t.Errorf("%s: %d transactions are open after a late marker, which is answered with %s", name, open, kcode.Name(codes[0]))
		}
		writeWithin(t, cl, "readings", name+" aborted, too", 0)
		if err := cl.EndTransaction(testContext(t), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
	}
	if got := c.readCommitted("readings", 2); !slices.Equal(got, []string{"0:new first", "0:older first"}) {
		t.Errorf("read %q", got)
	}
}

package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/peer"
	"sluice/core/record"
	"sluice/core/txn"
)

// TestTransactionsKeepOutcomeAfterMove moves a partition away while a transaction is open, so that another node writes
// the marker, and then back to a shard that is still in the same Raft term.
func TestTransactionsKeepOutcomeAfterMove(t *testing.T) {
	simulated(t, testTransactionsKeepOutcomeAfterMove)
}

func testTransactionsKeepOutcomeAfterMove(t *testing.T) {
	c := startCluster(t, 3)
	if err := c.createOn("readings", []int32{1}); err != nil {
		t.Fatal(err)
	}
	c.known("readings")
	move := func(node int32) {
		if err := c.reassign("readings", 0, node); err != nil {
			t.Fatal(err)
		}
		c.moved("readings", 0, node)
	}
	cl := c.transactional("tx", olderClient())
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, cl, "readings", "A", 0)
	move(2)
	if err := cl.EndTransaction(testContext(t), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	transact(t, cl, "readings", "B", true, 0)
	c.awaitComplete("tx")
	move(1)
	transact(t, cl, "readings", "C", true, 0)
	transact(t, cl, "readings", "aborted", false, 0)
	transact(t, cl, "readings", "D", true, 0)
	transact(t, cl, "readings", "E", true, 0)
	if got, want := c.readCommitted("readings", 4)[:4], []string{"0:A", "0:B", "0:C", "0:D"}; !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}
}

// awaitComplete waits until all partitions have the markers of a committed transaction.
func (c *testCluster) awaitComplete(id string) {
	c.t.Helper()
	adm := c.admin()
	c.await("the markers of "+id, func() bool {
		described, err := adm.DescribeTransactions(testContext(c.t), id)
		return err == nil && described[id].State == "CompleteCommit"
	})
}

// TestRejectedMarkerIsNoSuccess gives the records of an open transaction the number of another one, as a node of an
// earlier release does after a move. The coordinator must not go on, and its successor must deliver the outcome.
func TestRejectedMarkerIsNoSuccess(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	n, ctx, cl := c.nodes[0], testContext(t), c.transactional("tx", olderClient())
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, cl, "readings", "A", 0)
	id, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	part, group, _ := n.ctl.Local(n.ctl.Image().Topic("readings").ID, 0)
	b := record.NewBuilder(record.BuilderOptions{Transactional: true})
	b.SetProducer(id, epoch, 1)
	b.Add(time.Now().UnixMilli(), nil, []byte("B"), nil)
	stale := coordinator.NewStamp(part.Coordinator(id).Epoch(), part.Coordinator(id).Number()^1)
	entry := partition.EncodeAppend([]partition.Append{{Key: part.Key(), Batches: b.Build(nil), Coordinator: stale}})
	if _, err := group.Propose(entry).Wait(ctx); err != nil {
		t.Fatal(err)
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	transactions := n.broker.transactions()
	c.await("the marker to be retried", func() bool {
		if transactions.total().IDs[txn.CompleteCommit] > 0 {
			t.Fatal("the transaction is complete although the partition rejected its marker")
		}
		return transactions.metrics.rejectedMarkers.Get() >= 2
	})
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.start()
	if got, want := c.readCommitted("readings", 2), []string{"0:A", "0:B"}; !slices.Equal(got, want) {
		t.Errorf("read %q, want %q", got, want)
	}

	transactions = n.broker.transactions()
	obsolete := marker{Topic: "readings", ProducerID: id, Epoch: epoch - 1}
	if codes := transactions.markersAt(ctx, n.id, []marker{obsolete}); !transactions.hasMarker(ctx, &obsolete, codes[0]) {
		t.Errorf("a marker of an earlier producer epoch is retried after %s", kcode.Name(codes[0]))
	}
	if transactions.hasMarker(ctx, &obsolete, kcode.InvalidProducerEpoch) {
		t.Error("the rejection by a node of an earlier release is a success")
	}
}

// isolatedNode believes that it leads its partitions, but no majority confirms it.
type isolatedNode struct{ coordinatorNode }

type isolatedLog struct{ coordinator.Log }

func (n isolatedNode) Lead(ctx context.Context, topic coordinator.TopicID, index int32) (coordinator.Log, error) {
	l, err := n.coordinatorNode.Lead(ctx, topic, index)
	return isolatedLog{l}, err
}

func (isolatedLog) Verify(context.Context) error { return coordinator.ErrNotCoordinator }

// TestIsolatedCoordinatorVerifiesNothing: its successor may have ended the transaction that it still sees as open.
func TestIsolatedCoordinatorVerifiesNothing(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	b, cl := c.nodes[0].broker, c.transactional("tx", olderClient())
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	writeWithin(t, cl, "readings", "A", 0)
	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	id, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	isolated := &transactions{b: b, Coordinators: coordinator.New(coordinator.Options[txn.Event]{
		Topic: meta.TransactionTopic, Node: isolatedNode{coordinatorNode{b}}, Now: time.Now, Logger: b.log,
		Metrics: newTransactionMetrics(nil).runtime,
		Machine: func(at coordinator.Place) coordinator.Machine[txn.Event] { return txn.New(txn.Config{}, at.Epoch) },
	})}
	ended := make(chan error, 1)
	go func() { ended <- isolated.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	c.await("the coordinator to load", func() bool { _, err := isolated.Of("tx"); return err == nil })
	q := &joinRequest{ID: "tx", ProducerID: id, Epoch: epoch, Verify: true}
	q.Partitions = joinPartitions(txn.Partition{Topic: "readings"})
	if got := isolated.joinHere(ctx, q).Code; got != kcode.NotCoordinator {
		t.Errorf("the isolated coordinator returned %s, want NOT_COORDINATOR", kcode.Name(got))
	}
	if got := b.transactions().joinHere(ctx, q).Code; got != kcode.None {
		t.Errorf("the coordinator returned %s", kcode.Name(got))
	}
}

// TestFencedMarkerOfCurrentCoordinatorIsReported: an administrator's marker has named a coordinator epoch that does not
// exist yet, so the partition rejects the markers of the real coordinator.
func TestFencedMarkerOfCurrentCoordinatorIsReported(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	transactions, ctx, cl := c.nodes[0].broker.transactions(), testContext(t), c.transactional("tx", olderClient())
	id, epoch, err := cl.ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	future := marker{Topic: "readings", ProducerID: id, Epoch: epoch, Coordinator: coordinator.NewStamp(1000, 0)}
	if codes := transactions.writeMarkers(ctx, []marker{future}); codes[0] != kcode.None {
		t.Fatal(kcode.Name(codes[0]))
	}
	transact(t, cl, "readings", "A", true, 0)
	c.await("the rejection to be counted", func() bool { return transactions.metrics.rejectedMarkers.Get() > 0 })
}

// TestMissedMarkerIsReported leaves records open whose transaction the coordinator has completed.
func TestMissedMarkerIsReported(t *testing.T) {
	c := startCluster(t, 1)
	n, ctx := c.nodes[0], testContext(t)
	missed := n.broker.transactions().metrics.missedMarkers
	for name, opts := range map[string][]kgo.Opt{"new": nil, "older": {olderClient()}} {
		c.create(name, 2, nil)
		cl, before := c.transactional(name, opts...), missed.Get()
		id, epoch, err := cl.ProducerID(ctx)
		if err != nil {
			t.Fatal(err)
		}
		transact(t, cl, name, "A", true, 0)
		transact(t, cl, name, "B", false, 0)
		if got := missed.Get() - before; got != 0 {
			t.Errorf("%s: %d markers count as missed although all were written", name, got)
		}
		topic := n.ctl.Image().Topic(name).ID
		other, _, _ := n.ctl.Local(topic, 0)
		part, group, _ := n.ctl.Local(topic, 1)
		b := record.NewBuilder(record.BuilderOptions{Transactional: true})
		b.SetProducer(id, epoch, 100)
		b.Add(time.Now().UnixMilli(), nil, []byte("B"), nil)
		item := partition.Append{Key: part.Key(), Batches: b.Build(nil), Coordinator: other.Coordinator(id)}
		if _, err := group.Propose(partition.EncodeAppend([]partition.Append{item})).Wait(ctx); err != nil {
			t.Fatal(err)
		}
		if err := cl.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		cl.ProduceSync(ctx, &kgo.Record{Topic: name, Partition: 1}) // its sequence may not fit
		if got := missed.Get() - before; got != 1 {
			t.Errorf("%s: %d markers count as missed, want 1", name, got)
		}
		if _, err := group.Propose(partition.EncodeFreeze(part.Key(), 1<<40)).Wait(ctx); err != nil {
			t.Fatal(err)
		}
		next := txn.Producer{ProducerID: id, Epoch: epoch + 100}
		n.broker.transactions().checkPreviousEnded(ctx, &joining{part: part, group: group}, next, 0)
		if got := missed.Get() - before; got != 1 {
			t.Errorf("%s: a marker counts as missed by a partition that has moved away", name)
		}
	}
}

// TestJoinWaitsForTheTopic: a coordinator that does not know a recreated topic would send its marker to the old one.
func TestJoinWaitsForTheTopic(t *testing.T) {
	c := startCluster(t, 1)
	c.create("readings", 1, nil)
	b := c.nodes[0].broker
	id, epoch, err := c.transactional("tx").ProducerID(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	readings := txn.Partition{Topic: "readings"}
	q := &joinRequest{ID: "tx", ProducerID: id, Epoch: epoch, Partitions: []joinPartition{{readings, 1 << 40}}}
	ctx, cancel := context.WithTimeout(testContext(t), 100*time.Millisecond)
	defer cancel()
	if got := b.transactions().joinHere(ctx, q).Code; got != kcode.CoordinatorNotAvailable {
		t.Errorf("a coordinator with old metadata returned %s", kcode.Name(got))
	}
	var earlier []txn.Partition
	var current []joinPartition
	err = errors.Join(peer.Decode(peer.Encode(q.Partitions), &earlier), peer.Decode(peer.Encode(earlier), &current))
	if err != nil || !slices.Equal(current, joinPartitions(readings)) {
		t.Errorf("exchanged with an earlier release: %v, %v", current, err)
	}
}

// TestOffsetsStayInTheirTerm moves a group's partition away and back while a TxnOffsetCommit waits for the transaction
// coordinator. The other leader may have written the marker, so the new term must not take the offsets.
func TestOffsetsStayInTheirTerm(t *testing.T) { simulated(t, testOffsetsStayInTheirTerm) }

func testOffsetsStayInTheirTerm(t *testing.T) {
	c := startCluster(t, 3)
	c.create("readings", 1, nil)
	ctx := testContext(t)
	id, epoch, err := c.transactional("tx").ProducerID(ctx)
	if err != nil {
		t.Fatal(err)
	}
	offsets, err := c.nodes[0].broker.offsetsPartition(ctx, "g")
	if err != nil {
		t.Fatal(err)
	}
	leadAt := func(node int32) {
		replicas := []int32{node, node%3 + 1, (node+1)%3 + 1}
		if err := c.reassign(offsets.Topic, offsets.Index, replicas...); err != nil {
			t.Fatal(err)
		}
		c.moved(offsets.Topic, offsets.Index, replicas...)
		c.await("the group coordinator", func() bool {
			_, err := c.node(node).broker.groups().Of("g")
			return err == nil
		})
	}
	home := c.coordinatorOf("tx")
	leadAt(home)
	b := c.node(home).broker
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: "tx", Group: "g", ProducerID: id, ProducerEpoch: epoch}
	req.Generation, req.Topics = -1, []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "readings", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 7}}},
	}
	_, e, _ := b.txnOffsetCommit(req)
	slow := &delayedJoin{Context: ctx, delay: func() { leadAt(home%3 + 1); leadAt(home) }}
	if got := b.commitWithin(slow, joinsByItself, req, e).Code; got == kcode.None {
		t.Error("a later term has accepted the offsets")
	}
}

// delayedJoin runs delay when transactions.join derives its timeout from the context.
type delayedJoin struct {
	context.Context
	once  sync.Once
	delay func()
}

func (c *delayedJoin) Deadline() (time.Time, bool) {
	c.once.Do(c.delay)
	return c.Context.Deadline()
}

package broker

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/txn"
)

// TestTransactionsKeepOutcomeAfterMove moves a partition away while a transaction is open, so that another node writes
// the marker, and then back to a shard that is still in the same Raft term.
func TestTransactionsKeepOutcomeAfterMove(t *testing.T) {
	beside(t)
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
	q := &joinRequest{ID: "tx", ProducerID: id, Epoch: epoch, Partitions: []txn.Partition{{Topic: "readings"}}, Verify: true}
	if got := isolated.joinHere(ctx, q).Code; got != kcode.NotCoordinator {
		t.Errorf("the isolated coordinator returned %s, want NOT_COORDINATOR", kcode.Name(got))
	}
	if got := b.transactions().joinHere(ctx, q).Code; got != kcode.None {
		t.Errorf("the coordinator returned %s", kcode.Name(got))
	}
}

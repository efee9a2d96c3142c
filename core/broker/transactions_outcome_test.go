package broker

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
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

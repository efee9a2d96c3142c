package partition

import (
	"cmp"
	"fmt"
	"slices"
)

// MaxOpenTransactions bounds the transactions that are open in one partition:
// each holds the last stable offset back and must be remembered until its
// marker comes, so they cannot be forgotten like producers. It is MaxProducers,
// since a producer has one transaction at a time.
// Limit: Open transactions in one partition.
const MaxOpenTransactions = MaxProducers

// AbortedTxn is one aborted transaction: its records lie between the offsets
// and carry the producer id (KIP-98).
type AbortedTxn struct {
	_           struct{} `cbor:",toarray"`
	Producer    int64
	FirstOffset int64 // of its first batch
	LastOffset  int64 // of its marker
}

// openTxn is a transaction whose marker has not come.
type openTxn struct {
	_           struct{} `cbor:",toarray"`
	Producer    int64
	FirstOffset int64
}

// txns follows the transactions of a partition by its batches alone: a
// transactional batch opens one, a control batch with a marker closes it.
type txns struct {
	open    []openTxn    // by first offset
	aborted []AbortedTxn // by last offset, as the markers came; what is in the array is not written to again, as checkpoints refer to it
	// after has for each aborted transaction an offset below which none of those behind it in the list begins. It ends a search.
	after []int64
	// coordinated is set once a coordinator is known: checkpoints have something to say then that older releases cannot read.
	coordinated bool
}

// restoreTxns returns what a checkpoint has saved.
func restoreTxns(open []openTxn, aborted []AbortedTxn) txns {
	t := txns{open: open, aborted: aborted, after: make([]int64, len(aborted))}
	if len(aborted) == 0 {
		return t
	}
	least := t.lastStable(aborted[len(aborted)-1].LastOffset + 1)
	for i := len(aborted) - 1; i >= 0; i-- {
		t.after[i] = least
		least = min(least, aborted[i].FirstOffset)
	}
	return t
}

func (t *txns) find(producer int64) int {
	return slices.IndexFunc(t.open, func(o openTxn) bool { return o.Producer == producer })
}

// check refuses what would leave a transaction half inside and half outside.
func (t *txns) check(b *batchInfo) error {
	if len(t.open) == 0 || b.control {
		return nil
	}
	open := t.find(b.producer) >= 0
	if open && !b.transactional {
		return fmt.Errorf("%w: producer %d has an open transaction and sent a non-transactional batch",
			ErrInvalidTxnState, b.producer)
	}
	if !open && b.transactional && len(t.open) >= MaxOpenTransactions {
		return fmt.Errorf("%w: the limit of %d open transactions is reached", ErrInvalidTxnState, len(t.open))
	}
	return nil
}

func (t *txns) accept(b *batchInfo) {
	t.coordinated = t.coordinated || b.coordinator > 0
	switch {
	case b.marker:
		t.close(b)
	case b.transactional && !b.control && t.find(b.producer) < 0:
		t.open = append(t.open, openTxn{Producer: b.producer, FirstOffset: b.base})
	}
}

func (t *txns) close(b *batchInfo) {
	i := t.find(b.producer)
	if i < 0 {
		return
	}
	first := t.open[i].FirstOffset
	t.open = slices.Delete(t.open, i, i+1)
	if b.abort {
		t.aborted = append(t.aborted, AbortedTxn{Producer: b.producer, FirstOffset: first, LastOffset: b.base})
		t.after = append(t.after, t.lastStable(b.base+1))
	}
}

// lastStable is the offset below which no transaction is open.
func (t *txns) lastStable(end int64) int64 {
	if len(t.open) > 0 {
		return t.open[0].FirstOffset
	}
	return end
}

// between returns the aborted transactions that have records in [from, to),
// sorted by first offset: clients walk the list beside the records.
func (t *txns) between(from, to int64) []AbortedTxn {
	i, _ := slices.BinarySearchFunc(t.aborted, from, func(a AbortedTxn, at int64) int {
		if a.LastOffset < at {
			return -1
		}
		return 1
	})
	var found []AbortedTxn
	for ; i < len(t.aborted); i++ {
		if t.aborted[i].FirstOffset < to {
			found = append(found, t.aborted[i])
		}
		if t.after[i] >= to {
			break
		}
	}
	slices.SortFunc(found, func(a, b AbortedTxn) int { return int(min(1, max(-1, a.FirstOffset-b.FirstOffset))) })
	return found
}

// trim forgets aborted transactions that lie wholly below an offset: where the log begins, or up to which compaction has removed their records.
func (t *txns) trim(below int64) {
	drop, _ := slices.BinarySearchFunc(t.aborted, below, func(a AbortedTxn, at int64) int { return cmp.Compare(a.LastOffset, at) })
	if drop > 0 {
		t.aborted, t.after = slices.Clone(t.aborted[drop:]), slices.Clone(t.after[drop:])
	}
}

// cut takes back all but the first n aborted transactions.
func (t *txns) cut(n int) { t.aborted, t.after = t.aborted[:n], t.after[:n] }

package partition

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"sluice/core/commitlog"
	"sluice/core/coordinator"
	"sluice/core/internal/tier"
)

// Partition is one partition of a set. Its methods may be called by any
// goroutine while the set applies entries; they see what has been applied and
// never half of an entry.
type Partition struct {
	key  Key
	name string
	dir  string
	log  *commitlog.Log
	// arrived is the move that brought the partition into the shard, 0 when it was created there.
	arrived uint64
	// tiered is nil unless segments are or were uploaded. Apply stores it. store is nil if the node has none.
	tiered atomic.Pointer[tier.Log]
	store  *tier.Store

	// What readers see.
	start, end, stable atomic.Int64
	epochBase          atomic.Int32
	removed            atomic.Bool
	doubtful           atomic.Bool   // some segment is not known to be whole
	lost               atomic.Bool   // some segment is missing on every replica
	frozen             atomic.Uint64 // the move that it is frozen for, 0: none
	dirty              atomic.Int64  // the first offset that was never compacted; apply stores it
	swaps              atomic.Uint64 // how often compacted segments came; see ReadCommitted
	unsettled          atomic.Int32  // swaps whose replaced files wait for a checkpoint
	listed             atomic.Bool   // a durable checkpoint of this replica names it: its directory outlives a crash

	waiter struct {
		sync.Mutex
		ch chan struct{} // nil while nobody waits
	}

	// state is changed by apply only. The lock is for readers: apply holds it to
	// change, and need not to read.
	state struct {
		sync.Mutex
		producers producers
		epochs    epochs
		txns      txns
		arrivals  arrivals
		config    LogConfig
	}

	shrinks shrinks

	// next and pending belong to apply.
	next    int64 // offset of the next record accepted
	pending pending
	touched bool // in the set's list of partitions to be written

	// version counts the changes of what a checkpoint holds; it belongs to apply.
	version uint64
	// saved is the encoded section of the last checkpoint, with its version.
	saved atomic.Pointer[savedSection]
	// named is true once the metadata file and the directory are synced. It
	// belongs to the goroutine that persists checkpoints.
	named atomic.Bool
}

// ProducerState is what a partition remembers of a producer (DescribeProducers).
type ProducerState struct {
	ID            int64
	Epoch         int16
	LastSequence  int32 // -1: none in this epoch
	LastOffset    int64
	LastTimestamp int64 // ms
	TxnStart      int64 // first offset of its open transaction; -1: none
	Coordinator   int32 // leader epoch of the coordinator of its last transaction; -1: none is known
}

// Key identifies the partition.
func (p *Partition) Key() Key { return p.key }

// Name returns the topic's name.
func (p *Partition) Name() string { return p.name }

// Start returns the first offset of the log. It never goes back.
func (p *Partition) Start() int64 { return p.start.Load() }

// End returns the offset after the last applied record: the high watermark.
func (p *Partition) End() int64 { return p.end.Load() }

// LastStable returns the offset below which every transaction has ended.
func (p *Partition) LastStable() int64 { return p.stable.Load() }

// LeaderEpoch returns the leader epoch of batches that a leader of the given
// Raft term appends.
func (p *Partition) LeaderEpoch(term uint64) int32 { return leaderEpoch(p.epochBase.Load(), term) }

func leaderEpoch(base int32, term uint64) int32 { return base + int32(term) }

// Removed tells whether the partition was deleted or this replica closed.
func (p *Partition) Removed() bool { return p.removed.Load() }

// Bytes returns the size of all local segments.
func (p *Partition) Bytes() int64 { return p.log.Bytes() }

// Read returns whole batches from the one that contains offset, up to the high
// watermark, or with readCommitted up to the last stable offset. At the end it
// returns nil. The caller releases the chunk. Errors wrap ErrOutOfRange,
// ErrMissing, ErrPending or ErrRemoved.
func (p *Partition) Read(offset, maxBytes int64, readCommitted bool) (*commitlog.Chunk, error) {
	chunk, err := p.readLocal(offset, maxBytes, readCommitted)
	if err != nil {
		chunk, _, err = p.readRemote(offset, maxBytes, err)
	}
	return chunk, err
}

func (p *Partition) readLocal(offset, maxBytes int64, readCommitted bool) (*commitlog.Chunk, error) {
	if p.Removed() {
		return nil, ErrRemoved
	}
	limit := p.end.Load()
	if offset < p.start.Load() || offset > limit {
		return nil, fmt.Errorf("read offset %d of a log with offsets %d to %d: %w",
			offset, p.start.Load(), limit, ErrOutOfRange)
	}
	if readCommitted {
		limit = p.stable.Load()
	}
	if offset >= limit {
		return nil, nil
	}
	if p.doubtful.Load() {
		return nil, fmt.Errorf("cannot read offset %d until the partition's segments are verified: %w", offset, ErrMissing)
	}
	chunk, err := p.log.Read(offset, maxBytes, limit)
	if err != nil && p.Removed() {
		return nil, ErrRemoved
	}
	return chunk, err
}

// ReadCommitted is Read up to the last stable offset, with the aborted transactions in the chunk, by first offset. Both are from before a compaction or both from after it:
// without the one the records of the other do not make sense. ErrOutOfRange: the log has lost its beginning meanwhile, and with it what is known of the records.
func (p *Partition) ReadCommitted(offset, maxBytes int64) (*commitlog.Chunk, []AbortedTxn, error) {
	for {
		swaps := p.swaps.Load()
		chunk, err := p.readLocal(offset, maxBytes, true)
		if err != nil {
			return p.readRemote(offset, maxBytes, err)
		} else if chunk == nil {
			return nil, nil, nil
		}
		aborted, whole := p.Aborted(offset, chunk.Next())
		switch {
		case !whole:
			chunk.Release()
			return p.readRemote(offset, maxBytes,
				fmt.Errorf("read offset %d: the log now starts at %d: %w", offset, p.Start(), ErrOutOfRange))
		case swaps == p.swaps.Load():
			return chunk, aborted, nil
		}
		chunk.Release()
	}
}

// LostUntil returns the offset behind the missing segments with which the log begins, or its start when it begins with none. In a set that
// is served they are lost: see Servable.
func (p *Partition) LostUntil() int64 {
	until, missing := p.Start(), p.log.Missing()
	for _, seg := range p.log.Segments() { // a missing segment may have grown since
		if !contains(missing, seg.Base) {
			break
		}
		until = max(until, seg.Next)
	}
	return until
}

// Lost tells whether segments are missing that every other replica lacks too.
func (p *Partition) Lost() bool { return p.lost.Load() }

// EndIsLost tells whether the segment that is written to is lost. A record that is appended then could never be read.
func (p *Partition) EndIsLost() bool {
	return p.Lost() && contains(p.log.Missing(), p.log.SegmentBase(p.End()))
}

// SegmentsUntil returns the first offsets of the segments without a record later than ts (ms), the newest first.
func (p *Partition) SegmentsUntil(ts int64) (offsets []int64) {
	offsets = p.remoteSegmentsUntil(ts)
	for _, seg := range p.log.Segments() {
		if seg.MaxTimestamp <= ts {
			offsets = append(offsets, max(seg.Base, p.Start()))
		}
	}
	slices.Reverse(offsets)
	return offsets
}

// EpochEnd answers OffsetForLeaderEpoch (KIP-320): the largest epoch with
// records that is not above epoch, and the offset after its last record. For an
// epoch newer than all records that is the end of the log; whether the epoch
// exists at all is for the caller to say, who knows the term.
func (p *Partition) EpochEnd(epoch int32) (foundEpoch int32, endOffset int64) {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.epochs.end(epoch, p.End())
}

// Aborted returns the aborted transactions with records in [from, to), sorted
// by first offset. Those below the local start are forgotten: whole is false
// if it lies above from.
func (p *Partition) Aborted(from, to int64) (list []AbortedTxn, whole bool) {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.txns.between(from, to), p.log.Start() <= from
}

// Producer returns epoch and last sequence of a producer; -1 where the partition remembers none.
func (p *Partition) Producer(id int64) (epoch int16, lastSequence int32) {
	p.state.Lock()
	defer p.state.Unlock()
	if pr := p.state.producers.byID[id]; pr != nil {
		return pr.epoch, pr.lastSeq
	}
	return -1, noSequence
}

// Coordinator returns the latest transaction coordinator of a producer that the partition has heard of, and the transaction that it has begun last; 0: of none.
func (p *Partition) Coordinator(producer int64) coordinator.Stamp {
	p.state.Lock()
	defer p.state.Unlock()
	if pr := p.state.producers.byID[producer]; pr != nil {
		return pr.coordinator
	}
	return 0
}

// OpenTransaction returns the producer epoch and the stamp of a producer's open transaction, if it has one.
func (p *Partition) OpenTransaction(producer int64) (epoch int16, stamp coordinator.Stamp, ok bool) {
	p.state.Lock()
	defer p.state.Unlock()
	if pr := p.state.producers.byID[producer]; pr != nil && pr.open {
		return pr.epoch, pr.coordinator, true
	}
	return -1, 0, false
}

// OpenTransactions returns how many transactions have not ended.
func (p *Partition) OpenTransactions() int {
	p.state.Lock()
	defer p.state.Unlock()
	return len(p.state.txns.open)
}

// Producers returns the remembered producers, the oldest first; with ids only these, in the order of the ids.
func (p *Partition) Producers(ids ...int64) []ProducerState {
	p.state.Lock()
	defer p.state.Unlock()
	open := make(map[int64]int64, len(p.state.txns.open)) // first offsets by producer
	for _, txn := range p.state.txns.open {
		open[txn.Producer] = txn.FirstOffset
	}
	var list []ProducerState
	add := func(pr *producer) {
		st := ProducerState{
			ID: pr.id, Epoch: pr.epoch, LastSequence: pr.lastSeq,
			LastOffset: pr.lastOffset, LastTimestamp: pr.timestamp, TxnStart: -1, Coordinator: -1,
		}
		if pr.coordinator > 0 {
			st.Coordinator = pr.coordinator.Epoch()
		}
		if first, ok := open[pr.id]; ok {
			st.TxnStart = first
		}
		list = append(list, st)
	}
	if len(ids) == 0 {
		list = make([]ProducerState, 0, p.state.producers.len())
		for pr := p.state.producers.oldest; pr != nil; pr = pr.newer {
			add(pr)
		}
	}
	for _, id := range ids {
		if pr := p.state.producers.byID[id]; pr != nil {
			add(pr)
		}
	}
	return list
}

// Config returns what the last create or configure entry said.
func (p *Partition) Config() LogConfig {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.config
}

// Waiter returns a channel that is closed at the next change of start, end or
// last stable offset, when a missing segment has arrived, or at removal. Get it
// before looking at what is waited for, or a change in between goes unseen.
func (p *Partition) Waiter() <-chan struct{} {
	p.waiter.Lock()
	defer p.waiter.Unlock()
	if p.waiter.ch == nil {
		p.waiter.ch = make(chan struct{})
		if p.Removed() {
			close(p.waiter.ch)
		}
	}
	return p.waiter.ch
}

// wake closes the waiters' channel. After removal the closed one stays.
func (p *Partition) wake() {
	p.waiter.Lock()
	defer p.waiter.Unlock()
	if p.waiter.ch == nil {
		return
	}
	select {
	case <-p.waiter.ch: // closed for good by removal
	default:
		close(p.waiter.ch)
	}
	if !p.Removed() {
		p.waiter.ch = nil
	}
}

// publish shows readers what has been written, then wakes them. The end is
// stored last going up, so that start <= stable <= end holds for who reads the
// end first.
func (p *Partition) publish() {
	start, end := p.logStart(), p.log.End()
	p.end.Store(end)
	p.stable.Store(max(start, p.state.txns.lastStable(end)))
	p.start.Store(start)
	p.wake()
}

// remove makes readers let go. The files stay.
func (p *Partition) remove() {
	p.removed.Store(true)
	p.wake()
}

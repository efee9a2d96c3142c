// Package memlog is the log of a coordinator in memory, for tests of the runtime and of the machines that run on it. It refuses what a partition refuses.
package memlog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"

	"sluice/core/record"
)

// ErrDeposed is returned to a term that is over.
var ErrDeposed = errors.New("the coordinator was replaced: a newer leader term has begun")

// Log is the partition. Each term has a Term of it.
type Log struct {
	Gate chan struct{} // a write takes one; nil: writes do not wait
	Most int           // open transactions; 0: any number

	mu struct {
		sync.Mutex
		batches   []record.Batch
		start     int64
		end       int64
		writes    int
		err       error
		term      uint64
		over      chan struct{}
		producers map[int64]*producer
	}
}

type producer struct {
	epoch    int16
	sequence int32
	open     int64 // first offset of its transaction, -1: none
	// coordinator is the leader epoch of the coordinator that ended its last transaction.
	coordinator int32
}

// Term is the log in one term.
type Term struct {
	*Log
	number uint64
	over   chan struct{}
}

// Lead ends the present term, if there is one, and begins the next.
func (l *Log) Lead() *Term {
	l.Depose()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.term++
	l.mu.over = make(chan struct{})
	return &Term{Log: l, number: l.mu.term, over: l.mu.over}
}

// Depose ends the present term.
func (l *Log) Depose() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.over != nil {
		close(l.mu.over)
		l.mu.over = nil
	}
}

// Fail makes writes fail with err until it is called with nil.
func (l *Log) Fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.err = err
}

// Writes returns how many writes were committed.
func (l *Log) Writes() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.writes
}

// Ends returns the first offset and the one after the last record.
func (l *Log) Ends() (start, end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.start, l.mu.end
}

// Term is the term's number.
func (t *Term) Term() uint64 { return t.number }

// Epoch is the term's leader epoch.
func (t *Term) Epoch() int32 { return int32(t.number) }

// Wait returns when the term is over or ctx ends.
func (t *Term) Wait(ctx context.Context) {
	select {
	case <-t.over:
	case <-ctx.Done():
	}
}

func (t *Term) leads() error {
	select {
	case <-t.over:
		return ErrDeposed
	default:
		return nil
	}
}

// Verify returns ErrDeposed when the term is over.
func (t *Term) Verify(context.Context) error { return t.leads() }

// Load gives all batches that begin at the start or later, and the one that contains it.
func (l *Log) Load(_ context.Context, replay func(record.Batch) error) error {
	l.mu.Lock()
	batches := l.mu.batches
	l.mu.Unlock()
	for _, b := range batches {
		if err := replay(b); err != nil {
			return err
		}
	}
	return nil
}

// Append appends batches.
func (t *Term) Append(batches []byte) error {
	if t.Gate != nil {
		<-t.Gate
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := errors.Join(t.leads(), t.mu.err); err != nil {
		return err
	}
	return t.appendLocked(batches)
}

// AppendStrange appends what no coordinator has written.
func (l *Log) AppendStrange(batches []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appendLocked(batches)
}

func (l *Log) appendLocked(batches []byte) error {
	l.mu.writes++
	for rest := append([]byte(nil), batches...); len(rest) > 0; {
		b, after, err := record.Next(rest)
		if err != nil {
			return err
		}
		if err := l.accept(b); err != nil {
			return err
		}
		b.SetBaseOffset(l.mu.end)
		l.mu.batches = append(l.mu.batches, b)
		l.mu.end += int64(b.Count())
		rest = after
	}
	return nil
}

// accept checks a producer's batch as partitions do.
func (l *Log) accept(b record.Batch) error {
	if b.ProducerID() < 0 {
		return nil
	}
	p := l.mu.producers[b.ProducerID()]
	if p == nil {
		p = &producer{epoch: b.ProducerEpoch(), sequence: -1, open: -1}
		if l.mu.producers == nil {
			l.mu.producers = map[int64]*producer{}
		}
		l.mu.producers[b.ProducerID()] = p
	}
	if b.ProducerEpoch() < p.epoch {
		return fmt.Errorf("epoch %d after %d", b.ProducerEpoch(), p.epoch)
	}
	if b.IsControl() {
		by := endedBy(b)
		if by > 0 && by < p.coordinator {
			return fmt.Errorf("the transaction marker has coordinator epoch %d, "+
				"but the log already has a marker with the newer epoch %d", by, p.coordinator)
		}
		p.open, p.coordinator = -1, max(p.coordinator, by)
	}
	if b.ProducerEpoch() > p.epoch {
		p.epoch, p.sequence = b.ProducerEpoch(), -1
	}
	if b.IsControl() {
		return nil
	}
	if b.BaseSequence() != p.sequence+1 {
		return fmt.Errorf("sequence %d after %d", b.BaseSequence(), p.sequence)
	}
	p.sequence = b.BaseSequence() + b.Count() - 1
	if p.open < 0 {
		p.open = l.mu.end
	}
	return nil
}

// endedBy is the leader epoch of the coordinator that sent a marker.
func endedBy(marker record.Batch) (epoch int32) {
	_ = marker.Each(func(r record.Record) error {
		if len(r.Value) >= 6 {
			epoch = int32(binary.BigEndian.Uint32(r.Value[2:]))
		}
		return nil
	})
	return epoch
}

// Producer returns epoch and last sequence of a producer, -1 when it is unknown.
func (l *Log) Producer(id int64) (epoch int16, sequence int32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.mu.producers[id]; p != nil {
		return p.epoch, p.sequence
	}
	return -1, -1
}

// Coordinator returns the leader epoch of the coordinator that ended a producer's last transaction, 0 when none has.
func (l *Log) Coordinator(producer int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p := l.mu.producers[producer]; p != nil {
		return p.coordinator
	}
	return 0
}

// Transactions returns how many transactions are open, and how many may be.
func (l *Log) Transactions() (open, most int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.mu.producers {
		if p.open >= 0 {
			open++
		}
	}
	if l.Most == 0 {
		return open, math.MaxInt
	}
	return open, l.Most
}

// Bounds returns the first offset and the last stable one.
func (l *Log) Bounds() (start, stable int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	stable = l.mu.end
	for _, p := range l.mu.producers {
		if p.open >= 0 {
			stable = min(stable, p.open)
		}
	}
	return l.mu.start, stable
}

// Cut has the log start at an offset.
func (t *Term) Cut(start int64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.leads(); err != nil {
		return err
	}
	t.mu.start = start
	for len(t.mu.batches) > 0 && t.mu.batches[0].BaseOffset()+int64(t.mu.batches[0].Count()) <= start {
		t.mu.batches = t.mu.batches[1:]
	}
	return nil
}

// Each calls fn for every record of the log, with its batch.
func (l *Log) Each(fn func(b record.Batch, r record.Record)) {
	_ = l.Load(context.Background(), func(b record.Batch) error {
		return b.Each(func(r record.Record) error {
			fn(b, r)
			return nil
		})
	})
}

// Commits tells whether a control record commits a transaction.
func Commits(r record.Record) bool { return len(r.Key) >= 4 && binary.BigEndian.Uint16(r.Key[2:]) == 1 }

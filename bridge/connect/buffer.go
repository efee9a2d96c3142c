package connect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/bridge/position"
)

const (
	// flushTimeout limits one flush. It is enough for a full buffer of Parquet rows at 1 Mbit/s.
	flushTimeout = 10 * time.Minute
	// slowFlush is how long a flush may take until the status shows it.
	slowFlush = 2 * time.Minute
	// firstFlushDelay replaces a longer flush interval after a start and after a failed flush, so that it soon shows
	// whether the destination works.
	firstFlushDelay = 10 * time.Second
)

// BufferedSink is a PositionSink for a destination that needs few, large writes. The connector passes rows to Buffer
// instead of Commit. Its positions, group offsets and counters advance only with a flush, so the records of a buffer
// that is lost are consumed again.
type BufferedSink interface {
	PositionSink
	// FlushInterval is the longest time that a row may stay in the buffer.
	FlushInterval() time.Duration
	// Buffer adds rows to the buffer, and reports whether it must be flushed now. After an error none was added.
	Buffer(rows []Row) (full bool, err error)
	// Flush is like Commit for the rows in the buffer. The buffer is empty afterwards, also after an error or Close.
	Flush(ctx context.Context, moves []Move) error
}

// buffer describes the records that a session has passed to a BufferedSink since the last flush.
type buffer struct {
	session   context.Context // for flushes in the group's callbacks
	positions map[*partition]position.Position
	counts    Status
	deadline  time.Time
	// err is the error of a flush. The session has consumed records that are now lost, so it must not write later ones.
	err error
}

// addToBuffer takes the place of commit for a BufferedSink.
func (f *feed) addToBuffer(sink BufferedSink, batch []*item, rows []Row) error {
	b := &f.buffer
	if b.err != nil {
		return b.err
	}
	full, err := sink.Buffer(rows)
	if err != nil {
		return err
	}
	if b.positions == nil {
		delay := sink.FlushInterval()
		if !f.flushed {
			delay = min(delay, firstFlushDelay)
		}
		b.positions, b.deadline = map[*partition]position.Position{}, time.Now().Add(delay)
	}
	for _, it := range batch {
		at, ok := b.positions[it.partition]
		if !ok {
			at = it.partition.at
		}
		at.Advance(it.record)
		b.positions[it.partition] = at
		it.count(&b.counts)
		delete(f.blocked, it.partition.id)
	}
	f.runner.note(f.Name, func(s *Status) { s.Buffered = b.counts.Written })
	if full {
		return f.flush()
	}
	if !f.flushFailed {
		f.recoverUnlessBlocked()
	}
	return nil
}

// flush writes the buffer, if there is one. The caller holds f.mu.
func (f *feed) flush() error {
	b := f.buffer
	if len(b.positions) == 0 {
		return b.err
	}
	var moves []Move
	for p, at := range b.positions {
		moves = append(moves, Move{p.id, p.stored, at})
	}
	sortMoves(moves)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(b.session), flushTimeout)
	defer cancel()
	defer context.AfterFunc(b.session, func() { time.AfterFunc(writeTimeout, cancel) })() // a shutdown waits less long
	defer time.AfterFunc(slowFlush, func() {
		f.runner.trouble(f.Name, fmt.Errorf("a write to the destination has not returned for %s", slowFlush))
	}).Stop()

	err := f.Sink.(BufferedSink).Flush(ctx, moves)
	f.buffer, f.flushed, f.flushFailed = buffer{session: b.session, err: err}, err == nil, err != nil
	f.runner.note(f.Name, func(s *Status) {
		if s.Buffered = 0; err == nil {
			s.add(&b.counts)
		}
	})
	if err != nil {
		return err
	}
	f.moved(moves)
	clear(f.lettered)
	f.recoverUnlessBlocked()
	return nil
}

// flushBeforeRelease flushes if the buffer has records of partitions that the process is about to give up.
func (f *feed) flushBeforeRelease(partitions map[string][]int32) {
	for p := range f.buffer.positions {
		if slices.Contains(partitions[p.id.Topic], p.id.ID) {
			if err := f.flush(); err != nil {
				f.abort(err)
			}
			return
		}
	}
}

// flushAtEnd flushes when a session ends for any reason, because a deleted topic cannot deliver the records again.
func (f *feed) flushAtEnd() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if records := f.buffer.counts.Written; f.buffer.err == nil {
		if err := f.flush(); err != nil {
			f.runner.o.Logger.Warn("cannot write the buffered records; they will be consumed again",
				"connector", f.Name, "records", records, "error", err)
		}
	}
}

// add adds the counters that item.count increments.
func (s *Status) add(o *Status) {
	s.Written += o.Written
	s.Replayed += o.Replayed
	s.Duplicates += o.Duplicates
	s.Skipped += o.Skipped
	s.Ignored += o.Ignored
	s.OmittedText += o.OmittedText
	s.OmittedTransient += o.OmittedTransient
	s.SkippedFields += o.SkippedFields
}

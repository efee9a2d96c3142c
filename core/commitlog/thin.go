package commitlog

import (
	"errors"
	"fmt"

	"sluice/core/record"
)

// ErrChanged is returned when the segment that was thinned out has gone, or is another one by now.
var ErrChanged = errors.New("the segment was deleted or replaced while it was being rewritten")

// Thinned is a copy of a closed segment without some of its records. It is no part of the log before Commit, and needs Commit or Discard.
type Thinned struct {
	Old, New SegmentInfo
	Lost     int // records

	l       *Log
	s       *segment
	w       *stagedFile
	scratch []byte
	empty   record.Batch // runs of batches without records become one
}

// Thin copies the closed segment with that base without the records for which keep is false. What is left keeps its offsets, and batches without records fill what
// is missing: so a log that Open recovers stays contiguous, also for releases that do not know Thin. One call runs at a time.
func (l *Log) Thin(base int64, keep func(offset, timestampMs int64, r record.Record) bool) (*Thinned, error) {
	l.mu.Lock()
	i, s := l.segmentLocked(base)
	closed := s != nil && i < len(l.mu.segments)-1 && s.missing == nil
	var old SegmentInfo
	if closed {
		old = s.info(base)
	}
	l.mu.Unlock()
	if !closed {
		return nil, fmt.Errorf("thin segment %d: %w", base, ErrChanged)
	}
	t := &Thinned{Old: old, l: l, s: s}
	var err error
	if t.w, err = l.createRewrite(base); err != nil {
		return nil, fmt.Errorf("thin segment %d: %w", base, err)
	}
	r := rewriting{l: l, o: RewriteOptions{Pace: func(int) error { return nil }}}
	err = r.read(source{s, old}, func(b record.Batch) error { return t.batch(b, keep) })
	if err == nil {
		err = t.endEmpty()
	}
	if err == nil {
		err = t.w.flush()
	}
	if err == nil {
		err = t.w.sync()
	}
	if err != nil {
		return nil, fmt.Errorf("thin segment %d: %w", base, errors.Join(err, t.Discard()))
	}
	t.New = t.w.t.info(base)
	return t, nil
}

func (t *Thinned) batch(b record.Batch, keep func(offset, timestampMs int64, r record.Record) bool) error {
	f, err := b.Filter(t.scratch, record.NoHorizon, func(r record.Record) bool {
		return keep(b.BaseOffset()+int64(r.OffsetDelta), b.Timestamp(r), r)
	})
	if err != nil {
		return err
	}
	t.Lost += f.Lost
	if f.Kept > 0 {
		if !f.Same {
			t.scratch = f.Batch[:0]
		}
		return errors.Join(t.endEmpty(), t.w.append(f.Batch))
	}
	if t.empty == nil {
		t.empty = b.EmptiedTo(nil, b.LastOffset())
		return nil
	}
	t.empty = t.empty.EmptiedTo(t.empty, b.LastOffset())
	return nil
}

func (t *Thinned) endEmpty() error {
	if t.empty == nil {
		return nil
	}
	b := t.empty
	t.empty = nil
	return t.w.append(b)
}

// Discard removes the copy.
func (t *Thinned) Discard() error { return t.w.discard() }

// Commit puts the copy in the segment's place, durably. Readers that hold a chunk of the old one keep it. After ErrChanged nothing has happened, any other error
// has stopped the log.
func (t *Thinned) Commit() error {
	l := t.l
	l.write.Lock()
	defer l.write.Unlock()
	l.sync.Lock()
	defer l.sync.Unlock()
	if err := l.usable(); err != nil {
		return errors.Join(err, t.Discard())
	}
	if _, err := t.s.data.acquire(); err != nil { // who is about to read the old file finds it open, whatever its name is by then
		return errors.Join(fmt.Errorf("%w: %w", ErrChanged, err), t.Discard())
	}
	defer t.s.data.release()
	fresh := l.newSegment(t.Old.Base)
	fresh.tally, fresh.synced = tallyOf(t.New), t.New.Bytes
	fresh.data = l.files.handle(l.fs, t.w.name)
	fresh.index.off = true // an index of the copy beside the old file would spoil the recovery from a crash
	if !t.exchange(fresh) {
		return errors.Join(ErrChanged, t.Discard())
	}
	if err := t.install(fresh); err != nil {
		return l.fail(fmt.Errorf("replace segment %d: %w", t.Old.Base, err))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fresh.index.off = false
	return nil
}

func (t *Thinned) exchange(fresh *segment) bool {
	l := t.l
	l.mu.Lock()
	defer l.mu.Unlock()
	i, s := l.segmentLocked(t.Old.Base)
	if s != t.s || i == len(l.mu.segments)-1 || s.info(s.base) != t.Old {
		return false
	}
	s.dropped = true
	l.mu.segments = append([]*segment(nil), l.mu.segments...)
	l.mu.segments[i] = fresh
	l.mu.hints = nil
	return true
}

// install gives the copy the segment's name. The old index goes first, for good: with the new file it would say where the log is torn.
func (t *Thinned) install(fresh *segment) error {
	l, s := t.l, t.s
	s.index.io.Lock() // whoever makes it anew at this moment is waited for
	s.index.h.drop()
	err := l.removeFile(s.base, indexSuffix)
	s.index.io.Unlock()
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	if err == nil {
		err = fresh.data.rename(l.path(s.base, dataSuffix))
	}
	if err == nil {
		err = l.fs.SyncDir(l.dir)
	}
	s.data.drop()
	return errors.Join(err, t.w.file.Close())
}

package commitlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"syscall"

	"sluice/core/vfs"
)

// Append writes sealed batches, one after the other in batches, and returns
// the offset of the first record. Each batch gets the offsets after the one
// before it, and leaderEpoch. The batches are not modified, nor kept. It is one write unless a
// segment ends within, and nothing is synced.
//
// Batches that cannot be taken apart are refused with record's errors and
// without effect; a CRC is not checked. An error of the file system stops the
// log.
func (l *Log) Append(batches []byte, leaderEpoch int32) (base int64, err error) {
	w := l.files.stage()
	defer l.files.unstage(w)
	w.one[0] = batches
	return l.append(w, w.one[:], leaderEpoch)
}

// AppendParts is Append for batches that lie in several places, whole ones in each.
func (l *Log) AppendParts(parts [][]byte, leaderEpoch int32) (base int64, err error) {
	w := l.files.stage()
	defer l.files.unstage(w)
	return l.append(w, parts, leaderEpoch)
}

func (l *Log) append(w *staging, parts [][]byte, leaderEpoch int32) (base int64, err error) {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	base = l.End()
	if err := w.take(parts, base, leaderEpoch); err != nil {
		return 0, err
	}
	for rest := w.list; len(rest) > 0; {
		n, err := l.appendRun(w, rest)
		if errors.Is(err, syscall.ENOSPC) && l.outlivesFull && l.usable() == nil { // a failed sync has ended it
			return 0, err
		}
		if err != nil {
			return 0, l.fail(err)
		}
		rest = rest[n:]
	}
	return base, nil
}

// appendRun writes as many batches as belong in one segment and returns their number.
func (l *Log) appendRun(w *staging, list []staged) (int, error) {
	s, err := l.segmentFor(&list[0])
	if err != nil {
		return 0, err
	}
	l.mu.Lock()
	t, c := s.tally, l.mu.c
	l.mu.Unlock()
	run := list[:fitting(s.base, t, c, list)]
	file, err := l.openAppend(s)
	if err != nil {
		return 0, fmt.Errorf("append: open segment: %w", err)
	}
	defer s.data.release()
	if err := s.data.wrote(); err != nil {
		return 0, l.fail(fmt.Errorf("append: the segment could not be synced to disk: %w", err))
	}
	pieces := w.pieces(run)
	if err := vfs.WritePieces(file, pieces, t.bytes); err != nil {
		return 0, fmt.Errorf("append: write segment: %w", err)
	}
	crc, end := t.crc, t.bytes
	for _, p := range pieces {
		crc, end = crc32.Update(crc, castagnoli, p), end+int64(len(p))
	}
	l.publish(s, run, crc)
	l.writeBack(s, file, t.bytes, end)
	return len(run), nil
}

// fitting returns how many batches go into the segment of tally
// t: the first in any case, the others until one has to be rolled.
func fitting(base int64, t tally, c Config, list []staged) int {
	for i := range list {
		b := &list[i]
		if i > 0 && mustRoll(base, t, c, b) {
			return i
		}
		t.add(b.head, b.size())
	}
	return len(list)
}

// mustRoll decides as Kafka does, but by the data alone.
func mustRoll(base int64, t tally, c Config, b *staged) bool {
	switch {
	case t.bytes == 0:
		return false
	case t.bytes+b.size() > c.SegmentBytes:
		return true
	case b.head.LastOffset()-base > math.MaxInt32: // what an index entry holds, here and in Kafka
		return true
	}
	return t.firstTs >= 0 && b.head.MaxTimestamp() >= 0 && b.head.MaxTimestamp()-t.firstTs > c.SegmentMs
}

// segmentFor returns the segment that a batch goes to: the
// last, or a new one.
func (l *Log) segmentFor(first *staged) (*segment, error) {
	l.mu.Lock()
	var s *segment
	if n := len(l.mu.segments); n > 0 {
		s = l.mu.segments[n-1]
	}
	fits := s != nil && !mustRoll(s.base, s.tally, l.mu.c, first)
	l.mu.Unlock()
	if fits {
		return s, nil
	}
	if s != nil {
		if err := l.endSegment(s); err != nil {
			return nil, err
		}
	}
	return l.roll()
}

// endSegment is called before a new segment follows s.
func (l *Log) endSegment(s *segment) error {
	l.flush(s.index)
	l.mu.Lock()
	dirty := 0
	for _, s := range l.mu.segments {
		if s.synced < s.bytes {
			dirty++
		}
	}
	l.mu.Unlock()
	if dirty <= dirtySegmentsMax {
		return nil
	}
	_, err := l.Sync()
	return err
}

// Roll ends the last segment, if there is anything in it, and begins the next. Replicas that must be alike call it at the same offset.
func (l *Log) Roll() error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	l.mu.Lock()
	var last *segment
	if n := len(l.mu.segments); n > 0 && l.mu.segments[n-1].bytes > 0 {
		last = l.mu.segments[n-1]
	}
	l.mu.Unlock()
	if last == nil {
		return nil
	}
	err := l.endSegment(last)
	if err == nil {
		_, err = l.roll()
	}
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// roll adds an empty segment at the end.
func (l *Log) roll() (*segment, error) {
	s := l.newSegment(l.End())
	s.index.ready = true
	if _, err := s.data.create(); err != nil {
		return nil, fmt.Errorf("create segment: %w", err)
	}
	s.data.release()
	l.mu.Lock()
	l.mu.names++
	names := l.mu.names
	l.mu.Unlock()
	if l.scans {
		if err := l.syncNames(names); err != nil {
			return nil, l.fail(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.segments = append(l.mu.segments, s)
	return s, nil
}

// openAppend returns the file to append to, which is made if the segment is
// one that is still to be filled.
func (l *Log) openAppend(s *segment) (vfs.File, error) {
	l.mu.Lock()
	create := s.missing != nil && !s.missing.created
	l.mu.Unlock()
	if !create {
		return s.data.acquire()
	}
	file, err := s.data.create()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.missing.created = true
	l.mu.names++
	return file, nil
}

// publish makes a written run readable.
func (l *Log) publish(s *segment, run []staged, crc uint32) {
	l.mu.Lock()
	indexed := s.missing == nil
	s.own = min(s.own, s.bytes)
	for i := range run {
		if indexed {
			s.index.noteLocked(&s.tally, run[i].head.BaseOffset(), l.mu.c.IndexIntervalBytes)
		}
		s.add(run[i].head, run[i].size())
	}
	s.crc = crc
	l.mu.end = s.next
	full := len(s.index.pending) >= indexPendingMax
	l.mu.Unlock()
	if full {
		l.flush(s.index)
	}
}

package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"math"

	"sluice/core/record"
	"sluice/core/vfs"
)

// Lost is a range of offsets whose records were damaged. It is empty where only something stood between two batches.
type Lost struct{ From, To int64 } // To is not in it

// Salvage takes what is damaged out of the log in dir, which nobody has open, so that the rest can be read: batches without records take up the offsets that are lost.
//
// A crash leaves each segment as it was or mended, but perhaps without its index, by which Open tells damage from a torn end. So Salvage has to be called again
// before Open until it has returned. It holds one segment in memory at a time.
func Salvage(fsys vfs.FS, dir string) ([]Lost, error) {
	l := newLog(fsys, dir, Config{})
	f, err := l.list()
	if err != nil {
		return nil, err
	}
	var all []Lost
	for i, base := range f.bases {
		end := int64(math.MaxInt64) // of the segment's offsets; nobody knows it of the last one
		if i < len(f.bases)-1 {
			end = f.bases[i+1]
		}
		lost, err := l.salvage(base, end)
		if err != nil {
			return all, fmt.Errorf("salvage segment %d: %w", base, err)
		}
		all = append(all, lost...)
	}
	return all, nil
}

func (l *Log) salvage(base, end int64) ([]Lost, error) {
	data, err := vfs.ReadFile(l.fs, l.path(base, dataSuffix))
	if err != nil {
		return nil, err
	}
	parts, lost := salvaged(data, base, end)
	if len(lost) == 0 {
		return nil, nil
	}
	temp := l.path(base, repairSuffix)
	if err := writeParts(l.fs, temp, parts); err != nil {
		return nil, err
	}
	if err := l.fs.Remove(l.path(base, indexSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := l.fs.SyncDir(l.dir); err != nil { // the old index would say where the new file is torn
		return nil, err
	}
	if err := l.fs.Rename(temp, l.path(base, dataSuffix)); err != nil {
		return nil, err
	}
	return lost, l.fs.SyncDir(l.dir)
}

// salvaged returns the parts of a segment that are whole, and fillers between them.
func salvaged(data []byte, next, end int64) (parts [][]byte, lost []Lost) {
	good, pos := 0, 0 // data[good:pos] is whole, and not yet in parts
	for pos < len(data) {
		if b := wholeAt(data[pos:], next, next); b != nil {
			pos, next = pos+len(b), b.NextOffset()
			continue
		}
		parts = append(parts, data[good:pos])
		at := behindDamage(data, pos, next, end)
		to := end
		if at < len(data) {
			to = record.Batch(data[at:]).BaseOffset()
		} else if end == math.MaxInt64 {
			at, to = endOfLog(data, pos, next)
		}
		if to > next {
			parts = append(parts, filler(next, to))
		}
		lost = append(lost, Lost{next, to})
		good, pos, next = at, at, to
	}
	return append(parts, data[good:pos]), lost
}

// wholeAt returns the valid batch that data begins with when its base offset is from min to max.
func wholeAt(data []byte, min, max int64) record.Batch {
	b, _, err := record.Next(data)
	if err != nil || b.BaseOffset() < min || b.BaseOffset() > max || b.LastOffsetDelta() < 0 || b.CheckCRC() != nil {
		return nil
	}
	return b
}

// behindDamage finds the next whole batch after the damaged one at pos, len(data) when there is none. Where the damaged one says how long it is, that is believed
// first: its records may hold what looks like a batch.
func behindDamage(data []byte, pos int, next, end int64) int {
	if b, rest, err := record.Next(data[pos:]); err == nil && b.BaseOffset() == next && wholeAt(rest, b.NextOffset(), b.NextOffset()) != nil {
		return len(data) - len(rest)
	}
	most := min(end-1, next+math.MaxInt32) // what a filler can take up
	for at := pos + 1; at < len(data); at++ {
		if wholeAt(data[at:], next, most) != nil {
			return at
		}
	}
	return len(data)
}

// endOfLog decides what becomes of the last batch of all, which is damaged or torn. Its offsets are taken up when it says which they are.
func endOfLog(data []byte, pos int, next int64) (at int, to int64) {
	b, rest, err := record.Next(data[pos:])
	if err != nil || b.BaseOffset() != next || b.LastOffsetDelta() < 0 {
		return len(data), next
	}
	// A record has some bytes, unless it is packed: then the count must confirm the offsets.
	if int(b.LastOffsetDelta()) >= len(b) && b.LastOffsetDelta() != b.Count()-1 {
		return len(data), next
	}
	return len(data) - len(rest), b.NextOffset()
}

// filler is a batch without records that takes up the offsets [from, to).
func filler(from, to int64) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{})
	b.Add(record.NoTimestamp, nil, nil, nil)
	batch := record.Batch(b.Build(nil))
	batch.SetBaseOffset(from)
	return batch.EmptiedTo(nil, to-1)
}

func writeParts(fsys vfs.FS, name string, parts [][]byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	at := int64(0)
	for _, p := range parts {
		if _, err = f.WriteAt(p, at); err != nil {
			break
		}
		at += int64(len(p))
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// MarkEnd notes that the log is synced to its end, if it is: the next Open then takes what it cannot read there for damage, not for a torn end. It is for a clean
// stop; Close does it for long ends only.
func (l *Log) MarkEnd() {
	l.sync.Lock()
	defer l.sync.Unlock()
	l.mu.Lock()
	n := len(l.mu.segments)
	if l.mu.closed || n == 0 {
		l.mu.Unlock()
		return
	}
	s := l.mu.segments[n-1]
	t, whole := s.tally, s.synced == s.bytes && s.missing == nil
	l.mu.Unlock()
	if whole && t.bytes > s.index.markPos {
		l.writeMark(s.index, t, false)
	}
}

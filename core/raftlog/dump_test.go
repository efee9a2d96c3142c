package raftlog

import (
	"bytes"
	"errors"
	"testing"

	"sluice/core/vfs"
)

// After a flipped bit before a file's last write, a dump has all records, or says that the file is damaged.
func TestDumpHidesNoDamage(t *testing.T) {
	disk := vfs.NewMem()
	s := mustOpen(t, disk, Options{FirstSegmentBytes: 16 << 10})
	var last position
	for i := range uint64(5) {
		last = s.write.pos
		must(t, s.StoreLogs(entries(2*i+1, 1, 30, 50)))
	}
	must(t, s.Close())
	path := s.path(last.segment.life)
	whole, err := vfs.ReadFile(disk, path)
	must(t, err)
	dumpFlipped := func(at int64) (index uint64, err error) {
		flipped := bytes.Clone(whole)
		flipped[at] ^= 1
		must(t, vfs.WriteFile(disk, path, flipped))
		err = Dump(disk, path, func(r DumpRecord) error {
			index = max(index, r.Index)
			return nil
		})
		return index, err
	}
	for at := range last.off {
		index, err := dumpFlipped(at)
		if index != 10 && (err == nil || errors.Is(err, ErrNotInUse)) {
			t.Fatalf("byte %d: the dump ends at entry %d with the error %v", at, index, err)
		}
	}
	index, err := dumpFlipped(last.off)
	if index != 8 || err != nil {
		t.Errorf("a torn write: the dump ends at entry %d with the error %v", index, err)
	}
}

func TestDumpOfAGrowingFile(t *testing.T) {
	disk := vfs.NewMem()
	s := mustOpen(t, disk, Options{FirstSegmentBytes: 4 * windowBytes})
	var index uint64
	must(t, Dump(disk, s.path(1), func(r DumpRecord) error {
		index = r.Index
		if r.Sequence == 1 {
			must(t, s.StoreLogs(entries(1, 1, windowBytes)))
			must(t, s.StoreLogs(entries(2, 1, 10)))
		}
		return nil
	}))
	if index != 2 {
		t.Errorf("the dump ends at entry %d", index)
	}
}

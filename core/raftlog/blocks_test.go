package raftlog

import (
	"math/rand/v2"
	"testing"

	"sluice/core/vfs"
)

// TestGroupsOfEverySizeOnARealDisk reads each group back at once, so that the page cache holds blocks which the next direct write changes.
func TestGroupsOfEverySizeOnARealDisk(t *testing.T) {
	dir, rng, m := t.TempDir(), rand.New(rand.NewPCG(1, 2)), newModel()
	o := Options{CacheBytes: 1, SegmentBytes: 2 << 20}
	s, err := Open(vfs.OS, dir, o)
	must(t, err)
	sizes := []int{0, 1, vfs.BlockBytes, ownBufferBytes, 300, sharedBufferBytes, 5, 700 << 10, 2*sharedBufferBytes + 1}
	for i := range 4 * len(sizes) {
		logs := entries(m.last+1, 1, max(sizes[i%len(sizes)]-rng.IntN(200), 0), rng.IntN(100))
		must(t, s.StoreLogs(logs))
		m.store(logs)
		if i%5 == 4 {
			must(t, s.DeleteRange(m.first, m.last-3))
			m.deleteRange(m.first, m.last-3)
			must(t, s.prepare())
		}
		if i%7 == 6 {
			must(t, s.Close())
			s, err = Open(vfs.OS, dir, o)
			must(t, err)
		}
		if d := m.diff(s); d != "" {
			t.Fatalf("after group %d: %s", i, d)
		}
	}
	must(t, s.Close())
}

func TestSmallGroupIsOneBlock(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	s := mustOpen(t, fault, Options{})
	fault.ResetCounts()
	must(t, s.StoreLogs(entries(1, 1, 1000, 1000)))
	if writes, bytes, reads := fault.Calls(vfs.OpWrite), fault.Bytes(vfs.OpWrite), fault.Calls(vfs.OpRead); writes != 1 || bytes != vfs.BlockBytes || reads != 0 {
		t.Errorf("%d writes of %d bytes, and %d reads", writes, bytes, reads)
	}
}

// A file that ended within a block would grow with its last group, and need space then.
func TestFilesOnANearlyFullDiskAreWholeBlocks(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	s := mustOpen(t, fault, Options{})
	fault.SetFree(freePart * (defaultFirstSegmentBytes + 1001))
	if size, scarce := s.nextSize(); !scarce || size != defaultFirstSegmentBytes+vfs.BlockBytes {
		t.Errorf("the next file has %d bytes; space is scarce: %v", size, scarce)
	}
}

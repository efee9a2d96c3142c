package vfs

import (
	"bytes"
	"path/filepath"
	"runtime"
	"testing"
)

// TestDirectWritesMixWithOthers reads the file after each write, so that the page cache has the blocks that the next one changes.
func TestDirectWritesMixWithOthers(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	fault := NewFault(OS)
	f, err := fault.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	f = Direct(f)
	defer f.Close()
	huge, want := NewHugeBuffer(4*BlockBytes), make([]byte, 4*BlockBytes)
	defer runtime.KeepAlive(huge)
	writes := []struct {
		p   []byte
		off int64
	}{
		{huge.Bytes, 0},
		{Aligned(100), BlockBytes},
		{Aligned(BlockBytes), BlockBytes},
		{Aligned(BlockBytes), 7},
		{huge.Bytes[1 : 1+BlockBytes], 2 * BlockBytes},
		{Aligned(2 * BlockBytes), 0},
	}
	for i, w := range writes {
		copy(w.p, bytes.Repeat([]byte{byte(i + 1)}, len(w.p)))
		copy(want[w.off:], w.p)
		if n, err := f.WriteAt(w.p, w.off); n != len(w.p) || err != nil {
			t.Fatalf("write %d: %d bytes, %v", i, n, err)
		}
		if got, err := ReadFile(OS, name); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("the file differs after write %d: %v", i, err)
		}
	}
	if n := fault.Calls(OpWrite); n != int64(len(writes)) {
		t.Errorf("faults could reach %d of %d writes", n, len(writes))
	}
}

func TestBuffersAreAligned(t *testing.T) {
	for _, n := range []int{1, 100, BlockBytes, 5 * BlockBytes, 3 << 20} {
		for _, b := range [][]byte{Aligned(n), NewHugeBuffer(n).Bytes} {
			if address(b)%BlockBytes != 0 || len(b) != n || cap(b) != n {
				t.Errorf("%d bytes: address %#x, length %d, capacity %d", n, address(b), len(b), cap(b))
			}
		}
	}
}

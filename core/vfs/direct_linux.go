package vfs

import (
	"errors"
	"os"
	"runtime"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// directFile is a file with a second descriptor, which has O_DIRECT. The kernel drops cached pages that a direct write has made stale, and a sync of either
// descriptor covers the writes of both.
type directFile struct {
	osFile
	uncached *os.File
	refused  atomic.Bool // the file system wants another alignment
}

// direct is found by Direct. A file system without O_DIRECT gets ordinary writes.
func (f osFile) direct() File {
	uncached, err := os.OpenFile(f.Name(), os.O_WRONLY|unix.O_DIRECT, 0)
	if err != nil {
		return f
	}
	return &directFile{osFile: f, uncached: uncached}
}

func (f *directFile) WriteAt(p []byte, off int64) (int, error) {
	if address(p)%BlockBytes == 0 && len(p)%BlockBytes == 0 && off%BlockBytes == 0 && !f.refused.Load() {
		n, err := f.uncached.WriteAt(p, off)
		if !errors.Is(err, unix.EINVAL) {
			return n, err
		}
		f.refused.Store(true)
	}
	return f.osFile.WriteAt(p, off)
}

func (f *directFile) Close() error { return errors.Join(f.uncached.Close(), f.osFile.Close()) }

// hugePageBytes is the size of a transparent huge page on machines with pages of 4 KiB.
const hugePageBytes = 2 << 20

// NewHugeBuffer returns a buffer of n bytes.
func NewHugeBuffer(n int) *HugeBuffer {
	mapped, err := unix.Mmap(-1, 0, n+hugePageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return &HugeBuffer{Aligned(n)}
	}
	b := &HugeBuffer{alignedPart(mapped, n, hugePageBytes)}
	_ = unix.Madvise(b.Bytes, unix.MADV_HUGEPAGE) // small pages work, too
	runtime.AddCleanup(b, func(mapped []byte) { _ = unix.Munmap(mapped) }, mapped)
	return b
}

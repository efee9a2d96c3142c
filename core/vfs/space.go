package vfs

import (
	"io/fs"
	"math"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// Space returns the size of the operating system's file system that holds dir, and how much
// of it may still be written, in bytes. It is for reports; decisions use FS.Free.
func Space(dir string) (total, free uint64, err error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	block := uint64(stat.Bsize) //nolint:unconvert // the types differ between systems
	return uint64(stat.Blocks) * block, uint64(stat.Bavail) * block, nil
}

// Size returns the size in bytes of the file system that holds dir. Of an FS that does not know it, that is what is free.
func Size(fsys FS, dir string) (uint64, error) {
	if s, ok := fsys.(interface {
		size(dir string) (uint64, error)
	}); ok {
		return s.size(dir)
	}
	return fsys.Free(dir)
}

func (osFS) size(dir string) (uint64, error) {
	total, _, err := Space(dir)
	return total, err
}

func (f *Fault) size(dir string) (uint64, error) { return Size(f.inner, dir) }

// filesLow is how many more files a file system takes when it counts as full: what has to go on then needs some.
const filesLow = 16

// uncounted are file systems that say they take no more files, and do.
var uncounted sync.Map // of unix.Fsid

// OutOfFiles says whether the operating system's file system that holds dir takes hardly any more files, as `df -i` shows it. FS.Free is 0 then.
func OutOfFiles(dir string) bool {
	var stat unix.Statfs_t
	return unix.Statfs(dir, &stat) == nil && fewFiles(dir, &stat)
}

// FreeFiles returns how many more files the file system that holds dir takes. It is not bounded where it makes inodes as they are needed, or does not tell.
func FreeFiles(fsys FS, dir string) (free int64, bounded bool) {
	if f, ok := fsys.(interface {
		freeFiles(dir string) (int64, bool)
	}); ok {
		return f.freeFiles(dir)
	}
	return 0, false
}

func (osFS) freeFiles(dir string) (int64, bool) {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Files == 0 || stat.Ffree == 0 && !fewFiles(dir, &stat) {
		return 0, false
	}
	return int64(min(uint64(stat.Ffree), math.MaxInt64)), true //nolint:unconvert // the types differ between systems
}

func (f *Fault) freeFiles(dir string) (int64, bool) { return FreeFiles(f.inner, dir) }

func fewFiles(dir string, stat *unix.Statfs_t) bool {
	if stat.Files == 0 || uint64(stat.Ffree) >= filesLow { //nolint:unconvert // the types differ between systems
		return false
	}
	if _, ok := uncounted.Load(stat.Fsid); ok {
		return false
	}
	if stat.Ffree > 0 {
		return true
	}
	f, err := os.CreateTemp(dir, "free-*")
	if err != nil {
		return true
	}
	f.Close()
	os.Remove(f.Name())
	uncounted.Store(stat.Fsid, true)
	return false
}

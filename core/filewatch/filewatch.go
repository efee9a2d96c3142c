// Package filewatch notices that files have changed. It compares identity, size, modification time and mode behind any
// symbolic links, so it sees a rename and Kubernetes' swap of links. It misses a write in place that keeps the size
// and the time. It starts no goroutines: the caller decides when to check.
package filewatch

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// Watch remembers which version of some files its owner has read. The zero value has read none. Call its methods before
// reading the files, so that the next check sees a change in between. It is not safe for concurrent use.
type Watch struct{ read, seen []version }

type version struct {
	info fs.FileInfo
	err  error
}

func (v version) equal(o version) bool {
	if v.err != nil || o.err != nil {
		return fmt.Sprint(v.err) == fmt.Sprint(o.err)
	}
	a, b := v.info, o.info
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && a.Mode() == b.Mode()
}

func stat(paths []string) (all []version, first error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		all, first = append(all, version{info, err}), cmp.Or(first, err)
	}
	return all, first
}

// Mark records the current version as read.
func (w *Watch) Mark(paths ...string) { _, _ = w.Changed(paths...) }

// Forget makes the next check report a change, so that a failed read is repeated.
func (w *Watch) Forget() { w.read = nil }

// Changed reports whether the files differ from the version that was read, and marks them as read. A missing file is a
// version too. The error is the first one of os.Stat, whether or not anything has changed.
func (w *Watch) Changed(paths ...string) (bool, error) {
	now, err := stat(paths)
	changed := !slices.EqualFunc(now, w.read, version.equal)
	w.read, w.seen = now, now
	return changed, err
}

// Settled is like Changed, but reports a change only once the files have stayed the same since the previous call. An
// editor may truncate a file before it writes it.
func (w *Watch) Settled(paths ...string) bool {
	previous := w.seen
	w.seen, _ = stat(paths)
	if !slices.EqualFunc(w.seen, previous, version.equal) || slices.EqualFunc(w.seen, w.read, version.equal) {
		return false
	}
	w.read = w.seen
	return true
}

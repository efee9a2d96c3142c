package raftlog

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"sluice/core/vfs"
)

const (
	// ownBufferBytes is the buffer that each log keeps. It holds the groups of a log that has little traffic.
	ownBufferBytes = 64 << 10
	// sharedBufferBytes is the largest write. A direct write waits for the disk, so a large group should need few.
	sharedBufferBytes = 4 << 20
)

// sharedBuffers are lent for one large group, so that an idle log holds none.
var sharedBuffers = sync.Pool{New: func() any { return vfs.NewHugeBuffer(sharedBufferBytes) }}

// wholeBlocks rounds a size up. Files have such sizes, so that their last block does not make them grow.
func wholeBlocks(bytes int64) int64 { return (bytes + vfs.BlockBytes - 1) &^ (vfs.BlockBytes - 1) }

// blockWriter appends to a file in whole blocks, as direct writes need. It fills the last block of a group with zeros, and writes that block again with
// the next group. The page cache would do the same with the last page.
type blockWriter struct {
	file   vfs.File
	off    int64  // of buf in the file, at the start of a block
	buf    []byte // in own or in shared; between two groups it is the used part of the last block
	own    []byte
	shared *vfs.HugeBuffer
}

// begin starts a group of about that many bytes at a position in a file.
func (w *blockWriter) begin(file vfs.File, off, bytes int64) error {
	if file != w.file || off != w.off+int64(len(w.buf)) {
		if err := w.seek(file, off); err != nil {
			return err
		}
	}
	if int64(len(w.buf))+bytes > ownBufferBytes {
		w.shared = sharedBuffers.Get().(*vfs.HugeBuffer)
		w.buf = append(w.shared.Bytes[:0], w.buf...)
	}
	return nil
}

// seek reads the bytes that precede a position in its block.
func (w *blockWriter) seek(file vfs.File, off int64) error {
	if w.own == nil {
		w.own = vfs.Aligned(ownBufferBytes)
	}
	used := off % vfs.BlockBytes
	w.file, w.off, w.buf = file, off-used, w.own[:used]
	if used == 0 {
		return nil
	}
	n, err := file.ReadAt(w.buf, w.off)
	if err != nil && !errors.Is(err, io.EOF) { // a torn file may end before a record's padding
		return fmt.Errorf("read the last block of the raft log: %w", err)
	}
	clear(w.buf[n:])
	return nil
}

// add gathers bytes, and writes the buffer whenever it is full.
func (w *blockWriter) add(parts ...[]byte) error {
	for _, p := range parts {
		for len(p) > cap(w.buf)-len(w.buf) {
			p = p[copy(w.buf[len(w.buf):cap(w.buf)], p):]
			if err := w.write(cap(w.buf)); err != nil {
				return err
			}
			w.off, w.buf = w.off+int64(cap(w.buf)), w.buf[:0]
		}
		w.buf = append(w.buf, p...)
	}
	return nil
}

// end writes the rest of the group.
func (w *blockWriter) end() error {
	used := len(w.buf)
	full, padded := used-used%vfs.BlockBytes, int(wholeBlocks(int64(used)))
	clear(w.buf[used:padded])
	err := w.write(padded)
	w.off, w.buf = w.off+int64(full), append(w.own[:0], w.buf[full:]...)
	if w.shared != nil {
		sharedBuffers.Put(w.shared)
		w.shared = nil
	}
	return err
}

func (w *blockWriter) write(n int) error {
	if _, err := w.file.WriteAt(w.buf[:n], w.off); err != nil {
		return fmt.Errorf("write raft log: %w", err)
	}
	return nil
}

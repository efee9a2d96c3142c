package commitlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"sluice/core/vfs"
)

// Copy is a file that receives the bytes of a segment in pieces. Every copy of a segment is written by one, whatever it is for: to fill what a replica lacks, to
// repair, to stage what was compacted, to move a partition. What differs is the name that the file gets in the end.
//
// It knows how many bytes from the start are there, keeps their checksum while they come, and makes them durable as it goes. A copy is for one goroutine.
type Copy struct {
	file vfs.File
	sync func() error

	have     int64  // bytes from the start
	summed   int64  // of these, whose checksum is crc
	crc      uint32 // CRC32C
	unsynced int64
	every    int64 // bytes between two syncs
}

// copySyncBytes are made durable at a time while a segment is copied: a gigabyte left to the sync at the end would stand before every other write of the disk,
// those of live traffic among them, for seconds.
const copySyncBytes = 8 << 20

// NewCopy returns a copy in a file whose first bytes an earlier attempt has left; 0 begins anew. The file stays the caller's to close.
func NewCopy(file vfs.File, have int64) *Copy {
	return &Copy{file: file, sync: file.Sync, have: have, every: copySyncBytes}
}

// Have returns how many bytes from the start are there.
func (c *Copy) Have() int64 { return c.have }

// WriteAt writes a piece, and syncs when enough has come since the last sync.
func (c *Copy) WriteAt(p []byte, off int64) (int, error) {
	n, err := c.Write(p, off)
	if err == nil && c.Due() {
		err = c.Sync()
	}
	return n, err
}

// Due tells whether enough has been written for a sync, and counts anew.
func (c *Copy) Due() bool {
	due := c.unsynced >= c.every
	if due {
		c.unsynced = 0
	}
	return due
}

// Write writes a piece and leaves the syncing to the caller. Pieces in order cost no second reading.
func (c *Copy) Write(p []byte, off int64) (int, error) {
	n, err := c.file.WriteAt(p, off)
	if err != nil {
		return n, err
	}
	end := off + int64(n)
	if off == c.summed {
		c.crc, c.summed = crc32.Update(c.crc, castagnoli, p), end
	} else if off < c.summed {
		c.crc, c.summed = 0, 0 // written once more: it is read when it is checked
	}
	if off <= c.have {
		c.have = max(c.have, end)
	}
	c.unsynced += int64(n)
	return n, nil
}

// Sum reads what of the first n bytes was not summed while it came, so that what comes next need not be read.
func (c *Copy) Sum(n int64) error {
	if n < c.summed {
		c.crc, c.summed = 0, 0
	}
	buf := make([]byte, min(verifyBytes, n-c.summed))
	for c.summed < n {
		p := buf[:min(int64(len(buf)), n-c.summed)]
		if err := readFull(c.file, p, c.summed); err != nil {
			return err
		}
		c.crc = crc32.Update(c.crc, castagnoli, p)
		c.summed += int64(len(p))
	}
	return nil
}

// Check tells whether the file begins with a whole segment. When other bytes came, the error wraps ErrCorrupt and the copy begins anew.
func (c *Copy) Check(want SegmentInfo) error {
	if c.have < want.Bytes {
		return fmt.Errorf("the segment copy is incomplete: only %d of %d bytes were received", c.have, want.Bytes)
	}
	err := c.Sum(want.Bytes)
	if err == nil && c.crc != want.CRC {
		err = fmt.Errorf("%w: %s has CRC %08x, but %08x was expected", ErrCorrupt, c.file.Name(), c.crc, want.CRC)
	}
	if errors.Is(err, ErrCorrupt) {
		c.Restart()
	}
	return err
}

// Sync makes durable what is there. After a failure the copy begins anew: what was written may be in memory only, for ever, and be read as if it were on the disk.
func (c *Copy) Sync() error {
	c.unsynced = 0
	if err := c.sync(); err != nil {
		c.Restart()
		return fmt.Errorf("sync copy: %w", err)
	}
	return nil
}

// Restart forgets what is there.
func (c *Copy) Restart() { c.have, c.summed, c.crc, c.unsynced = 0, 0, 0, 0 }

var _ io.WriterAt = (*Copy)(nil)

package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"sluice/core/vfs"
)

const (
	// spareFile is in the data directory, which may hold files of other people. It takes up space that the node gives its replicas when the disk is full: one that has stopped there has to
	// write what is committed before it comes to the deletion that makes room, and where most have stopped nobody commits a deletion.
	spareFile = "sluice.spare"
	// sparePart of the reserve is the size of the file, at most spareBytesMax: some megabytes for each shard that was written to.
	sparePart     = 8
	spareBytesMax = 64 << 20
	// spareless: a disk with so much free has no end that matters.
	spareless = 1 << 50
	// spareInterval separates tries to make the file.
	spareInterval = 5 * time.Second
)

// spare is the file as this node knows it.
type spare struct {
	sync.Mutex // held while the file is made or removed
	size       uint64
	tried      time.Time
}

// spareBytes is the size of the file beside a reserve.
func spareBytes(reserve uint64) uint64 { return min(reserve/sparePart, spareBytesMax) }

func (d *disks) sparePath() string { return filepath.Join(d.h.o.DataDir, spareFile) }

// findSpare looks whether an earlier start has left a spare file. On a full disk it is needed now.
func (d *disks) findSpare() {
	if info, err := d.h.o.FS.Stat(d.sparePath()); err == nil {
		d.spare.size = uint64(info.Size())
	}
	if own := d.own(); own != nil && own.spent() {
		d.useSpare()
	}
}

// keepSpare makes the file when there is room for it above the reserve, and makes it anew when it has become too small.
func (d *disks) keepSpare() {
	own := d.own()
	if own == nil {
		return
	}
	d.spare.Lock()
	defer d.spare.Unlock()
	size := spareBytes(own.ReserveBytes)
	if d.spare.size > size/2 || own.FreeBytes < own.ReserveBytes+2*size || own.FreeBytes >= spareless || time.Since(d.spare.tried) < spareInterval {
		return
	}
	d.spare.tried = time.Now()
	if err := d.makeSpare(int64(size)); err != nil {
		_ = d.h.o.FS.Remove(d.sparePath()) // it may have taken some
		d.spare.size = 0
		d.h.log.Warn("cannot allocate the spare file, which reserves space for recovery from a full disk", "err", err)
		return
	}
	d.spare.size = size
}

func (d *disks) makeSpare(size int64) error {
	f, err := d.h.o.FS.Create(d.sparePath())
	if err != nil {
		return fmt.Errorf("create spare file: %w", err)
	}
	if err = vfs.Allocate(f, size); err == nil {
		err = f.Sync() // the next start may need it, after a power cut
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("allocate spare file: %w", err)
	}
	return d.h.o.FS.SyncDir(d.h.o.DataDir)
}

// useSpare gives the file's space to the replicas. It returns when the disk has it.
func (d *disks) useSpare() {
	d.spare.Lock()
	defer d.spare.Unlock()
	if d.spare.size == 0 {
		return
	}
	err := d.h.o.FS.Remove(d.sparePath())
	if err == nil {
		err = d.h.o.FS.SyncDir(d.h.o.DataDir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.h.log.Error("cannot remove the spare file, which reserves space for recovery from a full disk", "err", err)
		return
	}
	d.h.log.Warn("disk is full; deleted the spare file, which reserves space for recovery from a full disk",
		"bytes", d.spare.size)
	d.spare.size = 0
}

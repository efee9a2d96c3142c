package buffer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"time"

	"sluice/core/wait"

	"sluice/core/commitlog"
	"sluice/core/vfs"
)

const (
	// spareFile takes up room on the disk that the gateway gives itself when there is none left: to open its files, to forward, and so to free more.
	spareFile = "spare"
	// spareBytesMax is enough for what the uplink notes, the sessions' database and the records that tell of a loss.
	spareBytesMax = 16 << 20
	// segmentsPerDisk: the last segments of the log stay when all is confirmed, so they have to be small on a small disk.
	segmentsPerDisk = 64
	// segmentsPerLog: where the oldest messages are to go, the log has at least so many segments.
	segmentsPerLog = 8
	segmentMin     = 64 << 10
	// spareless: a disk with so much free has no end that matters.
	spareless = 1 << 50
)

// Causes of a refusal, for /status and metrics.
const (
	causeBudget = "budget"
	causeDisk   = "disk"
)

var (
	// ErrFull is returned when messages are refused: the budget is used up by messages that the core has not confirmed, or the disk is full.
	ErrFull = errors.New("the buffer is full")
	// ErrDisk is returned, and is ErrFull too, when the disk has less than its reserve left, whatever the buffer holds.
	ErrDisk = fmt.Errorf("%w: free disk space has fallen to the reserve (buffer.reserveBytes)", ErrFull)
)

// refusal is why messages are refused now. Its text stays the same as long as the cause does, for it is an alarm, too.
type refusal struct {
	cause string
	err   error
	// reserve is how much the priority lanes may still write, counted from when the buffer became full.
	reserve int64
}

// disk is what the keeper knows of the disk.
type disk struct {
	free int64 // with the spare file
	low  bool  // less than the reserve is free
	most int64 // what the log may have while it is low, where the oldest messages make room
}

// spareBytes is part of the reserve.
func (o *Options) spareBytes() int64 { return min(spareBytesMax, o.ReserveBytes/4) }

func (o *Options) sparePath() string { return filepath.Join(filepath.Dir(o.Dir), spareFile) }

// removeSpare returns when the disk has the space.
func (o *Options) removeSpare() error {
	if err := o.FS.Remove(o.sparePath()); err != nil {
		return err
	}
	return o.FS.SyncDir(filepath.Dir(o.sparePath()))
}

// useSpare is called before the log is opened: on a full disk the spare file goes.
func (o *Options) useSpare() {
	free, err := o.FS.Free(o.Dir)
	if err != nil || int64(min(free, math.MaxInt64)) >= o.spareBytes()/2 {
		return
	}
	if err := o.removeSpare(); err == nil {
		o.Logger.Warn("the disk is full; using the gateway's reserved space", "free_bytes", free)
	}
}

// findSpare looks whether there is a spare file.
func (b *Buffer) findSpare() {
	if info, err := b.o.FS.Stat(b.o.sparePath()); err == nil {
		b.spare.Store(info.Size())
	}
}

// fitSegments makes segments small on a small disk.
func (o *Options) fitSegments() {
	if size, err := vfs.Size(o.FS, o.Dir); err == nil && size > 0 {
		o.SegmentBytes = min(o.SegmentBytes, max(int64(min(size, math.MaxInt64)/segmentsPerDisk), segmentMin))
	}
}

// watchDisk looks at the free space, and makes or removes the spare file.
func (b *Buffer) watchDisk() {
	b.written.Store(0)
	space, err := b.o.FS.Free(b.o.Dir)
	if err != nil {
		b.trouble("cannot read the free disk space", err)
		return
	}
	free, d := int64(min(space, math.MaxInt64/2)), &b.disk
	switch {
	case b.spareNeeded(free):
		b.dropSpare()
	case b.spare.Load() == 0 && free > b.o.ReserveBytes+b.o.spareBytes() && free < spareless:
		b.makeSpare()
	}
	was := d.low
	d.free = free + b.spare.Load()
	d.low = d.free < b.o.ReserveBytes
	b.slack.Store(max(d.free-b.o.ReserveBytes, b.o.ReserveBytes/8))
	b.freeBytes.Store(d.free)
	if b.o.WhenFull == Refuse {
		return
	}
	switch {
	case d.low && !was:
		d.most = b.log.Bytes()
		b.log.Configure(commitlog.Config{SegmentBytes: min(b.o.SegmentBytes, max(d.most/segmentsPerLog, segmentMin))})
	case was && !d.low:
		b.log.Configure(commitlog.Config{SegmentBytes: b.o.SegmentBytes})
	}
	if lacks := b.enough() - d.free; d.low && lacks > 0 {
		d.most = min(d.most, b.log.Bytes()-lacks)
	}
}

// enough is how much has to be free for messages to be taken on a disk below its reserve, where the oldest make room for them.
func (b *Buffer) enough() int64 { return b.o.ReserveBytes / 4 }

// spareNeeded tells whether the spare file has to go when so much is free beside it.
func (b *Buffer) spareNeeded(free int64) bool {
	spare := b.spare.Load()
	return spare > 0 && free < spare/2
}

// makeRoomOnDisk is called before so many bytes are written: others may have filled the disk since the keeper looked at it, and a write that fails ends
// the gateway.
func (b *Buffer) makeRoomOnDisk(bytes int) {
	if b.spare.Load() == 0 {
		return
	}
	free, err := b.o.FS.Free(b.o.Dir)
	if err != nil || !b.spareNeeded(int64(min(free, math.MaxInt64))-int64(bytes)) {
		return
	}
	b.dropSpare()
}

func (b *Buffer) makeSpare() {
	size := b.o.spareBytes()
	f, err := b.o.FS.Create(b.o.sparePath())
	if err == nil {
		if err = vfs.Allocate(f, size); err == nil {
			err = f.Sync() // the next start may need it, after a power cut
		}
		if err = errors.Join(err, f.Close()); err == nil {
			err = b.o.FS.SyncDir(filepath.Dir(b.o.sparePath()))
		}
	}
	if err != nil {
		_ = b.o.FS.Remove(b.o.sparePath()) // it may have taken some
		b.trouble("cannot reserve space for use on a full disk", err)
		return
	}
	b.spare.Store(size)
}

// spaceWait separates tries to write on a full disk.
const spaceWait = 100 * time.Millisecond

// awaitSpace is called when a write did not fit on the disk: others may have filled it since the keeper looked, and may take the spare file's space, too. It returns when
// to try again; false: the gateway stops.
func (b *Buffer) awaitSpace(ctx context.Context) bool {
	if b.dropSpare() {
		return true
	}
	if now := time.Now(); now.Sub(b.fullTold) >= warnEvery {
		b.fullTold = now
		b.o.Logger.Error("the disk is full; no messages are acknowledged until space is freed", "dir", b.o.Dir)
	}
	nudge(b.trim) // the oldest messages may have to go
	return wait.Sleep(ctx, spaceWait)
}

// dropSpare returns whether it has given the spare file's space back to the disk.
func (b *Buffer) dropSpare() bool {
	b.sparing.Lock()
	defer b.sparing.Unlock()
	if b.spare.Load() == 0 {
		return false
	}
	b.slack.Store(0) // the keeper looks after the next write
	if err := b.o.removeSpare(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.o.Logger.Error("cannot delete the spare file, which reserves disk space for the gateway", "error", err)
		return false
	}
	b.spare.Store(0)
	b.o.Logger.Warn("the disk is full; using the gateway's reserved space")
	return true
}

// why is the reason to refuse messages now, nil when they are taken.
func (b *Buffer) why() *refusal {
	d := &b.disk
	if d.low && (b.o.WhenFull == Refuse || d.free < b.enough()) {
		if vfs.OutOfFiles(b.o.Dir) {
			return &refusal{causeDisk, fmt.Errorf("%w: the disk has no free inodes (see df -i)", ErrDisk), 0}
		}
		return &refusal{causeDisk, fmt.Errorf("%w (%d bytes)", ErrDisk, b.o.ReserveBytes), b.reserveWhenFull()}
	}
	if b.log.Bytes() > b.limit() {
		return &refusal{causeBudget,
			fmt.Errorf("%w: the messages not yet forwarded have reached the size limit buffer.budgetBytes (%d bytes)",
				ErrFull, b.o.BudgetBytes),
			b.reserveWhenFull()}
	}
	return nil
}

// limit is what the log may have.
func (b *Buffer) limit() int64 {
	limit := int64(math.MaxInt64)
	if b.o.BudgetBytes > 0 {
		limit = b.sharedBudget()
	}
	if b.disk.low && b.o.WhenFull != Refuse {
		limit = min(limit, b.disk.most)
	}
	return limit
}

// refuse notes why messages are refused, nil when they are taken: then nobody waits any longer.
func (b *Buffer) refuse(r *refusal) {
	was := b.refusal.Swap(r)
	switch {
	case r != nil && (was == nil || was.cause != r.cause):
		b.o.Logger.Warn("rejecting messages", "cause", r.err.Error(), "bytes", b.log.Bytes())
	case r == nil && was != nil:
		b.priorities.refill()
		b.o.Logger.Info("accepting messages again", "was", was.err.Error())
		b.mu.Lock()
		defer b.mu.Unlock()
		b.room.Notify()
	}
}

// Full says that messages are refused now.
func (b *Buffer) Full() bool { return b.refusal.Load() != nil }

// Why is the error that messages are refused with now, nil when they are taken. It is ErrFull, and where the disk is the cause ErrDisk.
func (b *Buffer) Why() error {
	if r := b.refusal.Load(); r != nil {
		return r.err
	}
	return nil
}

package doctor

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"sluice/bridge/fleet"
	"sluice/core/vfs"
)

// Bounds of what is written to measure a disk.
const (
	syncTries     = 20
	syncFor       = time.Second // no further one begins after that
	syncBytes     = 4 << 10
	pieceBytes    = 4 << 20 // synced one by one, so that a slow disk ends soon, too
	pieces        = 8
	piecesFor     = time.Second
	writtenAtMost = syncTries*syncBytes + pieces*pieceBytes
)

// Speed measures how fast the disk writes and syncs.
func Speed(m *Machine) Check {
	return Check{"disk-speed", func(ctx context.Context) []Finding {
		dir := m.WriteTo
		if dir == "" {
			dir = m.Data
		}
		if _, err := m.FS.Stat(dir); errors.Is(err, fs.ErrNotExist) && m.WriteTo == "" {
			return unseen("Use --write-to to test another directory.", dir+" does not exist yet")
		}
		if free, err := m.FS.Free(dir); err == nil {
			size, _ := vfs.Size(m.FS, dir)
			if free < m.reserve(size)+2*writtenAtMost {
				return unseen("Free some space first.",
					fmt.Sprintf("%s has too little free space for the disk speed test", dir))
			}
		}
		s, err := measure(ctx, m.FS, dir)
		return judgeSpeed(dir, s, err)
	}}
}

// speed is what was measured of a disk.
type speed struct {
	sync, slowest time.Duration // of a small write: the median, and the worst
	bytesPerS     int64         // synced
}

// measure writes to a file that loses its name before the first byte is written. So it is gone with the process, however that ends.
func measure(ctx context.Context, fsys vfs.FS, dir string) (s speed, err error) {
	name := filepath.Join(dir, ".doctor-"+rand.Text())
	f, err := fsys.Create(name)
	if err != nil {
		return s, err
	}
	defer f.Close()
	if err := fsys.Remove(name); err != nil {
		return s, err
	}
	data := make([]byte, pieceBytes)
	_, _ = rand.Read(data) // a file system that compresses shall not look faster than it is
	var took []time.Duration
	at := int64(0)
	for begun := time.Now(); len(took) < syncTries && time.Since(begun) < syncFor; at += syncBytes {
		one, err := writeSynced(ctx, f, data[:syncBytes], at)
		if err != nil {
			return s, err
		}
		took = append(took, one)
	}
	slices.Sort(took)
	s.sync, s.slowest = took[len(took)/2], took[len(took)-1]
	total, written := time.Duration(0), int64(0)
	for range pieces {
		one, err := writeSynced(ctx, f, data, at+written)
		if err != nil {
			return s, err
		}
		written += pieceBytes
		if total += one; total > piecesFor {
			break
		}
	}
	s.bytesPerS = int64(float64(written) / max(total, time.Microsecond).Seconds())
	return s, nil
}

func writeSynced(ctx context.Context, f vfs.File, data []byte, at int64) (time.Duration, error) {
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	begun := time.Now()
	if _, err := f.WriteAt(data, at); err != nil {
		return 0, err
	}
	err := f.Sync()
	return time.Since(begun), err
}

// What a disk should do. Spinning disks sync in 10 to 20 ms, cards and network disks take longer.
const (
	syncSlow  = 100 * time.Millisecond
	syncHangs = 500 * time.Millisecond // elections then take several seconds, and fail at twice this time
	bytesSlow = 5 << 20                // a day of readings would take hours to copy
)

func judgeSpeed(dir string, s speed, err error) []Finding {
	const advice = "Put the data directory on a dedicated disk with fast fsync, such as an SSD."
	text := func(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }
	switch {
	case errors.Is(err, fs.ErrPermission):
		return unseen("Run `sluice doctor` as the data directory's owner, or use --write-to for another directory on that "+
			"disk.", err)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return []Finding{failure(advice, "the disk of %s did not finish a short test in time", dir)}
	case err != nil:
		return []Finding{failure("Check the directory, the disk and the system log.",
			"the disk of %s cannot be written to: %v", dir, err)}
	case s.sync >= syncHangs:
		return []Finding{failure(advice, "fsync takes %s on the disk of %s (slowest: %s); every write waits for an fsync",
			text(s.sync), dir, text(s.slowest))}
	case s.sync >= syncSlow:
		return []Finding{warning(advice, "fsync takes %s on the disk of %s (slowest: %s); every write waits for an fsync",
			text(s.sync), dir, text(s.slowest))}
	case s.bytesPerS < bytesSlow:
		return []Finding{warning(advice, "the disk of %s writes only %s/s", dir, fleet.Bytes(s.bytesPerS))}
	}
	return fine("fsync takes %s on the disk of %s (slowest: %s); write throughput is %s/s", text(s.sync), dir,
		text(s.slowest), fleet.Bytes(s.bytesPerS))
}

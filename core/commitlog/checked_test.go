package commitlog

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
)

const largeBatch = 100 << 10

// largeLog has that many batches of one record.
func largeLog(t *testing.T, fsys vfs.FS, c Config, batches int) *Log {
	t.Helper()
	l, err := Open(fsys, "log", c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	for range batches {
		mustAppend(t, l, big(largeBatch-100, 1))
	}
	return l
}

func TestReadersShareAComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fault := vfs.NewFault(vfs.NewMem())
		l := largeLog(t, fault, Config{SegmentBytes: 30 * largeBatch}, 61)
		for _, step := range []struct {
			name     string
			after    time.Duration
			offset   int64
			compares bool
		}{
			{"the first reader", 0, 0, true},
			{"its next read", 0, 10, true},
			{"the same range", 0, 0, false},
			{"a range across both", 0, 5, false},
			{"one batch further", 0, 11, true},
			{"the same place of another segment", 0, 30, true},
			{"a little later", checkedFor / 2, 0, false},
			{"too late", checkedFor / 2, 0, true},
		} {
			time.Sleep(step.after)
			fault.ResetCounts()
			c, err := l.Read(step.offset, 10*largeBatch, l.End())
			if err != nil || c.Next() != step.offset+10 {
				t.Fatalf("%s: up to %d, %v", step.name, c.Next(), err)
			}
			if read := fault.Bytes(vfs.OpRead); read >= c.Len() != step.compares {
				t.Errorf("%s: %d bytes were read for a chunk of %d", step.name, read, c.Len())
			}
			c.Release()
		}
	})
}

func TestAFailedComparisonIsNotShared(t *testing.T) {
	mem := vfs.NewMem()
	l := largeLog(t, mem, Config{SegmentBytes: 30 * largeBatch}, 31)
	flip(t, mem, l.path(0, dataSuffix), 5*largeBatch+1000, 1)
	for range 2 {
		c, err := l.Read(0, 10*largeBatch, l.End())
		if err != nil || c.Next() != 5 {
			t.Fatalf("served up to %d, %v", c.Next(), err)
		}
		c.Release()
		if _, err := l.Read(5, 4*largeBatch, l.End()); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("the damaged batch: %v", err)
		}
	}
}

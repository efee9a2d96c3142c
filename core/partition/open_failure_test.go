package partition

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"sluice/core/vfs"
)

// Whichever operation on its directory fails while a partition is opened, the directory can be removed afterwards.
func TestRemoveShardAfterAPartitionFailedToOpen(t *testing.T) {
	for failAt := 1; ; failAt++ {
		disk := vfs.NewFault(vfs.NewMem())
		r, e, p := openWith(t, disk)
		r.apply(e.log, e.add(1, plain(p, 3)))
		r.checkpoint()
		if err := r.set.Close(); err != nil {
			t.Fatal(err)
		}

		calls := 0
		disk.SetHook(func(_ vfs.Op, path string) error {
			if strings.HasPrefix(path, p.dir) {
				if calls++; calls == failAt {
					return errors.New("input/output error")
				}
			}
			return nil
		})
		openErr := r.tryOpen()
		disk.SetHook(nil)
		if err := errors.Join(r.set.Close(), r.set.o.Dirs.RemoveShard(testShard)); err != nil {
			t.Fatal(err)
		}
		if _, err := disk.Stat(p.dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s was not removed after: %v", p.dir, openErr)
		}
		if calls < failAt {
			return
		}
	}
}

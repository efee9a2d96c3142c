package tier

import (
	"runtime"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/vfs"
)

// unsynced is the real file system without its syncs, so that the objects are outside the heap and quick to write.
type unsynced struct{ vfs.FS }

type unsyncedFile struct{ vfs.File }

func (unsynced) SyncDir(string) error { return nil }
func (unsyncedFile) Sync() error      { return nil }

func (u unsynced) Create(name string) (vfs.File, error) {
	f, err := u.FS.Create(name)
	return unsyncedFile{f}, err
}

// BenchmarkTieringMemory uploads 100,000 segments, and measures the heap and the checkpointed state on the way.
func BenchmarkTieringMemory(b *testing.B) {
	f := newFake(openStore(b, unsynced{vfs.OS}, b.TempDir(), 0))
	for _, segments := range []int64{10_000, 100_000} {
		for f.end < segments {
			f.write(100, 1, 10)
			if err := f.round(); err != nil {
				b.Fatal(err)
			}
		}
		if got, _, err := f.read(segments/2, 1); err != nil || got[0] != segments/2 {
			b.Fatal(got, err)
		}
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		b.Logf("%d tiered segments: heap %d KiB, %d extents in memory, %d bytes in each checkpoint",
			segments, m.HeapAlloc>>10, len(f.log.Extents), len(must(cbor.Marshal(f.log))))
	}
}

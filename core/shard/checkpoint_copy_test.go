package shard

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

func takeCheckpoint(t *testing.T, points *checkpoints, index uint64) {
	t.Helper()
	s, err := points.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Write([]byte("state"))
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
}

func mustOpenCheckpoints(t *testing.T, fsys vfs.FS) *checkpoints {
	t.Helper()
	points, err := openCheckpoints(fsys, ".")
	if err != nil {
		t.Fatal(err)
	}
	return points
}

// flipBit corrupts a byte of a file, and reports whether the file has that byte.
func flipBit(t *testing.T, fsys vfs.FS, name string, at int) bool {
	t.Helper()
	data, err := vfs.ReadFile(fsys, name)
	if err == nil && at < len(data) {
		data[at] ^= 4
		err = vfs.WriteFile(fsys, name, data)
	}
	if err != nil {
		t.Fatal(err)
	}
	return at < len(data)
}

// Each file is corrupted in turn, so each must have been repaired from the other.
func TestCheckpointAndCopyRepairEachOther(t *testing.T) {
	disk := vfs.NewMem()
	takeCheckpoint(t, mustOpenCheckpoints(t, disk), 7)
	check := func(points *checkpoints) {
		t.Helper()
		meta, r, err := points.Open("")
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil || meta.Index != 7 || string(state) != "state" {
			t.Fatalf("checkpoint %d has %q: %v", meta.Index, state, err)
		}
	}
	for at := 0; flipBit(t, disk, copyName, at); at++ {
		running := mustOpenCheckpoints(t, disk)
		flipBit(t, disk, checkpointName, at)
		check(running)
		check(mustOpenCheckpoints(t, disk))
	}
	if err := disk.Remove(checkpointName); err != nil {
		t.Fatal(err)
	}
	check(mustOpenCheckpoints(t, disk))
}

func TestOutdatedCopyIsNeverUsed(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFault(mem)
	points := mustOpenCheckpoints(t, disk)
	takeCheckpoint(t, points, 7)
	disk.SetHook(func(op vfs.Op, name string) error {
		if op == vfs.OpWrite && name == copyName {
			return syscall.ENOSPC
		}
		return nil
	})
	takeCheckpoint(t, points, 9)
	if _, err := mem.CrashClone(nil).Stat(copyName); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy of the previous checkpoint is still there: %v", err)
	}
	disk.SetHook(nil)
	takeCheckpoint(t, points, 11)
	if err := points.remove(); err != nil {
		t.Fatal(err)
	}
	if index, _ := mustOpenCheckpoints(t, mem.CrashClone(nil)).current(); index != 0 {
		t.Errorf("the removed checkpoint is back, at index %d", index)
	}
}

// replayableKV can apply every entry again but "consumed".
type replayableKV struct{ kv }

func (*replayableKV) Replayable(entry []byte) bool { return string(entry) != "consumed" }

func TestCheckpointIsRebuiltFromTheLog(t *testing.T) {
	for name, c := range map[string]struct {
		write func(*member)
		want  error
	}{
		"the whole log":          {func(m *member) { m.mustPut("a=1", "b=2") }, nil},
		"an entry that consumes": {func(m *member) { m.mustPut("a=1", "consumed") }, ErrDamaged},
		"a shortened log":        {func(m *member) { m.putKiB(40) }, ErrDamaged},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newCluster(t, 1, smallCheckpoints).leader()
				c.write(m)
				want := m.sm.all()
				if err := m.stop(); err != nil {
					t.Fatal(err)
				}
				flipBit(t, m.disk, "data/shards/7/"+checkpointName, 3)
				flipBit(t, m.disk, "data/shards/7/"+copyName, 3)
				m.start()
				sm := &replayableKV{}
				if _, err := m.node.Open(testShard, sm); !errors.Is(err, c.want) {
					t.Fatalf("open: %v, want %v", err, c.want)
				}
				m.c.until("the state is back", func() bool { return c.want != nil || slices.Equal(sm.all(), want) })
			})
		})
	}
}

package replica

import (
	"errors"
	"io/fs"
	"testing"

	"sluice/core/meta"
	"sluice/core/vfs"
)

// A power cut before a partition's first checkpoint can keep its segments and lose its partition.metadata.
func TestRemovedReplicaLeavesNoRemains(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.create(plain("t"))
	served(t, []*member{m}, "t")
	id := m.Image().Topic("t").Partitions[0].Shard
	m.stop()
	if err := errors.Join(m.o.FS.Remove("/data/t-0/partition.metadata"),
		vfs.WriteFile(m.o.FS, "/data/t-0/00000000000000000000.log", []byte("records"))); err != nil {
		t.Fatal(err)
	}
	m.setReplica(id, nil)
	if err := m.removeReplica(id); err != nil {
		t.Fatal(err)
	}
	if _, err := m.o.FS.Stat("/data/t-0"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the partition's directory is still there: %v", err)
	}
}

// The partition may have been moved or deleted by then, so that the metadata does not lead to its directory.
func TestRemainsOfAnUnknownPartitionAreSetAside(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.create(plain("t"))
	served(t, []*member{m}, "t")
	m.stop()
	if err := errors.Join(m.o.FS.MkdirAll("/data/gone-0"), m.o.FS.MkdirAll("/data/empty-0"),
		vfs.WriteFile(m.o.FS, "/data/gone-0/partition.metadata", nil),
		vfs.WriteFile(m.o.FS, "/data/gone-0/00000000000000000000.log", []byte("records"))); err != nil {
		t.Fatal(err)
	}
	m = start(t, m.o)
	m.eventually("the remains are set aside", func() bool {
		_, err := m.o.FS.Stat("/data/gone-0.unknown-stray/00000000000000000000.log")
		return err == nil
	})
	for _, dir := range []string{"/data/t-0", "/data/empty-0"} {
		if _, err := m.o.FS.Stat(dir); err != nil {
			t.Errorf("%s was moved: %v", dir, err)
		}
	}
}

// The metadata no longer lists a replica that is being moved away, but its group may need its vote to finish the move.
func TestStoppedReplicaIsReopenedWhileItMovesAway(t *testing.T) {
	t.Parallel()
	m := start(t, options(1))
	m.stop()
	elsewhere := &meta.Shard{ID: 99, Voters: []meta.Server{{Node: 2}}}
	if m.shallOpen(m.Image(), elsewhere) {
		t.Error("a node opens a shard that it has never had")
	}
	m.Recoveries().Failed(elsewhere.ID, errors.New("input/output error"), false, 0)
	if !m.shallOpen(m.Image(), elsewhere) {
		t.Error("a replica that a disk error has stopped is not reopened")
	}
}

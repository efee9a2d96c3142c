package shard

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

// TestCheckpointsOnAFullDisk takes one after the other: without them the disk never gets space back.
func TestCheckpointsOnAFullDisk(t *testing.T) {
	disk := vfs.NewFault(vfs.NewMem())
	points, err := openCheckpoints(disk, ".")
	if err != nil {
		t.Fatal(err)
	}
	full := func() {
		t.Helper()
		rules, err := vfs.NewRules("", []vfs.Rule{{Mode: vfs.Full}})
		if err != nil {
			t.Fatal(err)
		}
		disk.SetRules(rules)
	}
	take := func(index uint64, size int) error {
		s, err := points.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			return err
		}
		if _, err := s.Write(bytes.Repeat([]byte{byte(index)}, size)); err != nil {
			t.Fatal(err)
		}
		return s.Close()
	}
	check := func(index uint64, size int) {
		t.Helper()
		meta, r, err := points.Open("")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		got, err := io.ReadAll(r)
		if err != nil || meta.Index != index || !bytes.Equal(got, bytes.Repeat([]byte{byte(index)}, size)) {
			t.Errorf("checkpoint %d of %d bytes, %v; want %d of %d", meta.Index, len(got), err, index, size)
		}
	}
	full()
	if err := take(1, 8<<10); err != nil {
		t.Fatalf("the first one on a full disk: %v", err)
	}
	check(1, 8<<10)
	disk.SetRules(nil) // what the checkpoint has freed
	if err := take(2, 100<<10); err != nil {
		t.Fatal(err)
	}
	full()
	if err := take(3, 150<<10); err != nil {
		t.Fatalf("a larger one on a full disk: %v", err)
	}
	check(3, 150<<10)
	if err := take(4, 1); err == nil {
		t.Error("there was no space, and it was not said")
	}
	disk.SetRules(nil)
	if points, err = openCheckpoints(disk, "."); err != nil {
		t.Fatal(err)
	}
	full()
	if err := take(5, 1<<10); err != nil {
		t.Fatalf("after a restart: %v", err)
	}
	check(5, 1<<10)
}

// The log entries that a checkpoint covers are deleted once it has been opened, so it must survive a power cut.
func TestOpenedCheckpointIsDurable(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFault(mem)
	open := func(fsys vfs.FS) *checkpoints {
		points, err := openCheckpoints(fsys, ".")
		if err != nil {
			t.Fatal(err)
		}
		return points
	}
	s, err := open(disk).Create(1, 7, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	disk.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpSyncDir {
			return syscall.EIO
		}
		return nil
	})
	if err := s.Close(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("installing the checkpoint: %v, want EIO", err)
	}
	opened, _ := open(mem).current()
	if kept, _ := open(mem.CrashClone(nil)).current(); opened != 7 || kept != 7 {
		t.Errorf("opened checkpoint %d, and %d after a power cut; want 7 and 7", opened, kept)
	}
}

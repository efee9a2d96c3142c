package raftlog

import (
	"bytes"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"sluice/core/vfs"
)

const secret = "private value"

func filesWithSecret(t *testing.T, disk vfs.FS) (found []string) {
	t.Helper()
	names, err := disk.List("log")
	must(t, err)
	for _, name := range names {
		data, err := vfs.ReadFile(disk, "log/"+name)
		must(t, err)
		if bytes.Contains(data, []byte(secret)) {
			found = append(found, name)
		}
	}
	return found
}

func TestSealedEntriesLeaveTheDisk(t *testing.T) {
	for name, later := range map[string]int{"a quiet log": 0, "a busy log": 40} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewMem()
			s, next := mustOpen(t, disk, small), uint64(1)
			write := func(n int, data string) {
				for range n {
					must(t, s.StoreLog(&raft.Log{Index: next, Term: 1, Data: bytes.Repeat([]byte(data), 40)}))
					must(t, s.prepare())
					next++
				}
			}
			write(60, secret)
			must(t, s.DeleteRange(1, 50)) // their files are recycled
			write(1, secret)
			last, err := s.Seal()
			if err != nil || last != 61 {
				t.Fatalf("sealed up to %d, want 61: %v", last, err)
			}
			write(later, "another value")
			must(t, s.DeleteRange(0, last))
			write(later, "another value")
			if found := filesWithSecret(t, disk); found != nil {
				t.Errorf("deleted entries are still in %v", found)
			}

			write(1, "another value")
			crashed := disk.CrashClone(nil)
			if info := mustOpen(t, crashed, small).Info(); info.First != 62 || info.Last != next-1 {
				t.Errorf("after a power cut the log has %d to %d, want 62 to %d", info.First, info.Last, next-1)
			}
			if found := filesWithSecret(t, crashed); found != nil {
				t.Errorf("after a power cut, deleted entries are back in %v", found)
			}
		})
	}
}

func TestSealOnAFullDiskLeavesTheLogWritable(t *testing.T) {
	disk := vfs.NewFault(vfs.NewMem())
	s := mustOpen(t, disk, small)
	disk.SetHook(func(vfs.Op, string) error { return syscall.ENOSPC })
	if _, err := s.Seal(); err == nil {
		t.Error("the log was sealed without a new file")
	}
	disk.SetHook(nil)
	must(t, s.StoreLog(&raft.Log{Index: 1, Term: 1}))
}

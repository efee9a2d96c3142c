package uplink

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"sluice/core/vfs"
)

// A journal that is opened on a full disk goes on in its old file as far as that has space, and says when it has none. Nothing of what it took is lost.
func TestJournalOnAFullDisk(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFault(mem)
	j, err := openJournal(disk, "/j")
	if err != nil {
		t.Fatal(err)
	}
	entries := someEntries()
	if err := j.commit(entries[:2]...); err != nil {
		t.Fatal(err)
	}
	if _, err := j.f.WriteAt(appendFrame(nil, encode(entries[2]))[:9], j.end); err != nil { // a write that was cut
		t.Fatal(err)
	}
	full, err := vfs.NewRules("", []vfs.Rule{{Mode: vfs.Full}})
	if err != nil {
		t.Fatal(err)
	}
	disk.SetRules(full)
	if j, err = openJournal(disk, "/j"); err != nil {
		t.Fatalf("open on a full disk: %v", err)
	}
	if err := j.commit(entries[2:]...); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the torn end was cut, and with it what was reserved: %v", err)
	}
	disk.SetRules(nil)
	if _, err = openJournal(disk, "/j"); err != nil {
		t.Fatal(err)
	}
	disk.SetRules(full)
	if j, err = openJournal(disk, "/j"); err != nil {
		t.Fatalf("open on a full disk: %v", err)
	}
	for _, e := range entries[2:] {
		if err := j.commit(e); err != nil {
			t.Fatalf("commit on a full disk: %v", err)
		}
	}
	want := fmt.Sprintf("%+v", j.state)
	for range 2 {
		again, err := openJournal(vfs.NewFault(mem.CrashClone(nil)), "/j")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%+v", again.state); got != want {
			t.Errorf("state %s, want %s", got, want)
		}
	}
	for err == nil {
		err = j.commit(entries[1])
	}
	if !errors.Is(err, syscall.ENOSPC) || j.end < journalSpareBytes {
		t.Errorf("after %d bytes: %v", j.end, err)
	}
}

// On a full disk the journal continues in the file that it finds, whose name may not have been synced.
func TestResumedJournalIsDurable(t *testing.T) {
	mem := vfs.NewMem()
	disk := vfs.NewFault(mem)
	if _, err := openJournal(disk, "/j"); err != nil {
		t.Fatal(err)
	}
	disk.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpSyncDir {
			return syscall.EIO
		}
		return nil
	})
	if _, err := openJournal(disk, "/j"); !errors.Is(err, syscall.EIO) {
		t.Fatalf("rewriting the journal: %v, want EIO", err)
	}
	disk.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpCreate {
			return syscall.ENOSPC
		}
		return nil
	})
	j, err := openJournal(disk, "/j")
	if err != nil {
		t.Fatal(err)
	}
	if err := j.commit(someEntries()[:2]...); err != nil {
		t.Fatal(err)
	}
	kept, err := openJournal(mem.CrashClone(nil), "/j")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(kept.whole()), string(j.whole()); got != want {
		t.Errorf("the state after a power cut is %q, want %q", got, want)
	}
}

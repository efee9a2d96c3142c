package statefile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"sluice/core/vfs"
)

func open(t *testing.T, fs vfs.FS) *File {
	t.Helper()
	f, err := Open(fs, "f")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// numbered sets two keys to n. The padding makes commits span pages, and soon causes a rewrite.
func numbered(n int) Changes {
	c := Changes{"old" + strconv.Itoa(n-1): nil}
	c.Put("a", n)
	c.Put("old"+strconv.Itoa(n), strings.Repeat("x", 20_000))
	c.Put("z", n)
	return c
}

func TestPowerCutAtEveryCall(t *testing.T) {
	mem, random := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
	fs, committed := vfs.NewFault(mem), 0
	fs.SetHook(func(op vfs.Op, _ string) error {
		f := open(t, mem.CrashClone(func() bool { return random.IntN(4) > 0 }))
		values := f.Values()
		n, _ := strconv.Atoi(string(values["a"]))
		if f.Damaged() || n < committed || n > committed+1 || !bytes.Equal(values["a"], values["z"]) || len(values) > 3 {
			t.Fatalf("at %v after commit %d: damaged %v, commit %d, %d keys", op, committed, f.Damaged(), n, len(values))
		}
		return nil
	})
	f := open(t, fs)
	for n := 1; n <= 20; n++ {
		if err := f.Commit(numbered(n)); err != nil {
			t.Fatal(err)
		}
		committed = n
	}
	if got := fs.Calls(vfs.OpRename); got != 2 {
		t.Errorf("the file was written %d times, want 2", got)
	}
}

func TestCommitAfterAFailedSyncWritesANewFile(t *testing.T) {
	mem := vfs.NewMem()
	fs := vfs.NewFault(mem)
	f := open(t, fs)
	if err := f.Commit(numbered(1)); err != nil {
		t.Fatal(err)
	}
	failure := errors.New("no sync")
	fs.SetHook(func(op vfs.Op, _ string) error {
		if op == vfs.OpSync {
			return failure
		}
		return nil
	})
	if err := f.Commit(numbered(2)); !errors.Is(err, failure) {
		t.Fatalf("the error is %v", err)
	}
	fs.SetHook(nil)
	if err := f.Commit(nil); err != nil || fs.Calls(vfs.OpRename) != 2 {
		t.Fatalf("%v after %d renames", err, fs.Calls(vfs.OpRename))
	}
	if got := string(open(t, mem.CrashClone(nil)).Values()["a"]); got != "2" {
		t.Errorf("a is %s", got)
	}
}

func written(t *testing.T, data []byte) vfs.FS {
	fs := vfs.NewMem()
	if err := vfs.WriteFile(fs, "f", data); err != nil {
		t.Fatal(err)
	}
	return fs
}

func TestDamageAndNewerVersion(t *testing.T) {
	data := appendLine([]byte("sluice-state 1\n"), numbered(1))
	data = appendLine(append(data, "00000000 {}\n"...), numbered(3))
	if f := open(t, written(t, data)); !f.Damaged() || string(f.Values()["a"]) != "1" {
		t.Errorf("damaged %v, a is %s", f.Damaged(), f.Values()["a"])
	}
	_, err := Open(written(t, []byte("sluice-state 2\n")), "f")
	if err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("the error is %v", err)
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(appendLine([]byte("sluice-state 1\n"), Changes{"a": []byte("1")}))
	f.Fuzz(func(t *testing.T, data []byte) {
		fs := written(t, data)
		file, err := Open(fs, "f")
		if err != nil {
			return
		}
		if err := file.Commit(nil); err != nil {
			t.Fatal(err)
		}
		if again := open(t, fs); again.Damaged() || len(again.Values()) != len(file.Values()) {
			t.Fatalf("damaged %v, %d values, want %d", again.Damaged(), len(again.Values()), len(file.Values()))
		}
	})
}

package backup

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/objstore"
	"sluice/core/vfs"
)

func writeFile(t *testing.T, name string, data []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600) // in place, as a database does
	if err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A transaction of the database ends while it is copied, and a segment goes that was there at the beginning.
func TestChangesWhileItIsCopied(t *testing.T) {
	dir, ctx := t.TempDir(), context.Background()
	database, segment := filepath.Join(dir, "sessions.db"), filepath.Join(dir, "buffer", "00000000000000000000.log")
	old, changed := bytes.Repeat([]byte("a"), 3*os.Getpagesize()), bytes.Repeat([]byte("b"), 3*os.Getpagesize())
	writeFile(t, database, old)
	writeFile(t, segment, []byte("readings"))
	writeFile(t, filepath.Join(dir, "buffer", "00000000000000000000.slx"), []byte("index"))
	writeFile(t, filepath.Join(dir, "edge.lock"), nil)
	disk, reads := vfs.NewFault(vfs.OS), 0
	disk.SetHook(func(op vfs.Op, name string) error {
		if op == vfs.OpRead && name == database {
			if reads++; reads == 2 {
				writeFile(t, database, changed)
				return os.Remove(segment)
			}
		}
		return nil
	})
	v, err := objstore.Open(vfs.OS, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := Save(ctx, SaveOptions{FS: disk, Dir: dir, Store: v}); err != nil {
		t.Fatal(err)
	}
	s, err := At(ctx, v, time.Time{})
	if err != nil || len(s.Files) != 2 {
		t.Fatalf("the snapshot is %+v, %v", s, err)
	}
	restored := t.TempDir()
	if err := s.Extract(ctx, v, vfs.OS, restored); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]byte{"sessions.db": changed,
		"buffer/00000000000000000000.log": []byte("readings")} {
		if got, err := os.ReadFile(filepath.Join(restored, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes, %.20q, %v", name, len(got), got, err)
		}
	}
}

// The gateway finalizes while its buffer is copied. The backup must not claim that the previous release can read it.
func TestFinalizingWhileItIsCopied(t *testing.T) {
	dir, ctx := t.TempDir(), context.Background()
	format, segment := filepath.Join(dir, formatFile), filepath.Join(dir, "buffer", "00000000000000000000.log")
	writeFile(t, format, []byte("3"))
	writeFile(t, segment, []byte("readings"))
	disk := vfs.NewFault(vfs.OS)
	disk.SetHook(func(op vfs.Op, name string) error {
		if op == vfs.OpRead && name == segment {
			writeFile(t, format, []byte("4"))
		}
		return nil
	})
	v, err := objstore.Open(vfs.OS, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	s, _, err := Save(ctx, SaveOptions{FS: disk, Dir: dir, Store: v})
	if err != nil {
		t.Fatal(err)
	}
	restored := t.TempDir()
	if err := s.Extract(ctx, v, vfs.OS, restored); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(restored, formatFile)); err != nil || string(got) != "4" {
		t.Errorf("the restored format is %q, error %v, want 4", got, err)
	}
}

// With a limit, old snapshots go, and the chunks that only they had.
// On simulated time, all backups would begin in the same millisecond.
func TestKeep(t *testing.T) { synctest.Test(t, testKeep) }

func testKeep(t *testing.T) {
	dir, ctx := t.TempDir(), context.Background()
	v, err := objstore.Open(vfs.OS, t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "buffer", "0.log"), []byte("always the same"))
	for _, text := range []string{"one", "two", "six"} {
		writeFile(t, filepath.Join(dir, "clock"), []byte(text))
		if _, _, err := Save(ctx, SaveOptions{FS: vfs.OS, Dir: dir, Store: v, Keep: 2}); err != nil {
			t.Fatal(err)
		}
	}
	all, err := v.List(ctx, "")
	if err != nil || len(all) != 2+3 {
		t.Errorf("left are %v, %v", all, err)
	}
	if missing, err := Missing(ctx, v); err != nil || len(missing) > 0 {
		t.Errorf("missing are %v, %v", missing, err)
	}
}

package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"sluice/bridge/internal/iceberg"
	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/vfs"
)

func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// tables is a history whose data files hold letters. Its state lists the letters that were added.
type tables struct {
	t *testing.T
	*iceberg.Warehouse
}

func openTables(t *testing.T, store *objstore.Store) tables {
	t.Helper()
	w, err := iceberg.Open(t.Context(), store, iceberg.Options{})
	noError(t, err)
	noError(t, w.Commit(t.Context(), func(tx *iceberg.Tx) error {
		tx.Define("readings", iceberg.Spec{Fields: []iceberg.Field{{ID: 1, Name: "text", Type: iceberg.String}}})
		return nil
	}))
	return tables{t, w}
}

func (h tables) files() []iceberg.File {
	s := h.Snapshot()
	defer s.Close()
	files, err := s.Files(h.t.Context(), "readings", 0)
	noError(h.t, err)
	return files
}

// put adds a file, which replaces the given ones. They are deleted at once.
func (h tables) put(text string, replaced ...iceberg.File) {
	ctx, b := h.t.Context(), h.Batch()
	defer b.Close(ctx)
	f, err := b.Put(ctx, "readings", 0, []byte(text))
	noError(h.t, err, h.Commit(ctx, func(tx *iceberg.Tx) error {
		if tx.Replace("readings", replaced, []iceberg.File{f}); replaced == nil {
			tx.SetState(slices.Concat(tx.State(), []byte(text)))
		}
		return nil
	}), h.Expire(ctx, 0))
}

// expect compares the state, and the letters in the files. A damaged file shows as "?".
func (h tables) expect(want string) {
	h.t.Helper()
	s := h.Snapshot()
	defer s.Close()
	got := string(s.State()) + ":"
	for _, f := range h.files() {
		var text bytes.Buffer
		if h.Copy(h.t.Context(), &text, f) != nil {
			text = *bytes.NewBufferString("?")
		}
		got += " " + text.String()
	}
	if got != want {
		h.t.Fatalf("the history is %q, want %q", got, want)
	}
}

func (f *fake) saveWith(o SaveOptions) (*State, int64) {
	f.t.Helper()
	o.Progress = &Progress{}
	s, err := f.trySave(o)
	if noError(f.t, err); !s.Complete() {
		f.t.Fatalf("the backup lacks %q", s.Incomplete)
	}
	return s, o.Progress.Bytes.Load()
}

func TestHistoryIsCopiedIncrementallyAndPruned(t *testing.T) {
	from, store, source := startFake(t, "old"), newVault(t), newVault(t)
	h, o := openTables(t, source), SaveOptions{Store: store, History: source, Keep: 2}
	var states []*State
	step := func(wantWritten int64, wantFiles int) {
		t.Helper()
		s, written := from.saveWith(o)
		states = append(states, s)
		if files := glob(t, store.String()+"/history/files/*"); written != wantWritten || len(files) != wantFiles {
			t.Fatalf("wrote %d bytes, want %d; got the files %q, want %d", written, wantWritten, files, wantFiles)
		}
	}
	h.put("aa")
	step(2, 1)
	h.put("b")
	checkpoint, err := source.Put(t.Context(), "state/1", []byte("1234"))
	noError(t, err)
	step(1+4, 3)
	noError(t, source.Remove(t.Context(), checkpoint))
	h.put("aab", h.files()...)
	step(3, 4)

	location, env := objstoretest.FakeS3(t)
	bucket, err := objstore.Open(nil, location+"/history", func(name string) string { return env[name] })
	noError(t, err, RestoreHistory(t.Context(), store, states[1], bucket, nil))
	_, err = bucket.Get(t.Context(), checkpoint)
	noError(t, err)
	openTables(t, bucket).put("c")
	openTables(t, bucket).expect("aabc: aa b c")

	step(0, 1)
	if indexes := glob(t, store.String()+"/history/index/*"); len(indexes) != 2 {
		t.Errorf("the indexes are %q, want those of two backups", indexes)
	}
	to, target := startFake(t, "new"), newVault(t)
	noError(t, to.restore(store, RestoreOptions{History: target}))
	openTables(t, target).expect("aab: aab")
}

func TestHistoryThatIsMergedDuringTheBackup(t *testing.T) {
	from, store, dir := startFake(t, "old"), newVault(t), t.TempDir()
	h := openTables(t, openStore(t, vfs.OS, dir))
	h.put("a")
	h.put("b")
	var reads atomic.Int32
	disk := vfs.NewFault(vfs.OS)
	disk.SetHook(func(op vfs.Op, path string) error {
		if op == vfs.OpOpen && strings.HasSuffix(path, ".parquet") && reads.Add(1) == 2 {
			h.put("ab", h.files()...)
			h.put("c")
		}
		return nil
	})
	s, _ := from.saveWith(SaveOptions{Store: store, History: openStore(t, disk, dir)})
	target := newVault(t)
	noError(t, RestoreHistory(t.Context(), store, s, target, nil))
	openTables(t, target).expect("abc: ab c")
}

func TestBackupWithoutItsHistoryIsIncomplete(t *testing.T) {
	from, store, source := startFake(t, "old"), newVault(t), newVault(t)
	h := openTables(t, source)
	h.put("a")
	from.saveWith(SaveOptions{Store: store, History: source})
	h.put("b")
	for _, f := range h.files() { // the backup has the first one already
		noError(t, os.WriteFile(source.String()+"/"+f.Name, []byte("x"), 0o600))
	}
	for want, history := range map[string]*objstore.Store{"the previous backup includes it": nil,
		"has no tables": newVault(t), h.files()[1].Name: source} {
		s, err := from.trySave(SaveOptions{Store: store, History: history, Keep: 1})
		if noError(t, err); len(s.Incomplete) != 1 || !strings.Contains(s.Incomplete[0], want) {
			t.Errorf("the backup lacks %q, want %q", s.Incomplete, want)
		}
	}
	target := newVault(t)
	noError(t, startFake(t, "new").restore(store, RestoreOptions{History: target}))
	openTables(t, target).expect("a: a")
	from.saveWith(SaveOptions{Store: store, Exclude: Exclusions{Parts: []string{"history"}}, Keep: 1})
	if files := glob(t, store.String()+"/history/*/*"); len(files) > 0 {
		t.Errorf("pruning has left %q", files)
	}
}

func TestDamagedCopyOfTheHistory(t *testing.T) {
	from, store, source, ctx := startFake(t, "old"), newVault(t), newVault(t), t.Context()
	h, o := openTables(t, source), SaveOptions{Store: store, History: source}
	h.put("a")
	h.put("b")
	s, _ := from.saveWith(o)
	damaged := historyObject(h.files()[0])
	noError(t, os.WriteFile(store.String()+"/"+damaged, []byte("x"), 0o600))
	if _, err := from.trySave(o); !errors.Is(err, objstore.ErrCorrupt) {
		t.Fatalf("the next backup returned %v", err)
	}

	target := newVault(t)
	err := startFake(t, "new").restore(store, RestoreOptions{History: target})
	if !strings.Contains(fmt.Sprint(err), "without 1 of its files") {
		t.Fatalf("the restore returned %v", err)
	}
	openTables(t, target).expect("ab: ? b")

	found, err := Check(ctx, store, true)
	if noError(t, err); !slices.Equal(found.Damaged, []string{damaged}) || len(found.Missing) != 1 {
		t.Fatalf("the check found %+v", found)
	}
	from.saveWith(o)
	target = newVault(t)
	noError(t, RestoreHistory(ctx, store, s, target, nil))
	openTables(t, target).expect("ab: a b")
}

func TestRestoreOfTheHistoryResumesAndOverwritesNone(t *testing.T) {
	from, store, source, ctx := startFake(t, "old"), newVault(t), newVault(t), t.Context()
	from.create("readings", 1)
	h := openTables(t, source)
	h.put("a")
	h.put("b")
	s, _ := from.saveWith(SaveOptions{Store: store, History: source})
	for n, done := int32(1), false; !done; n++ {
		mem := vfs.NewMem()
		disk := vfs.NewFault(mem)
		var renames atomic.Int32
		disk.SetHook(func(op vfs.Op, _ string) error {
			if op == vfs.OpRename && renames.Add(1) >= n {
				return syscall.ENOSPC
			}
			return nil
		})
		done = RestoreHistory(ctx, store, s, openStore(t, disk, "/history"), nil) == nil
		target := openStore(t, mem, "/history")
		noError(t, RestoreHistory(ctx, store, s, target, nil))
		openTables(t, target).expect("ab: a b")
	}
	to := startFake(t, "new")
	if err := to.restore(store, RestoreOptions{History: source}); !strings.Contains(fmt.Sprint(err), "already has") {
		t.Fatalf("a restore over a history returned %v", err)
	}
	if topics, err := to.admin.ListTopics(ctx); err != nil || len(topics) > 0 {
		t.Fatalf("the rejected restore has created %v (%v)", topics, err)
	}
}

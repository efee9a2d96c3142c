package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"sluice/core/objstore/objstoretest"
)

// TestContract checks the behaviour that every kind of store has.
func TestContract(t *testing.T) {
	t.Parallel()
	for kind, start := range map[string]func(testing.TB) (string, map[string]string){
		"directory": func(t testing.TB) (string, map[string]string) { return filepath.Join(t.TempDir(), "new"), nil },
		"gofakes3":  objstoretest.FakeS3,
		"SeaweedFS": objstoretest.SeaweedFS,
		"Ceph":      objstoretest.Ceph,
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			location, env := start(t)
			for name, check := range map[string]func(*testing.T, *Store){
				"objects": checkObjects, "foreign": checkForeignFiles, "streams": checkStreams,
				"failure": checkFailedUpload, "cancel": checkCancel, "move": checkMove, "swap": checkSwap,
			} {
				t.Run(name, func(t *testing.T) { check(t, open(t, location+"/my city+é=1/"+name, env)) })
			}
			if kind == "SeaweedFS" {
				checkSeaweedFS(t, location, env)
			}
		})
	}
}

func names(t *testing.T, s *Store, dir string) (out []string) {
	t.Helper()
	found, err := s.List(t.Context(), dir)
	must(t, err)
	for _, o := range found {
		out = append(out, o.Name)
	}
	return out
}

func checkObjects(t *testing.T, s *Store) {
	ctx := t.Context()
	if found := names(t, s, "topics"); len(found) != 0 {
		t.Errorf("an empty store lists %v", found)
	}
	var want []string
	for i, name := range []string{"topics/a%20b/0", "topics/a+b/1", "topics/a-b/2", "topics/a/3", "topicsandmore"} {
		data := bytes.Repeat([]byte("x"), i)
		full, err := s.Put(ctx, name, data)
		must(t, err)
		if got, err := s.Get(ctx, full); err != nil || !bytes.Equal(got, data) || full != name+"."+Sum(data) {
			t.Errorf("%s has %q, %v", full, got, err)
		}
		want = append(want, full)
	}
	if got := names(t, s, ""); !slices.Equal(got, want) {
		t.Errorf("listed %v, want %v", got, want)
	}
	found, err := s.List(ctx, "topics")
	if err != nil || len(found) != 4 || found[3] != (Object{want[3], 3}) || found[3].Base() != "3" {
		t.Errorf("listed %v, %v", found, err)
	}
	for _, err := range s.Objects(ctx, "") {
		must(t, err)
		break // the iterator must stop
	}
	must(t, errors.Join(s.Remove(ctx, want[1]), s.Remove(ctx, want[1])))
	if _, err := s.Get(ctx, want[1]); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a removed object gives %v", err)
	}
	_, err = s.Upload(ctx, want[2], strings.NewReader("xy"))
	must(t, err)
	if _, err := s.Get(ctx, want[2]); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a changed object gives %v", err)
	}
}

func checkForeignFiles(t *testing.T, s *Store) {
	own, err := s.Put(t.Context(), "states/1", nil)
	must(t, err)
	foreign := []string{"states/Thumbs.db", "states/.DS_Store", "states/._1." + Sum(nil), own + ".bak", "db.sql.gz"}
	for _, name := range foreign {
		_, err := s.Upload(t.Context(), name, strings.NewReader("x"))
		must(t, err)
	}
	if got := names(t, s, ""); !slices.Equal(got, []string{own}) {
		t.Errorf("listed %v, want only %s", got, own)
	}
	files := 0
	for _, err := range s.Files(t.Context(), "") {
		must(t, err)
		files++
	}
	if files != len(foreign)+1 {
		t.Errorf("%d files, want %d", files, len(foreign)+1)
	}
}

func checkStreams(t *testing.T, s *Store) {
	ctx, all := t.Context(), make([]byte, partBytes+1000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(all)
	for _, size := range []int{0, 1000, partBytes, len(all)} {
		name, data := fmt.Sprintf("date=2026-01-31/%d.parquet", size), all[:size]
		if n, err := s.Upload(ctx, name, iotest.HalfReader(bytes.NewReader(data))); err != nil || n != int64(size) {
			t.Fatalf("uploaded %d of %d bytes: %v", n, size, err)
		}
		if n, err := s.Size(ctx, name); err != nil || n != int64(size) {
			t.Errorf("%s has %d bytes, %v", name, n, err)
		}
		for _, r := range [][2]int{{0, 1}, {0, 100}, {max(size-1500, 0), 1500}, {size / 2, 7}, {max(size-8, 0), 100},
			{size, 1}, {size + 5, 1}} {
			got, want := make([]byte, r[1]), make([]byte, r[1])
			n, err := s.ReadAt(ctx, name, got, int64(r[0]))
			wantN, wantErr := bytes.NewReader(data).ReadAt(want, int64(r[0]))
			if !errors.Is(err, wantErr) || !bytes.Equal(got[:n], want[:wantN]) {
				t.Errorf("%s, range %v: got %d bytes, %v; want %d, %v", name, r, n, err, wantN, wantErr)
			}
		}
	}
	_, sizeErr := s.Size(ctx, "missing")
	_, readErr := s.ReadAt(ctx, "missing", make([]byte, 1), 5)
	if !errors.Is(sizeErr, fs.ErrNotExist) || !errors.Is(readErr, fs.ErrNotExist) {
		t.Errorf("a missing file gives %v and %v", sizeErr, readErr)
	}
}

func checkFailedUpload(t *testing.T, s *Store) {
	for _, size := range []int{10, partBytes + 10} {
		r := io.MultiReader(bytes.NewReader(make([]byte, size)), iotest.ErrReader(io.ErrUnexpectedEOF))
		if _, err := s.Upload(t.Context(), "file", r); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("a reader that fails after %d bytes gives %v", size, err)
		}
	}
	_, err := s.Upload(t.Context(), "../outside", strings.NewReader("x"))
	wantError(t, err, "invalid name")
	for o, err := range s.Files(t.Context(), "") {
		t.Errorf("left behind: %v, %v", o, err)
	}
	if b, ok := s.backend.(*s3); ok {
		open, err := b.client.ListMultipartUploads(t.Context(), b.bucket, b.prefix, "", "", "", 10)
		if err != nil || len(open.Uploads) > 0 {
			t.Errorf("uploads that were not aborted: %v, %v", open.Uploads, err)
		}
	}
}

func checkCancel(t *testing.T, s *Store) {
	ctx, cancel := context.WithCancel(t.Context())
	_, err := s.Put(ctx, "a", nil)
	must(t, err)
	cancel()
	_, listErr := s.List(ctx, "")
	_, putErr := s.Put(ctx, "b", nil)
	if !errors.Is(listErr, context.Canceled) || !errors.Is(putErr, context.Canceled) {
		t.Errorf("after cancelling, List gives %v and Put gives %v", listErr, putErr)
	}
}

func checkMove(t *testing.T, s *Store) {
	ctx := t.Context()
	_, err := s.Upload(ctx, "staged/a", strings.NewReader("rows"))
	must(t, err)
	must(t, s.Move(ctx, "staged/a", "date=2026-01-31/a"))
	if err := s.Move(ctx, "staged/a", "date=2026-01-31/a"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("moving a file again gives %v", err)
	}
	if data, _, err := s.Load(ctx, "date=2026-01-31/a"); err != nil || string(data) != "rows" {
		t.Errorf("the moved file has %q, %v", data, err)
	}
}

// checkSwap has several writers append to a file. A swap that is not atomic loses one of the appends.
func checkSwap(t *testing.T, s *Store) {
	const writers, appends = 4, 5
	ctx := t.Context()
	must(t, errors.Join(s.CheckSwap(ctx, "probe"), s.CheckSwap(ctx, "probe")))
	if err := s.Swap(ctx, "missing", nil, Version(Sum(nil))); !errors.Is(err, ErrConflict) {
		t.Errorf("replacing a missing file gives %v", err)
	}
	var all sync.WaitGroup
	for writer := range byte(writers) {
		all.Go(func() {
			for done := 0; done < appends; {
				data, version, err := s.Load(ctx, "log")
				if err == nil || errors.Is(err, fs.ErrNotExist) {
					err = s.Swap(ctx, "log", append(data, 'a'+writer), version)
				}
				if err == nil {
					done++
				} else if !errors.Is(err, ErrConflict) {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	if data, _, err := s.Load(ctx, "log"); err != nil || len(data) != writers*appends {
		t.Errorf("after %d appends the file has %q, %v", writers*appends, data, err)
	}
}

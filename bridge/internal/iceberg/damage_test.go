package iceberg

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/vfs"
)

// filled returns a disk with the rows a, b and c in partition 1 and d in partition 2, and files that wait for expiry.
func filled(t testing.TB) *vfs.Mem {
	mem := vfs.NewMem()
	s := create(t, directory(mem))
	check(t, errors.Join(s.add(1, "a"), s.add(1, "b"), s.merge(1), s.add(2, "d"), s.add(1, "c")))
	return mem
}

func clone(mem *vfs.Mem) *vfs.Mem { return mem.CrashClone(func() bool { return true }) }

var damages = map[string]func(mem *vfs.Mem, file string, data []byte) error{
	"flipped": func(mem *vfs.Mem, file string, data []byte) error {
		data[len(data)*2/3] ^= 1
		return vfs.WriteFile(mem, file, data)
	},
	"zeroed": func(mem *vfs.Mem, file string, data []byte) error {
		return vfs.WriteFile(mem, file, make([]byte, len(data)))
	},
	"truncated": func(mem *vfs.Mem, file string, data []byte) error {
		return vfs.WriteFile(mem, file, data[:len(data)/2])
	},
	"missing": func(mem *vfs.Mem, file string, _ []byte) error { return mem.Remove(file) },
}

func damage(t *testing.T, mem *vfs.Mem, how string, names ...string) {
	for _, name := range names {
		check(t, damages[how](mem, "/tables/"+name, must(vfs.ReadFile(mem, "/tables/"+name))))
	}
}

// published returns the paths of the data files that another program finds by version-hint.text.
func (s *site) published() (paths []string) {
	s.t.Helper()
	read := func(full string) []byte {
		name, ok := strings.CutPrefix(full, s.location+"/")
		if !ok {
			s.t.Fatalf("%s is not in %s", full, s.location)
		}
		data, _, err := s.store.Load(s.t.Context(), name)
		check(s.t, err)
		return data
	}
	var metadata struct {
		Current   int64 `json:"current-snapshot-id"`
		Snapshots []struct {
			ID   int64  `json:"snapshot-id"`
			List string `json:"manifest-list"`
		}
	}
	dir := s.location + "/events/metadata/"
	check(s.t, json.Unmarshal(read(fmt.Sprintf("%sv%s.metadata.json", dir, read(dir+"version-hint.text"))), &metadata))
	last := metadata.Snapshots[len(metadata.Snapshots)-1]
	equal(s.t, last.ID, metadata.Current)
	list, _, err := decodeContainer[listRecord](listRecords(), read(last.List))
	check(s.t, err)
	for _, m := range list {
		entries, _, err := decodeContainer[entryRecord](partitionedRecords(), read(m.Path))
		check(s.t, err)
		for _, e := range entries {
			equal(s.t, int64(len(read(e.File.Path))), e.File.Bytes)
			paths = append(paths, e.File.Path)
		}
	}
	return paths
}

func TestOneDamagedMetadataFileCostsNothing(t *testing.T) {
	original := filled(t)
	names, _ := open(t, directory(original)).listing()
	for _, name := range slices.DeleteFunc(names, func(n string) bool { return strings.Contains(n, dataDir) }) {
		for how := range damages {
			t.Run(how+" "+name, func(t *testing.T) {
				mem := clone(original)
				damage(t, mem, how, name)
				s := open(t, directory(mem))
				equal(t, s.rows(), "a b c d")
				s.tidy()
				equal(t, len(s.published()), 3)
				s = open(t, directory(mem))
				check(t, errors.Join(s.Repair(t.Context()), s.add(2, "e")))
				equal(t, s.rows(), "a b c d e")
				equal(t, s.repairs, nil)
			})
		}
	}
}

func TestDamageInBothCopies(t *testing.T) {
	original := filled(t)
	view := open(t, directory(original)).Snapshot()
	list, second := view.p.Tables["events"].head().List, must(view.list(t.Context(), "events"))[1].name
	all, _ := open(t, directory(original)).listing()
	pointers := slices.DeleteFunc(all, func(name string) bool { return path.Ext(name) != ".json" })
	for name, c := range map[string]struct {
		files      []string
		rows, loss string
	}{
		"pointer":        {[]string{pointerName, pointerCopy}, "a b c d", ""},
		"list":           {[]string{list, copyOf(list)}, "a b c d", ""},
		"manifest":       {[]string{second, copyOf(second)}, "a b c", "events 2 false 1"},
		"both":           {[]string{list, copyOf(list), second, copyOf(second)}, "a b c", "events 0 true 1"},
		"all with state": {pointers, "", " 0 true 0"},
	} {
		for _, how := range []string{"zeroed", "missing"} {
			t.Run(how+" "+name, func(t *testing.T) {
				mem := clone(original)
				damage(t, mem, how, c.files...)
				s := create(t, directory(mem))
				s.tidy()
				s = open(t, directory(mem))
				equal(t, s.rows(), c.rows)
				loss := ""
				for _, l := range s.Snapshot().Losses() {
					loss += fmt.Sprint(l.Table, " ", l.Partition, l.Whole, l.Rows)
				}
				equal(t, loss, c.loss)
				check(t, s.add(2, "e"))
				equal(t, s.rows(), strings.TrimSpace(c.rows+" e"))
				check(t, s.Copy(t.Context(), io.Discard, must(view.Files(t.Context(), "events", 2))[0]))
			})
		}
	}
}

func TestLostManifestStopsNeitherReadsNorCommits(t *testing.T) {
	mem, ctx := filled(t), t.Context()
	s := open(t, directory(mem))
	view := s.Snapshot()
	list := must(view.list(ctx, "events"))
	damage(t, mem, "flipped", list[0].name, copyOf(list[0].name), list[1].name, copyOf(list[1].name))
	if _, err := view.Files(ctx, "events", 1); !errors.Is(err, ErrDamaged) {
		t.Fatalf("reading a lost manifest returned %v", err)
	}
	check(t, errors.Join(s.add(2, "e"), s.Expire(ctx, 0)))
	equal(t, s.rows(), "e")
	equal(t, len(s.Snapshot().Losses()), 2)
	check(t, s.Commit(ctx, func(tx *Tx) error { tx.ClearLosses(); return nil }))
	equal(t, len(s.Snapshot().Losses()), 0)
}

func TestDirectoriesVanishWhileOpen(t *testing.T) {
	mem := vfs.NewMem()
	s := create(t, directory(mem))
	check(t, errors.Join(s.add(1, "a"), s.add(2, "b")))
	check(t, errors.Join(mem.RemoveAll("/tables/events/metadata"), s.add(1, "c")))
	s.tidy()
	equal(t, s.rows(), "a b c")
	equal(t, len(s.published()), 3)
}

func TestExpiredSnapshotDoesNotLookSmaller(t *testing.T) {
	store := directory(filled(t))
	view, other := open(t, store).Snapshot(), open(t, store)
	check(t, errors.Join(other.add(2, "e"), other.Expire(t.Context(), 0)))
	if partitions, err := view.Partitions(t.Context(), "events"); !errors.Is(err, ErrDamaged) {
		t.Fatalf("got %v, %v", partitions, err)
	}
}

func TestFullDiskLeavesNoOrphans(t *testing.T) {
	disk := vfs.NewFault(filled(t))
	s := open(t, directory(disk))
	disk.SetHook(func(op vfs.Op, name string) error {
		if op == vfs.OpWrite && strings.Contains(name, pointerName) {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := s.add(1, "e"); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v", err)
	}
	s.checkUsage()
	_, before := s.listing()
	err := s.Expire(t.Context(), 0)
	if _, after := s.listing(); !errors.Is(err, syscall.ENOSPC) || after >= before {
		t.Fatalf("expiry returned %v, and left %d of %d bytes", err, after, before)
	}
}

func TestDamagedDataFile(t *testing.T) {
	for how := range damages {
		mem := filled(t)
		s := open(t, directory(mem))
		f := must(s.Snapshot().Files(t.Context(), "events", 1))[0]
		damage(t, mem, how, f.Name)
		if err := s.Copy(t.Context(), io.Discard, f); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v", how, err)
		}
	}
}

func TestNewerFormatIsNotTakenForDamage(t *testing.T) {
	mem := filled(t)
	e := envelope{Magic: magic, Format: format + 1, Pointer: []byte("{}")}
	e.Checksum = e.sum()
	check(t, vfs.WriteFile(mem, "/tables/"+pointerName, mustJSON(e)))
	if _, err := Open(t.Context(), directory(mem), Options{}); !errors.Is(err, ErrNewer) {
		t.Fatalf("got %v", err)
	}
}

func TestMovedDirectory(t *testing.T) {
	mem := filled(t)
	s := open(t, directory(mem))
	for p := range Partition(relocationsMax) {
		check(t, s.add(10+p, "x"))
	}
	want := s.rows()
	check(t, mem.Rename("/tables", "/moved"))
	s = open(t, must(objstore.Open(mem, "/moved/", nil)))
	equal(t, s.rows(), want)
	check(t, errors.Join(s.add(1, "y"), s.Expire(t.Context(), 1<<60)))
	equal(t, len(s.published()), relocationsMax+4)
	s.tidy()
	equal(t, s.rows(), want+" y")
}

// work returns the rows that are certainly committed, and the one that may be.
func work(s *site) (certain, maybe string) {
	certain = "a b c d"
	for _, word := range []string{"e", "f"} {
		if err := s.add(1, word); errors.Is(err, ErrUnknown) {
			return certain, " " + word
		} else if err != nil {
			return certain, ""
		}
		certain += " " + word
	}
	_ = errors.Join(s.merge(1), s.Expire(s.t.Context(), 0), s.Collect(s.t.Context(), 0))
	return certain, ""
}

func TestEveryCallFails(t *testing.T) {
	original := filled(t)
	for n, done := int64(1), false; !done; n++ {
		mem := clone(original)
		disk := vfs.NewFault(mem)
		s := open(t, directory(disk))
		var calls atomic.Int64
		disk.SetHook(func(op vfs.Op, _ string) error {
			if (op == vfs.OpRename || op == vfs.OpSyncDir || op == vfs.OpRemove || op == vfs.OpRead) &&
				calls.Add(1) == n { // to the store, the other calls are earlier steps of these
				return syscall.EIO
			}
			return nil
		})
		certain, maybe := work(s)
		disk.SetHook(nil)
		done = calls.Load() < n
		cut := open(t, directory(mem.CrashClone(func() bool { return false })))
		s.tidy()
		for _, got := range []string{cut.rows(), s.rows()} {
			if got != certain && got != certain+maybe {
				t.Fatalf("call %d failed: got the rows %q, want %q and perhaps %q", n, got, certain, maybe)
			}
		}
		equal(t, s.Snapshot().Losses(), nil)
	}
}

func TestPowerCutAtEverySync(t *testing.T) {
	mem := filled(t)
	disk := vfs.NewFault(mem)
	var cuts []*vfs.Mem
	disk.SetAfter(func(vfs.Op, string) error {
		keep := len(cuts)%3 == 0
		cuts = append(cuts, mem.CrashClone(func() bool { return keep }))
		return nil
	})
	certain, _ := work(open(t, directory(disk)))
	for _, cut := range cuts {
		s := open(t, directory(cut))
		rows := s.rows()
		if s.tidy(); s.Usage().Stray != 0 || !strings.HasPrefix(certain, rows) || len(rows) < len("a b c d") {
			names, _ := s.listing()
			t.Fatalf("got the rows %q, and %d stray bytes in %q", rows, s.Usage().Stray, names)
		}
		equal(t, s.rows(), rows)
		equal(t, int64(len(s.published())), s.Snapshot().Totals("events").Files)
	}
}

func TestWritersShareALocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := directory(vfs.NewMem())
		var writers sync.WaitGroup
		for _, word := range []string{"a", "b", "c"} {
			s := create(t, store)
			writers.Go(func() {
				for n := 0; n < 8; {
					if err := s.add(Partition(n%2), word); err == nil {
						n++
					} else if !errors.Is(err, ErrStale) && !strings.Contains(err.Error(), "does not exist") {
						t.Error(err)
						return
					}
					// Without a grace time, these fail often. They must do no harm.
					_ = errors.Join(s.merge(0), s.Expire(t.Context(), 0), s.Collect(t.Context(), 0))
				}
			})
		}
		writers.Wait()
		s := open(t, store)
		s.tidy()
		equal(t, s.Snapshot().Losses(), nil)
		equal(t, s.rows()+" ", strings.Repeat("a ", 8)+strings.Repeat("b ", 8)+strings.Repeat("c ", 8))
	})
}

func TestLostResponseIsResolvedByReading(t *testing.T) {
	bucket := objstoretest.Handler(t)
	var lose atomic.Pointer[func()]
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && path.Base(r.URL.Path) == pointerName {
			if then := lose.Swap(nil); then != nil {
				bucket.ServeHTTP(httptest.NewRecorder(), r)
				(*then)()
				w.WriteHeader(http.StatusBadGateway)
				return
			}
		}
		bucket.ServeHTTP(w, r)
	}))
	defer server.Close()
	env := map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
	store := must(objstore.Open(nil, "s3://"+objstoretest.Bucket+"/t", func(name string) string { return env[name] }))
	store.LimitAttempts(1)
	s, other := create(t, store), open(t, store)
	lose.Store(new(func() {}))
	check(t, s.add(1, "a"))
	lose.Store(new(func() { _ = other.add(1, "c") }))
	check(t, s.add(1, "b"))
	equal(t, s.rows(), "a b c")
	s.tidy()
	equal(t, len(s.published()), 3)
}

func FuzzMetadata(f *testing.F) {
	mem := filled(f)
	view := open(f, directory(mem)).Snapshot()
	f.Add(mustJSON(view.p))
	check(f, view.walk(f.Context(), func(name string) error {
		f.Add(must(vfs.ReadFile(mem, "/tables/"+name)))
		return nil
	}, nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		files, _, _ := decodeManifest(data, "events", Day)
		for _, file := range files {
			if path.Dir(file.Name) != "events/data" {
				t.Fatalf("a manifest names %q", file.Name)
			}
		}
		_, _, _ = decodeList(data, "events")
		e := envelope{Magic: magic, Format: format, Pointer: data}
		wrapped := fmt.Appendf(nil, `{"magic":%q,"format":1,"crc32c":%d,"pointer":%s}`, magic, e.sum(), data)
		if p, err := decodePointer(wrapped); err == nil {
			for name, table := range p.bare().Tables {
				mustJSON(table.metadataJSON(name, nil))
			}
			if again := must(decodePointer(p.encode())); !bytes.Equal(again.encode(), p.encode()) {
				t.Fatal("the pointer changes when it is written again")
			}
		}
	})
}

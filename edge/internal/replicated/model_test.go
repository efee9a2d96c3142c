package replicated

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
)

// walk applies the same random calls to a replicated file system and to a vfs.Mem.
type walk struct {
	t      *testing.T
	random *rand.Rand
	source *rand.ChaCha8
	model  *vfs.Mem
	fs     vfs.FS
	open   [][2]vfs.File // of the model and of fs
	// states are those of the model since the last sync. A successor must find one of them.
	states []map[string]string
}

func (w *walk) name() string {
	dirs, names := []string{"", "", "d/", "e/", "d/e/"}, []string{"a", "b", "c", "d", "e"}
	return dataDir + "/" + dirs[w.random.IntN(len(dirs))] + names[w.random.IntN(len(names))]
}

// both reports whether a call has succeeded, which must be the same on both file systems.
func (w *walk) both(what string, call func(side int, fs vfs.FS) error) bool {
	want, got := call(0, w.model), call(1, w.fs)
	if (want == nil) != (got == nil) {
		w.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
	w.states = append(w.states, contents(w.model, dataDir))
	return want == nil
}

func (w *walk) synced() { w.states = w.states[len(w.states)-1:] }

func (w *walk) step() {
	name, other := w.name(), w.name()
	switch n := w.random.IntN(20); {
	case n < 4:
		open := []func(vfs.FS, string) (vfs.File, error){vfs.FS.Create, vfs.FS.Open}[n%2]
		var pair [2]vfs.File
		if w.both("open "+name, func(side int, fs vfs.FS) (err error) {
			pair[side], err = open(fs, name)
			return err
		}) {
			w.open = append(w.open[max(len(w.open)-3, 0):], pair)
		}
	case n < 5:
		if w.both("mkdir "+name, func(_ int, fs vfs.FS) error { return fs.MkdirAll(name) }) {
			w.synced()
		}
	case n < 8:
		if strings.HasPrefix(other, name+"/") {
			return // vfs.Mem would move a directory into itself
		}
		w.both("rename "+name+" "+other, func(_ int, fs vfs.FS) error { return fs.Rename(name, other) })
	case n < 9:
		remove := []func(vfs.FS, string) error{vfs.FS.Remove, vfs.FS.RemoveAll}[w.random.IntN(2)]
		w.both("remove "+name, func(_ int, fs vfs.FS) error { return remove(fs, name) })
	case n < 10:
		// The steps that follow coincide with the next snapshot.
		time.Sleep(time.Until(time.Now().Truncate(trimInterval / 5).Add(trimInterval / 5)))
	case len(w.open) > 0:
		w.stepOnFile(w.open[w.random.IntN(len(w.open))])
	}
}

func (w *walk) stepOnFile(pair [2]vfs.File) {
	at := w.random.Int64N(must(pair[0].Size()) + 100)
	switch w.random.IntN(6) {
	case 0:
		w.both("truncate", func(side int, _ vfs.FS) error { return pair[side].Truncate(at) })
	case 1:
		w.both("sync", func(side int, _ vfs.FS) error { return pair[side].Sync() })
		w.synced()
	default:
		data := make([]byte, 1+w.random.IntN(8000))
		must(w.source.Read(data))
		w.both("write", func(side int, _ vfs.FS) error {
			_, err := pair[side].WriteAt(data, at)
			return err
		})
	}
}

// resume continues on the file system of a successor.
func (w *walk) resume(fs vfs.FS) {
	found := contents(fs, dataDir)
	if !slices.ContainsFunc(w.states, func(state map[string]string) bool { return maps.Equal(state, found) }) {
		w.t.Fatalf("the successor has %v, which is none of the %d states since the last sync",
			slices.Sorted(maps.Keys(found)), len(w.states))
	}
	w.fs, w.model, w.open, w.states = fs, vfs.NewMem(), nil, []map[string]string{found}
	check(w.model.MkdirAll(dataDir))
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if name[len(name)-1] == '/' {
			check(w.model.MkdirAll(dataDir + "/" + name))
		} else {
			check(vfs.WriteFile(w.model, dataDir+"/"+name, []byte(found[name])))
		}
	}
}

// Successors are standbys that have followed the term, or new servers that begin at a snapshot.
func TestSuccessorHasEverySyncedChange(t *testing.T) {
	for seed := range byte(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, source := newRig(t, 3), rand.NewChaCha8([32]byte{seed})
				w := &walk{t: t, random: rand.New(source), source: source, states: []map[string]string{{}}}
				active := r.start("first")
				w.resume(active.await().FS)
				for round := range 6 {
					var next *host
					if w.random.IntN(2) == 0 {
						next = r.start(fmt.Sprint("standby-", round))
					}
					for range 100 + w.random.IntN(200) {
						w.step()
					}
					if w.random.IntN(3) == 0 {
						active.end()
						w.synced()
					} else {
						active.cut.Store(true)
					}
					if next == nil {
						next = r.start(fmt.Sprint("new-", round))
					}
					active = next
					w.resume(active.await().FS)
				}
				if start, _ := r.bounds(); start == 0 {
					t.Error("the log was never trimmed, so no server began at a snapshot")
				}
			})
		})
	}
}

package statefile

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"sluice/core/vfs"
)

func mustOpenBinary(t testing.TB, fsys vfs.FS) (*Binary, map[string]string) {
	t.Helper()
	b, err := OpenBinary(fsys, "/state")
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{}
	err = b.Each("", func(key string, value []byte) error {
		values[key] = string(value)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return b, values
}

func mustCommit(t testing.TB, b *Binary, changes ...Change) {
	t.Helper()
	if err := b.Commit(changes); err != nil {
		t.Fatal(err)
	}
}

// randomCommit returns changes, and the values that result from them.
func randomCommit(r *rand.Rand, before map[string]string) ([]Change, map[string]string) {
	var changes []Change
	after := maps.Clone(before)
	for range 1 + r.IntN(3) {
		c := Change{Key: fmt.Sprint("\xff\x00", r.IntN(5))}
		delete(after, c.Key)
		if r.IntN(4) > 0 {
			after[c.Key] = strings.Repeat(fmt.Sprint(r.IntN(1000)), r.IntN(3)*3000)
			c.Value = []byte(after[c.Key])
		}
		changes = append(changes, c)
	}
	return changes, after
}

// The power is cut before every call, and some calls fail. A restart must find the last commit or the current one.
func TestBinarySurvivesPowerCutsAndErrors(t *testing.T) {
	for seed := range uint64(5) {
		r := rand.New(rand.NewPCG(seed, 0))
		mem, before := vfs.NewMem(), map[string]string{}
		for range 5 {
			fault := vfs.NewFault(mem)
			b, found := mustOpenBinary(t, fault)
			before = found
			var changes []Change
			var after map[string]string
			var crashed *vfs.Mem
			fault.SetHook(func(op vfs.Op, _ string) error {
				if !op.Changes() {
					return nil
				}
				crashed = mem.CrashClone(func() bool { return r.IntN(2) == 0 })
				if _, got := mustOpenBinary(t, crashed); !maps.Equal(got, before) && !maps.Equal(got, after) {
					t.Fatalf("seed %d: a power cut before %v leaves neither the old nor the new values", seed, op)
				}
				if r.IntN(30) == 0 {
					return &vfs.TornError{N: 5, Err: syscall.ENOSPC}
				}
				return nil
			})
			for range 40 {
				changes, after = randomCommit(r, before)
				for b.Commit(changes) != nil {
					continue
				}
				before = after
			}
			mem = crashed
		}
	}
}

func TestBinaryWritesOnlyTheChange(t *testing.T) {
	fault := vfs.NewFault(vfs.NewMem())
	b, _ := mustOpenBinary(t, fault)
	var all []Change
	for i := range 100_000 {
		all = append(all, Change{fmt.Sprint("session-", i), make([]byte, 50)})
	}
	mustCommit(t, b, all...)
	b, _ = mustOpenBinary(t, fault)
	fault.ResetCounts()
	mustCommit(t, b, all[0])
	if written, syncs := fault.Bytes(vfs.OpWrite), fault.Calls(vfs.OpSync); written > 100 || syncs != 1 {
		t.Errorf("one change after a start wrote %d bytes with %d syncs", written, syncs)
	}
	for i := range all {
		all[i].Value = nil
	}
	mustCommit(t, b, all[1:]...)
	if data, err := vfs.ReadFile(fault, "/state"); err != nil || len(data) > 200 {
		t.Errorf("the file has %d bytes for one value (error: %v)", len(data), err)
	}
}

// twoCommits returns a file, and its size before the second commit.
func twoCommits(t testing.TB) (data []byte, last int) {
	mem := vfs.NewMem()
	b, _ := mustOpenBinary(t, mem)
	mustCommit(t, b, Change{"a", []byte("1")})
	last = int(b.size)
	mustCommit(t, b, Change{"a", []byte("2")})
	data, err := vfs.ReadFile(mem, "/state")
	if err != nil {
		t.Fatal(err)
	}
	return data, last
}

func openBytes(t *testing.T, data []byte) (*Binary, error) {
	mem := vfs.NewMem()
	if err := vfs.WriteFile(mem, "/state", data); err != nil {
		t.Fatal(err)
	}
	return OpenBinary(mem, "/state")
}

func TestBinaryTellsDamageFromATornCommit(t *testing.T) {
	data, last := twoCommits(t)
	for i := range data {
		data[i] ^= 1
		if _, err := openBytes(t, data); errors.Is(err, ErrDamaged) != (i < last) {
			t.Errorf("byte %d of %d is wrong: error %v", i, len(data), err)
		}
		data[i] ^= 1
	}
}

func FuzzBinary(f *testing.F) {
	data, last := twoCommits(f)
	f.Add(data)
	f.Add(data[last:])
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= frameHeadBytes { // the checksums would keep most inputs from the decoder
			(&Binary{index: map[string]span{}}).apply(data)
		}
		if b, err := openBytes(t, data); err == nil {
			mustCommit(t, b, Change{"b", []byte("3")})
			if _, values := mustOpenBinary(t, b.fs); values["b"] != "3" {
				t.Error("a commit is lost")
			}
		}
	})
}

package commitlog

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice/core/record"
	"sluice/core/vfs"
)

// recordsOf reads a log from its start: offsets to values.
func recordsOf(t *testing.T, l *Log) map[int64]string {
	t.Helper()
	all := map[int64]string{}
	for at := l.Start(); at < l.End(); {
		c, err := l.Read(at, 1<<20, l.End())
		if err != nil {
			t.Fatal(err)
		}
		data, err := c.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		at = c.Next()
		for len(data) > 0 {
			b, rest, err := record.Next(data)
			if err != nil {
				t.Fatal(err)
			}
			if err := b.Each(func(r record.Record) error {
				all[b.BaseOffset()+int64(r.OffsetDelta)] = string(r.Value)
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			data = rest
		}
		c.Release()
	}
	return all
}

// Whatever bytes a disk changes after a clean stop, exactly the batches that they lie in are lost, and the log goes on.
func TestSalvage(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		fs := vfs.NewMem()
		c := Config{SegmentBytes: 2000}
		l, err := Open(fs, "log", c)
		if err != nil {
			t.Fatal(err)
		}
		for range 100 {
			b := record.NewBuilder(record.BuilderOptions{})
			for range 1 + random.IntN(3) {
				b.Add(1, nil, []byte{byte(random.Uint32()), byte(random.Uint32())}, nil)
			}
			mustAppend(t, l, b.Build(nil))
		}
		mustSync(t, l)
		want, end := recordsOf(t, l), l.End()
		bases := l.Manifest().Segments
		l.MarkEnd()
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		hit, whole := map[int64]bool{}, map[int64][]byte{} // offsets; segments as they were
		hits := 1 + random.IntN(4)
		for range hits {
			s := bases[random.IntN(len(bases))]
			name := "log/" + fileName(s.Base, dataSuffix)
			if whole[s.Base] == nil {
				if whole[s.Base], err = vfs.ReadFile(fs, name); err != nil {
					t.Fatal(err)
				}
			}
			data := whole[s.Base]
			at := random.IntN(len(data))
			for pos := 0; pos < len(data); {
				b, _, err := record.Next(data[pos:])
				if err != nil {
					t.Fatal(err)
				}
				epoch, base := at >= pos+12 && at < pos+16, at < pos+8 // are in no checksum. Nobody reads the epoch; behind another damage a wrong base cannot be told
				if at >= pos && at < pos+len(b) && !epoch && (hits == 1 || !base) {
					for o := b.BaseOffset(); o < b.NextOffset(); o++ {
						hit[o] = true
					}
					f, err := fs.Open(name)
					if err != nil {
						t.Fatal(err)
					}
					if _, err := f.WriteAt([]byte{data[at] ^ 0x55}, int64(at)); err != nil {
						t.Fatal(err)
					}
					f.Close()
				}
				pos += len(b)
			}
		}
		lost, err := Salvage(fs, "log")
		if err != nil {
			t.Fatal(err)
		}
		again, err := Salvage(fs, "log")
		if len(again) > 0 || err != nil {
			t.Errorf("seed %d: a second time: %v, error %v", seed, again, err)
		}
		if l, err = Open(fs, "log", c); err != nil {
			t.Fatal(err)
		}
		for o := range hit {
			delete(want, o)
			if o >= l.End() { // the last batch of all, and it does not say any more which offsets it had
				continue
			}
			if !slices.ContainsFunc(lost, func(l Lost) bool { return o >= l.From && o < l.To }) {
				t.Errorf("seed %d: offset %d is damaged, reported are %v", seed, o, lost)
			}
		}
		got := recordsOf(t, l)
		if len(got) != len(want) {
			t.Errorf("seed %d: %d records, want %d; hit %v, lost %v, end %d of %d", seed, len(got), len(want), hit, lost, l.End(), end)
		}
		for o, v := range want {
			if got[o] != v {
				t.Errorf("seed %d: offset %d is %q, want %q", seed, o, got[o], v)
			}
		}
		l.Close()
	}
}

// The offsets of a damaged last batch are not given out again, even if it has more records than bytes.
func TestSalvagePackedLastBatch(t *testing.T) {
	b := record.NewBuilder(record.BuilderOptions{})
	for range 1000 {
		b.Add(1, nil, []byte("on"), nil)
	}
	data := b.BuildPacked(nil)
	data[len(data)-1] ^= 1
	if _, lost := salvaged(data, 0, math.MaxInt64); len(data) > 100 || !slices.Equal(lost, []Lost{{0, 1000}}) {
		t.Errorf("lost %v in %d bytes", lost, len(data))
	}
}

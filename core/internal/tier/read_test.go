package tier

import (
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/record"
	"sluice/core/vfs"
)

func TestReadReturnsWholeBatchesOfOneBlock(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(1, 5, 1<<20)      // blocks of 3 and 2 batches
		f.write(1, 1, blockBytes) // a batch that is larger than a block
		pass(t, 0, f)
		for _, c := range []struct {
			offset, maxBytes int64
			want             []int64
		}{{0, 1, []int64{0}}, {0, 3 << 20, []int64{0, 1}}, {1, 9 << 20, []int64{1, 2}}, {3, 9 << 20, []int64{3, 4}},
			{5, 1, []int64{5}}} {
			if got, _, err := f.read(c.offset, c.maxBytes); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("read %d bytes from %d: %v, %v", c.maxBytes, c.offset, got, err)
			}
		}
	})
}

func TestSearchesByTime(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(2*fanout+1, 3, 10)
		pass(t, 0, f)
		must(0, f.Expire(t.Context(), 4))
		for ts, want := range map[int64]Found{0: {4, 1004}, 1100: {100, 1100}, 1194: {194, 1194}, 1195: notFound} {
			var got Found
			if err := f.await(func(r Reader) (err error) {
				got, err = r.LookupTime(ts, f.localStart)
				return err
			}); err != nil || got != want {
				t.Errorf("search for %d: %v, %v", ts, got, err)
			}
		}
	})
}

func TestMaxTimestampIgnoresExpiredSegments(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(fanout+1, 1, 10)
		f.local[1].MaxTimestamp, f.local[5].MaxTimestamp = 9000, 8000
		pass(t, 0, f)
		must(0, f.Expire(t.Context(), 2))
		var got Found
		if err := f.await(func(r Reader) (err error) {
			got, err = r.MaxTimestamp()
			return err
		}); err != nil || got != (Found{5, 8000}) {
			t.Errorf("%v, %v", got, err)
		}
	})
}

func TestAbortedTransactionsComeFromTheStore(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		of := func(producer int64) record.BuilderOptions {
			return record.BuilderOptions{ProducerID: producer, Transactional: true}
		}
		marker := record.BuilderOptions{ProducerID: 7, Transactional: true, Control: true}
		f.add(slices.Concat(batchAt(0, 1, of(7)), batchAt(1, 1, of(8))), 2)
		f.add(slices.Concat(batchAt(2, 1, of(7)), batchAt(3, 1, marker), batchAt(4, 1, of(7))), 3)
		want := []Aborted{{Producer: 7, FirstOffset: 0, LastOffset: 3}}
		f.aborted = want
		pass(t, 0, f)
		f.aborted = nil
		for offset, want := range map[int64][]Aborted{0: want, 2: want, 4: nil} {
			if _, got, err := f.read(offset, 1); err != nil || !slices.Equal(got, want) {
				t.Errorf("at %d: %v, %v", offset, got, err)
			}
		}
		var committed []int64
		for l, at := must(f.store.Find(t.Context(), Query{})).Topics[0].Logs[0], int64(0); at < l.End; {
			data, next, err := l.Read(t.Context(), at)
			for b := range batches(must(data, err)) {
				committed = append(committed, b.BaseOffset())
			}
			at = next
		}
		if !slices.Equal(committed, []int64{1, 4}) {
			t.Errorf("a restore gets the offsets %v", committed)
		}
	})
}

func TestMissingOrCorruptObjectIsAnError(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(3, 1, 10)
		pass(t, 0, f)
		names := b.names(".segment")
		b.remove(names[0])
		b.flip(names[1], 20)
		for offset, want := range []string{"is missing", "wrong checksum"} {
			_, _, err := f.read(int64(offset), 1)
			if !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), want) {
				t.Errorf("offset %d: %v", offset, err)
			}
		}
		b.flip(names[1], 20)
		time.Sleep(2 * failedKeep)
		if got, _, err := f.read(1, 1); err != nil || len(got) != 1 {
			t.Errorf("after the repair: %v, %v", got, err)
		}
	})
}

func TestHungRequestDelaysOnlyItsObject(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(2, 1, 10)
		pass(t, 0, f)
		hung, first := make(chan struct{}), b.names(".segment")[0]
		defer close(hung)
		b.SetHook(func(_ vfs.Op, name string) error {
			if name == first {
				b.SetHook(nil)
				<-hung
			}
			return nil
		})
		began := time.Now()
		var readers sync.WaitGroup
		for offset, want := range []time.Duration{requestTimeout + abandonAfter + failedKeep, 0} {
			readers.Go(func() {
				_, _, err := f.read(int64(offset), 1)
				if err != nil || time.Since(began).Truncate(time.Second) != want {
					t.Errorf("offset %d after %v: %v", offset, time.Since(began), err)
				}
			})
			synctest.Wait()
		}
		readers.Wait()
	})
}

func TestManyReadersShareASmallCache(t *testing.T) {
	const readers, segmentBytes, limit = 20, 40 << 10, 200 << 10
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t)
		f := newFake(b.store(limit))
		f.write(readers, 4, segmentBytes/4)
		pass(t, 0, f)
		before := f.store.downloadedBytes.Get()
		var all sync.WaitGroup
		for i := range int64(readers) {
			all.Go(func() {
				for offset := 4 * i; offset < 4*i+4; offset++ {
					_, _, err := f.read(offset, 1)
					if err != nil || f.store.blocks.size()+f.store.trailers.size() > limit {
						t.Errorf("%v; the cache has %d bytes", err, f.store.blocks.size())
					}
					time.Sleep(100 * time.Millisecond)
				}
			})
		}
		all.Wait()
		if n := int64(f.store.downloadedBytes.Get() - before); n > f.log.Bytes()*11/10 {
			t.Errorf("%d bytes were downloaded for %d", n, f.log.Bytes())
		}
		if time.Sleep(3 * idleKeep); f.store.blocks.size()+f.store.trailers.size() > 0 {
			t.Error("an idle cache keeps its memory")
		}
	})
}

// A page is larger than the cache of trailers, and the readers read more indexes ahead than it holds.
func TestTinyCacheDoesNotStallReaders(t *testing.T) {
	const readers, each = 4, fanout / 2
	synctest.Test(t, func(t *testing.T) {
		f := newFake(newBucket(t).store(16 << 10))
		f.write(readers*each, 1, 100)
		pass(t, 0, f)
		began := time.Now()
		var all sync.WaitGroup
		for i := range int64(readers) {
			all.Go(func() {
				for offset := i * each; offset < (i+1)*each; offset++ {
					err := f.await(func(r Reader) error {
						if time.Since(began) >= unspentKeep {
							return errors.New("the reader has waited for room in the cache")
						}
						chunk, _, err := r.Read(offset, aheadFromBytes, f.end)
						if err == nil {
							chunk.Release()
						}
						return err
					})
					if err != nil {
						t.Errorf("offset %d: %v", offset, err)
						return
					}
				}
			})
		}
		all.Wait()
	})
}

func TestFindPrefersTheNewestLife(t *testing.T) {
	simulated(t, func(t *testing.T, b *bucket, f *fake) {
		f.write(5, 1, 10)
		pass(t, time.Hour, f)
		recreated := newFake(f.store) // as after the loss of all replicas
		recreated.write(2, 1, 10)
		pass(t, 2*delay, recreated)
		newest := must(f.store.Find(t.Context(), Query{Topics: []string{"readings"}})).Topics[0]
		earlier := must(f.store.Find(t.Context(), Query{At: newest.Earlier})).Topics[0]
		if newest.Logs[0].End != 2 || earlier.Logs[0].End != 5 || !earlier.Earlier.IsZero() || earlier.Replicas != 3 {
			t.Errorf("newest %+v, earlier %+v", newest, earlier)
		}
		b.flip(b.names(".json")[0], 60)
		found := must(f.store.Find(t.Context(), Query{}))
		if len(found.Corrupt) != 1 || !strings.Contains(found.Corrupt[0].Error(), "is corrupt") ||
			len(found.Topics) != 1 {
			t.Errorf("with a corrupt head: %+v", found)
		}
	})
}

// These bytes are in buckets for years.
func TestFormatIsStable(t *testing.T) {
	e := Extent{Depth: 1, Base: 2, Next: 3, Bytes: 4, CRC: 5, MaxTimestamp: 6, MaxTimestampOffset: 7, Arrived: 8,
		TrailerBytes: 9, TrailerCRC: 10, Life: 11, Seq: 12, Mark: 13}
	index := trailer{Blocks: []block{{Next: 1, Position: 2, Bytes: 3, MaxTimestamp: 4, CRC: 5}},
		Aborted: []Aborted{{Producer: 6, FirstOffset: 7, LastOffset: 8}}, Extents: []Extent{e}}
	const want = "534c554943455454" + "01" + "83" + "81850102030405" + "8183060708" + "818d0102030405060708090a0b0c0d"
	if got := hex.EncodeToString(index.encode(new(Extent))); got != want {
		t.Errorf("trailer %s", got)
	}
	name := Place{"c", "ab", 1}.object(e)
	if o, ok := parseObject(name); !ok || o != (Extent{Base: 2, Next: 3, Seq: 12, Mark: 13}) ||
		name != "segments/c/ab/1-000000000000000b/00000000000000000003-00000000000000000002-12-000000000000000d.page" {
		t.Errorf("%s is parsed as %+v", name, o)
	}
}

package tier

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/vfs"
)

// within is await with a limit on the simulated time.
func (f *fake) within(limit time.Duration, call func(Reader) error) error {
	woken, timeout := make(signal, 1), time.After(limit)
	for r := f.store.Reader(topicID, 0, f.log, woken); ; {
		if err := call(r); !errors.Is(err, ErrPending) {
			return err
		}
		select {
		case <-woken:
		case <-timeout:
			return fmt.Errorf("no result after %v", limit)
		}
	}
}

// randomCall returns a call of a reader that checks its result. The log starts at offset 3, and ends at end.
func randomCall(random *rand.Rand, end int64) func(Reader) error {
	offset, kind := 3+random.Int64N(end-3), random.IntN(6)
	return func(r Reader) (err error) {
		got, found := int64(-1), notFound
		switch kind {
		case 0:
			found, err = r.LookupTime(1000+offset, end)
			got = found.Offset
		case 1: // two calls, of which each needs downloads
			if found, err = r.MaxTimestamp(); err == nil {
				found, err = r.LookupTime(found.Timestamp-(end-1-offset), end)
			}
			got = found.Offset
		case 2:
			head, _, err := r.Head(offset)
			if err != nil {
				return err
			}
			got = head.BaseOffset()
		default:
			var chunk *commitlog.Chunk
			chunk, _, err = r.Read(offset, aheadFromBytes, end)
			for b := range batches(must(chunk.Bytes())) {
				if b.BaseOffset() == offset {
					got = offset
				}
			}
			chunk.Release()
		}
		if err == nil && got != offset {
			return fmt.Errorf("call %d returns offset %d instead of %d", kind, got, offset)
		}
		return err
	}
}

func TestEveryReaderProgressesWithAnyCache(t *testing.T) {
	// A call needs a page, an index and a block. It may read as much ahead for each of aheadBlocks, or call twice.
	const calls, downloadsEach = 3, 3 * (1 + aheadBlocks)
	synctest.Test(t, func(t *testing.T) {
		b := newBucket(t)
		partitions := []*fake{newFake(b.store(0)), newFake(b.store(0)), newFake(b.store(0))}
		for _, f := range partitions {
			f.write(2*fanout+2, 2, 500)
			pass(t, 0, f)
			must(0, f.Expire(t.Context(), 3))
		}
		for seed := range uint64(24) {
			random := rand.New(rand.NewPCG(seed, 0))
			limit, readers := []int64{1, 4 << 10, 16 << 10, 64 << 10}[seed%4], 1+random.IntN(40)
			latency := []time.Duration{time.Millisecond, 100 * time.Millisecond, 3 * time.Second}[seed%3]
			b.SetHook(func(vfs.Op, string) error { time.Sleep(latency); return nil })
			s := b.store(limit)
			var all sync.WaitGroup
			for range readers {
				f, random := *partitions[random.IntN(len(partitions))], rand.New(rand.NewPCG(seed, random.Uint64()))
				f.store = s
				all.Go(func() {
					for range calls {
						patience := time.Duration(readers) * (2*unspentKeep + 5*downloadsEach*latency)
						if call := randomCall(random, f.end); random.IntN(8) == 0 {
							_ = f.within(0, call) // the client leaves
						} else if err := f.within(patience, call); err != nil {
							t.Errorf("seed %d, %d readers, a cache of %d bytes: %v", seed, readers, limit, err)
							return
						}
					}
				})
			}
			all.Wait()
			n := s.metrics.GetOrCreateCounter(`sluice_tier_requests_total{operation="get"}`).Get()
			if n > uint64(readers*calls*downloadsEach) {
				t.Errorf("seed %d: %d downloads for %d calls", seed, n, readers*calls)
			}
			if time.Sleep(3 * idleKeep); s.blocks.size()+s.trailers.size() != 0 {
				t.Errorf("seed %d: the idle cache keeps %d bytes", seed, s.blocks.size()+s.trailers.size())
			}
		}
	})
}

func TestBlockThatIsAlwaysBeingSentGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(newBucket(t).store(16 << 10))
		f.write(2, 2, 10<<10)
		pass(t, 0, f)
		var sending *commitlog.Chunk
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Second) {
			r := f.store.Reader(topicID, 0, f.log, make(signal))
			next, _, _ := r.Read(0, 1, f.end)
			sending.Release()
			if sending = next; time.Since(began) < 3*time.Second {
				continue
			}
			if chunk, _, err := r.Read(2, 1, f.end); err == nil {
				chunk.Release()
				return
			}
		}
		t.Error("the second segment was never read")
	})
}

// The first block is evicted while it is being sent. The others share what room is left.
func TestBlockThatIsBeingSentKeepsItsBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(newBucket(t).store(5 * blockBytes / 2))
		f.write(4, 1, blockBytes-1000)
		pass(t, 0, f)
		var sending *commitlog.Chunk
		must(0, f.await(func(r Reader) (err error) {
			sending, _, err = r.Read(0, 1, f.end)
			return err
		}))
		defer sending.Release()
		time.Sleep(2 * idleKeep)
		for offset := int64(1); offset < 4; offset++ {
			if got, _, err := f.read(offset, 1); err != nil || got[0] != offset {
				t.Fatalf("read from %d: %v, %v", offset, got, err)
			}
		}
		if got := record.Batch(must(sending.Bytes())).BaseOffset(); got != 0 {
			t.Errorf("the chunk of offset 0 now has offset %d", got)
		}
	})
}

func TestSearchCoversWhatWasTrimmedDuringIt(t *testing.T) {
	simulated(t, func(t *testing.T, _ *bucket, f *fake) {
		f.write(2, 2, 10)
		f.local[0].MaxTimestamp = 9000 // so its index is needed, although the record is in the next segment
		pass(t, 0, f)
		until, got := int64(2), notFound
		if err := f.await(func(r Reader) (err error) {
			got, err = r.LookupTime(1003, until)
			until = 4
			return err
		}); err != nil || got != (Found{3, 1003}) {
			t.Errorf("%v, %v", got, err)
		}
	})
}

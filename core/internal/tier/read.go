package tier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"sluice/core/commitlog"
	"sluice/core/record"
)

const (
	// aheadBlocks are downloaded ahead of a consumer. A read of less than aheadFromBytes only looks up a record.
	aheadBlocks    = 6
	aheadFromBytes = 16 << 10
	// A decoded trailer takes about trailerGrowth times its encoded size, and an entry of the cache entryBytes.
	trailerGrowth = 3
	entryBytes    = 512
)

// ErrNoStore is returned by a node that has tiered partitions, but no store.
var ErrNoStore = fmt.Errorf("%w: this node has no tiering.location: set it as on the other nodes", ErrUnreadable)

// Reader reads one state of a partition's log through the cache. Its methods do not block: they return ErrPending, and
// the download continues without them.
type Reader struct {
	s     *Store // nil if the node has none
	at    Place
	log   *Log
	waker Waker

	// Without these, only the cache is read.
	lookup context.Context // wait for downloads
	ahead  bool            // start downloads if there is spare room
}

// Reader returns a reader. s may be nil.
func (s *Store) Reader(topic [16]byte, index int32, l *Log, w Waker) Reader {
	if s == nil {
		return Reader{log: l}
	}
	return Reader{s: s, at: s.place(topic, index), log: l, waker: w}
}

// ask runs call on the cache. If that lacks something, a lookup runs it again, and a later ask returns its result.
func (r Reader) ask(method string, about, from int64, call func(Reader) (result, error)) (got result, err error) {
	if r.s == nil {
		return call(r)
	}
	defer func() { r.s.noteDamage(r.at, err) }()
	q := question{r.at, r.log.Life, method, about, from}
	got, known, err := r.s.lookups.collect(q, r.waker)
	if known {
		return got, err
	}
	if got, err = call(r); errors.Is(err, ErrPending) {
		r.s.lookups.begin(q, r.waker, func(ctx context.Context) (result, error) {
			waiting := r
			waiting.lookup = ctx
			return call(waiting)
		})
	}
	return got, err
}

// get returns an entry that the caller must release.
func (r Reader) get(c *cache, it item) (*entry, error) {
	if r.lookup != nil {
		return c.await(r.lookup, it)
	}
	if r.ahead {
		c.prefetch(it)
	}
	return c.peek(it.key)
}

func (r Reader) trailer(e Extent) (*trailer, error) {
	if r.s == nil {
		return nil, ErrNoStore
	}
	s, at, size := r.s, r.at, min(entryBytes+trailerGrowth*e.TrailerBytes, r.s.trailers.limit/trailersMin)
	cached, err := r.get(s.trailers, item{cacheKey{name: at.object(e)}, size, func(ctx context.Context) (any, error) {
		return s.readTrailer(ctx, at, e)
	}})
	if err != nil {
		return nil, err
	}
	defer s.trailers.release(cached, needMaybe)
	return cached.value.(*trailer), nil
}

func (r Reader) page(e Extent) ([]Extent, error) {
	t, err := r.trailer(e)
	if err != nil {
		return nil, err
	}
	return t.Extents, nil
}

// block describes an entry whose value is a byte slice.
func (r Reader) block(e Extent, b block) item {
	s, name, size := r.s, r.at.object(e), entryBytes+bufferBytes(b.Bytes)
	return item{cacheKey{name, b.Position}, size, func(ctx context.Context) (any, error) {
		if err := s.o.PaceDownload(ctx, b.Bytes); err != nil {
			return nil, err
		}
		return s.readBlock(ctx, name, b)
	}}
}

// locate returns the segment that contains offset, with its index.
func (r Reader) locate(offset int64) (Extent, *trailer, error) {
	e, err := r.log.segment(offset, r.page)
	if err != nil {
		return e, nil, err
	}
	index, err := r.trailer(e)
	return e, index, err
}

// blockAt returns the block that contains offset, with its aborted transactions from there on. The caller releases it.
func (r Reader) blockAt(offset int64) (result, error) {
	e, index, err := r.locate(offset)
	if err != nil {
		return result{}, err
	}
	b := index.blockAfter(offset)
	got := result{next: b.Next, aborted: index.abortedIn(offset, b.Next)}
	got.block, err = r.get(r.s.blocks, r.block(e, b))
	return got, err
}

func (got result) abortedIn(from, to int64) []Aborted {
	return (&trailer{Aborted: got.aborted}).abortedIn(from, to)
}

// Read is like the Read of a commitlog.Log. It also returns the aborted transactions in the chunk, and downloads ahead
// up to the offset until.
func (r Reader) Read(offset, maxBytes, until int64) (*commitlog.Chunk, []Aborted, error) {
	got, err := r.ask("Read", offset, 0, func(r Reader) (result, error) { return r.blockAt(offset) })
	if err != nil {
		if r.s != nil && errors.Is(err, ErrUnreadable) {
			r.s.noteSuspect(r.at, offset)
		}
		return nil, nil, err
	}
	if maxBytes >= aheadFromBytes {
		r.readAhead(got.next, until)
	}
	data, from, to, next := got.block.value.([]byte), 0, 0, offset
	for batch := range batches(data) {
		if batch.NextOffset() <= offset {
			from += len(batch)
		} else if to > from && int64(to-from+len(batch)) > maxBytes {
			break
		}
		to, next = to+len(batch), batch.NextOffset()
	}
	again := needSoon
	if next >= got.next {
		again = needNone
	}
	release := func() { r.s.blocks.release(got.block, again) }
	return commitlog.ChunkOf(data[from:to], next, release), got.abortedIn(offset, next), nil
}

// batches yields the batches of a block, which has been verified.
func batches(data []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for {
			batch, rest, err := record.Next(data)
			if err != nil || !yield(batch) {
				return
			}
			data = rest
		}
	}
}

// readAhead requests the block of offset and those after it. Where an index is missing, it continues with the next
// segment, so that the indexes of small segments are downloaded in parallel.
func (r Reader) readAhead(offset, until int64) {
	r.ahead = true
	for n := 0; n < aheadBlocks && offset < until; n++ {
		e, index, err := r.locate(offset)
		if errors.Is(err, ErrPending) && e.Depth == 0 {
			offset = e.Next
			continue
		} else if err != nil {
			return
		}
		b := index.blockAfter(offset)
		r.s.blocks.prefetch(r.block(e, b))
		offset = b.Next
	}
}

// Head returns the header of the batch that contains offset, and the aborted transactions in it.
func (r Reader) Head(offset int64) (record.Batch, []Aborted, error) {
	got, err := r.ask("Head", offset, 0, func(r Reader) (result, error) {
		got, err := r.blockAt(offset)
		if err != nil {
			return result{}, err
		}
		defer r.s.blocks.release(got.block, needMaybe)
		for b := range batches(got.block.value.([]byte)) {
			if b.NextOffset() > offset {
				head := slices.Clone(b[:record.HeaderBytes])
				return result{head: head, aborted: got.abortedIn(offset, b.NextOffset())}, nil
			}
		}
		return result{}, errNotTiered
	})
	return got.head, got.aborted, err
}

// Arrived returns a time (ms) by which the record at offset had arrived. It is later while a page is not in the cache.
func (r Reader) Arrived(offset int64) (ms int64, ok bool) {
	arrived := func(r Reader) (result, error) {
		e, err := r.log.segment(offset, r.page)
		return result{found: Found{offset, e.Arrived}}, err
	}
	got, err := r.ask("Arrived", offset, 0, arrived)
	if err != nil {
		got, err = arrived(r)
	}
	return got.found.Timestamp, !errors.Is(err, errNotTiered)
}

// Found is a record that a search has found. Both fields are -1 if there is none.
type Found struct{ Offset, Timestamp int64 }

var notFound = Found{-1, record.NoTimestamp}

// LookupTime returns the first record whose timestamp is ts or later, of the segments that begin below until.
func (r Reader) LookupTime(ts, until int64) (Found, error) {
	got, err := r.ask("LookupTime", ts, r.log.Start, func(r Reader) (result, error) {
		found, err := r.lookupTime(r.log.Extents, ts, until)
		return result{found: found, next: until}, err
	})
	if err != nil {
		return notFound, err
	}
	if got.found == notFound && got.next < until { // more was trimmed since the lookup began
		r.log = r.log.StartingAt(got.next)
		return r.LookupTime(ts, until)
	}
	return got.found, nil
}

func (r Reader) lookupTime(list []Extent, ts, until int64) (Found, error) {
	for _, e := range list[after(list, r.log.Start):] {
		if e.Base >= until || e.MaxTimestamp < ts {
			continue
		}
		t, err := r.trailer(e)
		if err != nil {
			return notFound, err
		}
		found, err := r.lookupTime(t.Extents, ts, until)
		for i := 0; i < len(t.Blocks) && found == notFound && err == nil; i++ {
			if b := t.Blocks[i]; b.Next > r.log.Start && b.MaxTimestamp >= ts {
				found, err = r.lookupInBlock(e, b, ts)
			}
		}
		if found != notFound || err != nil {
			return found, err
		}
	}
	return notFound, nil
}

func (r Reader) lookupInBlock(e Extent, b block, ts int64) (Found, error) {
	cached, err := r.get(r.s.blocks, r.block(e, b))
	if err != nil {
		return notFound, err
	}
	defer r.s.blocks.release(cached, needMaybe)
	found := notFound
	for batch := range batches(cached.value.([]byte)) {
		if batch.MaxTimestamp() < ts || batch.NextOffset() <= r.log.Start {
			continue
		}
		err := batch.Each(func(x record.Record) error {
			offset := batch.BaseOffset() + int64(x.OffsetDelta)
			if found == notFound && offset >= r.log.Start && batch.Timestamp(x) >= ts {
				found = Found{offset, batch.Timestamp(x)}
			}
			return nil
		})
		if err != nil {
			return notFound, fmt.Errorf("%w: the batch at offset %d: %w", ErrUnreadable, batch.BaseOffset(), err)
		}
		if found != notFound {
			break
		}
	}
	return found, nil
}

// MaxTimestamp returns the largest timestamp of the segments that have not expired, and the last offset of its batch.
func (r Reader) MaxTimestamp() (Found, error) {
	return r.maxTimestamp(r.log.Extents, func(r Reader, page Extent) (Found, error) {
		got, err := r.ask("MaxTimestamp", page.Next, r.log.Start, func(r Reader) (result, error) {
			found, err := r.maxTimestampIn(page)
			return result{found: found}, err
		})
		return got.found, err
	})
}

func (r Reader) maxTimestampIn(page Extent) (Found, error) {
	listed, err := r.page(page)
	if err != nil {
		return notFound, err
	}
	return r.maxTimestamp(listed, Reader.maxTimestampIn)
}

// maxTimestamp calls search for a page whose largest timestamp has expired.
func (r Reader) maxTimestamp(list []Extent, search func(Reader, Extent) (Found, error)) (Found, error) {
	best := notFound
	for _, e := range list[after(list, r.log.Start):] {
		found := Found{e.MaxTimestampOffset, e.MaxTimestamp}
		if e.Depth > 0 && found.Offset < r.log.Start && found.Timestamp > best.Timestamp {
			var err error
			if found, err = search(r, e); err != nil {
				return notFound, err
			}
		}
		if found.Timestamp > best.Timestamp {
			best = found
		}
	}
	return best, nil
}

// Download writes a local segment that is lost or corrupt to w, from the byte from on. It bypasses the cache. The
// caller compares the result with the segment's checksum.
func (s *Store) Download(ctx context.Context, topic [16]byte, index int32, l *Log, want commitlog.SegmentInfo,
	from int64, w io.WriterAt) error {
	at := s.place(topic, index)
	e, err := l.segment(want.Base, s.pages(ctx, at))
	if err != nil {
		return err
	}
	t, err := s.readTrailer(ctx, at, e)
	if err != nil {
		return err
	}
	for _, b := range t.Blocks {
		begin, end := max(from, b.Position), min(want.Bytes, b.Position+b.Bytes)
		if begin >= end {
			continue
		}
		data, err := s.readBlock(ctx, at.object(e), b)
		if err == nil {
			_, err = w.WriteAt(data[begin-b.Position:end-b.Position], begin)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// trailersMin trailers fit in the cache whatever their size, so that a large index does not evict the pages above it,
// and is not downloaded again for each read.
const trailersMin = 8

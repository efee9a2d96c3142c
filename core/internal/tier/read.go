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
	aheadBlocks    = 3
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
}

// Reader returns a reader. s may be nil.
func (s *Store) Reader(topic [16]byte, index int32, l *Log, w Waker) Reader {
	if s == nil {
		return Reader{log: l}
	}
	return Reader{s: s, at: s.place(topic, index), log: l, waker: w}
}

func (r Reader) trailer(e Extent) (*trailer, error) {
	if r.s == nil {
		return nil, ErrNoStore
	}
	s, at, size := r.s, r.at, min(entryBytes+trailerGrowth*e.TrailerBytes, r.s.trailers.limit/trailersMin)
	cached, err := s.trailers.get(cacheKey{name: at.object(e)}, size, r.waker, func(ctx context.Context) (any, error) {
		return s.readTrailer(ctx, at, e)
	})
	if err != nil {
		return nil, err
	}
	defer s.trailers.release(cached, true)
	return cached.value.(*trailer), nil
}

func (r Reader) page(e Extent) ([]Extent, error) {
	t, err := r.trailer(e)
	if err != nil {
		return nil, err
	}
	return t.Extents, nil
}

// block returns an entry whose value is a byte slice. The caller releases it.
func (r Reader) block(e Extent, b block) (*entry, error) {
	s, name := r.s, r.at.object(e)
	key := cacheKey{name, b.Position}
	return s.blocks.get(key, entryBytes+b.Bytes, r.waker, func(ctx context.Context) (any, error) {
		if err := s.o.PaceDownload(ctx, b.Bytes); err != nil {
			return nil, err
		}
		return s.readBlock(ctx, name, b)
	})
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

// Read is like the Read of a commitlog.Log. It also returns the aborted transactions in the chunk, and downloads ahead
// up to the offset until.
func (r Reader) Read(offset, maxBytes, until int64) (*commitlog.Chunk, []Aborted, error) {
	if maxBytes >= aheadFromBytes {
		defer r.readAhead(offset, until)
	}
	e, index, err := r.locate(offset)
	if err != nil {
		return nil, nil, err
	}
	b := index.blockAfter(offset)
	cached, err := r.block(e, b)
	if err != nil {
		return nil, nil, err
	}
	data, from, to, next := cached.value.([]byte), 0, 0, offset
	for batch := range batches(data) {
		if batch.NextOffset() <= offset {
			from += len(batch)
		} else if to > from && int64(to-from+len(batch)) > maxBytes {
			break
		}
		to, next = to+len(batch), batch.NextOffset()
	}
	release := func() { r.s.blocks.release(cached, next >= b.Next) }
	return commitlog.ChunkOf(data[from:to], next, release), index.abortedIn(offset, next), nil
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
	r.waker = nil
	for n := 0; n <= aheadBlocks && offset < until; n++ {
		e, index, err := r.locate(offset)
		if errors.Is(err, ErrPending) && e.Depth == 0 {
			offset = e.Next
			continue
		} else if err != nil {
			return
		}
		b := index.blockAfter(offset)
		if offset = b.Next; n == 0 {
			continue // the reader has requested this one
		}
		if cached, err := r.block(e, b); err == nil {
			r.s.blocks.release(cached, false)
		}
	}
}

// Head returns the header of the batch that contains offset, and the aborted transactions in it.
func (r Reader) Head(offset int64) (record.Batch, []Aborted, error) {
	e, index, err := r.locate(offset)
	if err != nil {
		return nil, nil, err
	}
	cached, err := r.block(e, index.blockAfter(offset))
	if err != nil {
		return nil, nil, err
	}
	defer r.s.blocks.release(cached, true)
	for b := range batches(cached.value.([]byte)) {
		if b.NextOffset() > offset {
			return slices.Clone(b[:record.HeaderBytes]), index.abortedIn(b.BaseOffset(), b.NextOffset()), nil
		}
	}
	return nil, nil, errNotTiered
}

// Arrived returns a time (ms) by which the record at offset had arrived. It is later while a page is not in the cache.
func (r Reader) Arrived(offset int64) (ms int64, ok bool) {
	e, err := r.log.segment(offset, r.page)
	return e.Arrived, !errors.Is(err, errNotTiered)
}

// Found is a record that a search has found. Both fields are -1 if there is none.
type Found struct{ Offset, Timestamp int64 }

var notFound = Found{-1, record.NoTimestamp}

// LookupTime returns the first record whose timestamp is ts or later, of the segments that begin below until.
func (r Reader) LookupTime(ts, until int64) (Found, error) {
	return r.lookupTime(r.log.Extents, ts, until)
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
	cached, err := r.block(e, b)
	if err != nil {
		return notFound, err
	}
	defer r.s.blocks.release(cached, true)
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
func (r Reader) MaxTimestamp() (Found, error) { return r.maxTimestamp(r.log.Extents) }

func (r Reader) maxTimestamp(list []Extent) (Found, error) {
	best := notFound
	for _, e := range list[after(list, r.log.Start):] {
		found := Found{e.MaxTimestampOffset, e.MaxTimestamp}
		if e.Depth > 0 && found.Offset < r.log.Start {
			listed, err := r.page(e)
			if err == nil {
				found, err = r.maxTimestamp(listed)
			}
			if err != nil {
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

// trailersMin trailers fit in the cache whatever their size, because a read needs the index of its segment and all
// pages above it at the same time.
const trailersMin = 8

package tier

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"sort"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/commitlog"
	"sluice/core/record"
)

const (
	// blockBytes is the unit of downloads: large enough that a request's latency and price matter little. A larger
	// batch is a block of its own.
	blockBytes = 4 << 20

	trailerMagic   = "SLUICETT"
	trailerVersion = 1
)

// Aborted is an aborted transaction. LastOffset is that of its marker.
type Aborted struct {
	_           struct{} `cbor:",toarray"`
	Producer    int64
	FirstOffset int64
	LastOffset  int64
}

// block is a range of whole batches in a segment.
type block struct {
	_            struct{} `cbor:",toarray"`
	Next         int64    // the offset after its last batch
	Position     int64
	Bytes        int64
	MaxTimestamp int64
	CRC          uint32
}

// trailer is the index of a segment, or a page.
type trailer struct {
	_       struct{} `cbor:",toarray"`
	Blocks  []block
	Aborted []Aborted // all that have records in the segment, by first offset
	Extents []Extent
}

// trailerDecoding allows a segment to consist of aborted transactions only.
var trailerDecoding, _ = cbor.DecOptions{MaxArrayElements: math.MaxInt32}.DecMode()

// encode returns the trailer's bytes, and stores their size and checksum in e.
func (t *trailer) encode(e *Extent) []byte {
	body, err := cbor.Marshal(t)
	if err != nil {
		panic("BUG: encode the trailer of a tiered object: " + err.Error())
	}
	data := append(append([]byte(trailerMagic), trailerVersion), body...)
	e.TrailerBytes, e.TrailerCRC = int64(len(data)), crc32.Checksum(data, castagnoli)
	return data
}

func (s *Store) readTrailer(ctx context.Context, at Place, e Extent) (*trailer, error) {
	name := at.object(e)
	data, err := s.read(ctx, name, e.trailerAt(), e.TrailerBytes, e.TrailerCRC)
	if err != nil {
		return nil, err
	}
	body, known := bytes.CutPrefix(data, append([]byte(trailerMagic), trailerVersion))
	t := &trailer{}
	if !known || trailerDecoding.Unmarshal(body, t) != nil {
		return nil, fmt.Errorf("%w: %s in %s has the format of a newer release", ErrUnreadable, name, s)
	}
	return t, nil
}

func (s *Store) readBlock(ctx context.Context, name string, b block) ([]byte, error) {
	return s.read(ctx, name, b.Position, b.Bytes, b.CRC)
}

// pages returns a reader of pages that bypasses the cache. It keeps the last page of each depth, which is enough for a
// walk in the order of the offsets.
func (s *Store) pages(ctx context.Context, at Place) pages {
	last, listed := map[uint8]Extent{}, map[uint8][]Extent{}
	return func(page Extent) ([]Extent, error) {
		if last[page.Depth] != page {
			t, err := s.readTrailer(ctx, at, page)
			if err != nil {
				return nil, err
			}
			last[page.Depth], listed[page.Depth] = page, t.Extents
		}
		return listed[page.Depth], nil
	}
}

// blockAfter returns the first block that ends after offset, which must be below the end of the segment.
func (t *trailer) blockAfter(offset int64) block {
	return t.Blocks[sort.Search(len(t.Blocks)-1, func(i int) bool { return t.Blocks[i].Next > offset })]
}

// abortedIn returns the aborted transactions that have records in [from, to).
func (t *trailer) abortedIn(from, to int64) (list []Aborted) {
	for _, a := range t.Aborted {
		if a.FirstOffset >= to {
			break
		}
		if a.LastOffset >= from {
			list = append(list, a)
		}
	}
	return list
}

// Segments are the local segments of a partition.
type Segments interface {
	Read(base, position, length int64) ([]byte, error)
	// Aborted returns the aborted transactions that have records in [from, to), by first offset.
	Aborted(from, to int64) []Aborted
	// Corrupt reports a segment that does not match its checksum.
	Corrupt(base int64, err error)
}

// upload stores a segment with its index, reads the object back, and returns the completed extent.
func (s *Store) upload(ctx context.Context, at Place, e Extent, from Segments) (Extent, error) {
	u := &uploader{from: from, extent: e, pace: func(n int64) error { return s.o.PaceUpload(ctx, n) }}
	u.index.Aborted = from.Aborted(e.Base, e.Next)
	name := at.object(e)
	if err := s.write(ctx, name, e.Bytes, u); err != nil {
		return e, err
	}
	for _, b := range u.index.Blocks {
		data, err := s.readBlock(ctx, name, b)
		if err != nil {
			return e, fmt.Errorf("verify an upload: %w", err)
		}
		recycle(data)
	}
	if _, err := s.readTrailer(ctx, at, u.extent); err != nil {
		return e, fmt.Errorf("verify an upload: %w", err)
	}
	s.uploaded.Inc()
	return u.extent, nil
}

// uploadPage stores a page, reads it back, and returns the completed extent.
func (s *Store) uploadPage(ctx context.Context, at Place, page Extent, list []Extent) (Extent, error) {
	data := (&trailer{Extents: list}).encode(&page)
	if err := s.write(ctx, at.object(page), page.TrailerBytes, bytes.NewReader(data)); err != nil {
		return page, err
	}
	if _, err := s.readTrailer(ctx, at, page); err != nil {
		return page, fmt.Errorf("verify an upload: %w", err)
	}
	return page, nil
}

// uploader returns the bytes of a segment, and then the index that it has built of them. It fails before the index if
// the segment does not match its checksum, so that no object appears.
type uploader struct {
	from   Segments
	pace   func(bytes int64) error
	extent Extent
	index  trailer

	position int64
	crc      uint32
	unread   []byte
	ended    bool
}

func (u *uploader) Read(p []byte) (n int, err error) {
	switch e := &u.extent; {
	case len(u.unread) > 0:
	case u.ended:
		return 0, io.EOF
	case u.position < e.Bytes:
		u.unread, err = u.nextBlock()
	case u.crc != e.CRC:
		err = u.corrupt(fmt.Errorf("CRC %08x, want %08x", u.crc, e.CRC))
	default:
		u.unread, u.ended = u.index.encode(e), true
	}
	n = copy(p, u.unread)
	u.unread = u.unread[n:]
	return n, err
}

func (u *uploader) nextBlock() ([]byte, error) {
	left := u.extent.Bytes - u.position
	data, err := u.from.Read(u.extent.Base, u.position, min(blockBytes, left))
	if size, short := record.Size(data); err == nil && short == nil && int64(len(data)) < size &&
		size <= min(left, record.StoredBatchBytesMax) {
		data, err = u.from.Read(u.extent.Base, u.position, size)
	}
	if err != nil {
		return nil, err
	}
	b := block{Position: u.position, MaxTimestamp: record.NoTimestamp}
	for rest := data; len(rest) > 0; {
		var batch record.Batch
		if batch, rest, err = record.Next(rest); err != nil {
			break // the next block begins with this batch
		}
		b.Next, b.MaxTimestamp = batch.NextOffset(), max(b.MaxTimestamp, batch.MaxTimestamp())
		b.Bytes += int64(len(batch))
	}
	if b.Bytes == 0 {
		return nil, u.corrupt(err)
	}
	data = data[:b.Bytes]
	b.CRC = crc32.Checksum(data, castagnoli)
	u.index.Blocks = append(u.index.Blocks, b)
	u.position, u.crc = u.position+b.Bytes, crc32.Update(u.crc, castagnoli, data)
	return data, u.pace(b.Bytes)
}

func (u *uploader) corrupt(cause error) error {
	err := fmt.Errorf("%w: local segment %d at byte %d: %w", commitlog.ErrCorrupt, u.extent.Base, u.position, cause)
	u.from.Corrupt(u.extent.Base, err)
	return err
}

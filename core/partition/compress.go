package partition

import (
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/s2"

	"sluice/core/record"
)

// kindCompressed is an append entry whose body is compressed. It is only proposed once every replica knows it (meta.LevelCompressed).
const kindCompressed = 8

const (
	// compressBytesMin is the smallest entry that is compressed: a smaller one costs a system call and a sync, whatever its size.
	compressBytesMin = 1 << 10
	// plainBytesMax is the largest entry that is compressed, and the largest that one may decompress to: what the log accepts of an entry that is not
	// (shard.MaxEntryBytes).
	plainBytesMax = 16 << 20
	// sampleBytes of an entry are tried first. A few readings are like each other already.
	sampleBytes = 4 << 10
	// triesApartMax entries at most are passed over after one that did not shrink: so data that begins to shrink is noticed within seconds.
	triesApartMax = 64
)

// EncodeAppend is the function of that name for a cluster that reads compressed entries. It compresses the entry where its batches are not compressed and
// shrink by a quarter, which pays for decompressing it on every replica. The partition remembers whether they do.
func (p *Partition) EncodeAppend(items []Append) []byte {
	sample, worthIt := compressible(items)
	if !worthIt || !p.shrinks.try() {
		return EncodeAppend(items)
	}
	entry := compressAppend(items, sample)
	p.shrinks.learn(entry != nil)
	if entry == nil {
		return EncodeAppend(items)
	}
	return entry
}

// compressible tells whether at least half of an entry's bytes were not compressed by their producers, and returns a sample of them.
func compressible(items []Append) (sample []byte, worthIt bool) {
	size, plain := 0, 0
	var largest []byte
	for i := range items {
		batches := items[i].Batches
		size += len(batches)
		if b, _, err := record.Next(batches); err != nil || b.Codec() != record.None {
			continue
		}
		plain += len(batches)
		if len(batches) > len(largest) {
			largest = batches
		}
	}
	if size < compressBytesMin || size > plainBytesMax || plain < size-plain {
		return nil, false
	}
	from := max(len(largest)-sampleBytes, 0) / 2
	return largest[from:min(from+sampleBytes, len(largest))], true
}

// compressAppend returns nil when the entry does not shrink.
func compressAppend(items []Append, sample []byte) []byte {
	if n := s2.EstimateBlockSize(sample); n < 0 || !paid(n, len(sample)) {
		return nil
	}
	size := appendBytes(items)
	if size > plainBytesMax {
		return nil
	}
	plain, packed := takeBuffer(size), takeBuffer(s2.MaxEncodedLen(size))
	defer returnBuffer(plain)
	defer returnBuffer(packed)
	*plain = appendBody((*plain)[:0], items)
	block := s2.Encode(*packed, *plain)
	if !paid(len(block), len(*plain)) {
		return nil
	}
	entry := make([]byte, 0, entryHeaderBytes+len(block))
	return append(append(entry, kindCompressed, entryVersion), block...)
}

func paid(compressed, plain int) bool { return compressed <= plain-plain/4 }

// plainLen returns how long the body of a compressed entry is when it is decompressed.
func plainLen(body []byte) (int, error) {
	n, err := s2.DecodedLen(body)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: %w", ErrInvalidEntry, err)
	case n > plainBytesMax:
		return 0, fmt.Errorf("%w: the raft entry decompresses to %d bytes, and the limit is %d",
			ErrInvalidEntry, n, plainBytesMax)
	}
	return n, nil
}

// decompress writes the body of a compressed entry to a buffer of plainLen bytes.
func decompress(to, body []byte) error {
	if _, err := s2.Decode(to, body); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalidEntry, err)
	}
	return nil
}

// plainBody decompresses the body of an entry into memory of its own.
func plainBody(body []byte) ([]byte, error) {
	n, err := plainLen(body)
	if err != nil {
		return nil, err
	}
	plain := make([]byte, n)
	return plain, decompress(plain, body)
}

// AppliedBytes returns how many bytes an entry has when it is applied: more than in the log where it is compressed there.
func (s *Set) AppliedBytes(entry []byte) int64 {
	if len(entry) > entryHeaderBytes && entry[0] == kindCompressed {
		if n, err := plainLen(entry[entryHeaderBytes:]); err == nil {
			return int64(n + entryHeaderBytes)
		}
	}
	return int64(len(entry))
}

// shrinks remembers whether the entries of a partition have shrunk. After each one that has not, twice as many are passed over before another is tried.
// Several connections may write at once: a try too many or too few does no harm.
type shrinks struct {
	failures atomic.Int32 // in a row
	passOver atomic.Int32 // so many are not tried
}

func (s *shrinks) try() bool { return s.passOver.Load() <= 0 || s.passOver.Add(-1) < 0 }

func (s *shrinks) learn(shrunk bool) {
	if shrunk {
		s.failures.Store(0)
		return
	}
	if n := s.failures.Add(1); n > 1 { // one may be a picture among readings
		s.passOver.Store(int32(min(1<<min(n, 30), triesApartMax)))
	}
}

// buffers are lent for as long as an entry is compressed, or applied. All sets of the process share them, so that an idle one holds none.
var buffers sync.Pool

const (
	// bufferBytesMin is the smallest that is made, so that most fit for whoever takes them next.
	bufferBytesMin = 256 << 10
	// bufferBytesMax is the largest that is kept: an entry of 4 MiB, which most stay under, with room for what does not shrink.
	bufferBytesMax = 8 << 20
)

// takeBuffer returns a buffer of n bytes or more.
func takeBuffer(n int) *[]byte {
	if b, ok := buffers.Get().(*[]byte); ok && cap(*b) >= n {
		*b = (*b)[:cap(*b)]
		return b
	}
	b := make([]byte, max(1<<bits.Len(uint(n-1)), bufferBytesMin))
	return &b
}

func returnBuffer(b *[]byte) {
	if cap(*b) <= bufferBytesMax {
		buffers.Put(b)
	}
}

package sorted

import (
	"encoding/binary"
	"maps"
	"math"
	"math/bits"
	"slices"
	"sync"
)

const (
	dayMicros = 24 * 3600 * 1_000_000
	// blockBytes is the unit in which a buffer allocates. A topic partition with one row costs this much.
	blockBytes = 16 << 10
	// rowBytesMax is the largest encoded row: a link, a mask, an offset, a time and the columns.
	rowBytesMax = 4 + (3+columnsMax)*binary.MaxVarintLen64
	// segmentBlocksMax keeps the positions of rows within 32 bits.
	segmentBlocksMax = 1 << 30 / blockBytes

	// Estimates of the memory of a map entry, for Bytes.
	seriesBytes = 16
	wordBytes   = 56
	chainsBytes = 256
)

// Buffer holds rows of one topic partition in memory, with the offsets of their records. It is safe for concurrent
// use, and scans delay Append only briefly. The caller bounds it by Bytes.
type Buffer struct {
	floats uint32 // the mask of the columns of the type Float
	texts  uint32

	mu struct {
		sync.Mutex
		segments []*segment
		sealed   bool  // the next row starts a segment
		floor    int64 // rows with lower offsets are dropped
	}
}

// segment is the unit in which a buffer frees memory. Its rows lie in blocks in the order of arrival, and never
// change. Each links to the row before it of the same series and day.
type segment struct {
	firstOffset int64

	// These are guarded by the buffer's mutex.
	lastOffset  int64
	rows, bytes int
	blocks      [][]byte
	end         uint32   // the position after the last row; no row has the position 0
	words       []string // devices and texts
	indexes     map[string]uint32
	days        map[int64]*day // by start
	// recent saves a lookup for the device (at columnsMax) and the texts that the previous row had.
	recent [columnsMax + 1]uint32
}

// day holds, by measure and by the index of the device, the position of the last row of each series.
type day struct {
	lastOffset int64
	chains     map[string]map[uint32]uint32
}

// NewBuffer returns an empty buffer.
func NewBuffer(schema *Schema) *Buffer {
	b := &Buffer{}
	b.mu.floor = math.MinInt64
	for col, c := range schema.Columns {
		switch c.Type {
		case Float:
			b.floats |= 1 << col
		case Text:
			b.texts |= 1 << col
		}
	}
	return b
}

// Append adds a row from the record at an offset. Offsets never decrease.
func (b *Buffer) Append(offset int64, measure, device string, row *Row) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.writable(offset)
	start := floorDiv(row.Time, dayMicros) * dayMicros
	chains, index := s.chains(start, measure, offset), s.index(columnsMax, device)
	previous := chains[index]
	if previous == 0 {
		s.bytes += seriesBytes
	}
	block := s.blocks[len(s.blocks)-1]
	at := s.end % blockBytes
	out := binary.LittleEndian.AppendUint32(block[at:at], previous)
	out = binary.AppendVarint(out, offset-s.firstOffset)
	out = binary.AppendUvarint(binary.AppendUvarint(out, uint64(row.Time-start)), uint64(row.has))
	for m := row.has; m != 0; m &= m - 1 {
		switch col := bits.TrailingZeros32(m); {
		case b.floats>>col&1 != 0:
			out = binary.LittleEndian.AppendUint64(out, row.values[col])
		case b.texts>>col&1 != 0:
			out = binary.AppendUvarint(out, uint64(s.index(col, row.words[col])))
		default:
			out = binary.AppendVarint(out, int64(row.values[col]))
		}
	}
	chains[index] = s.end
	s.end += uint32(len(out))
	s.rows, s.lastOffset = s.rows+1, offset
}

// writable returns the last segment, with room for a row.
func (b *Buffer) writable(offset int64) *segment {
	n := len(b.mu.segments)
	if n == 0 || b.mu.sealed || len(b.mu.segments[n-1].blocks) == segmentBlocksMax {
		b.mu.sealed, b.mu.segments = false, append(b.mu.segments, &segment{
			firstOffset: offset, words: []string{""}, indexes: map[string]uint32{"": 0}, days: map[int64]*day{},
		})
	}
	s := b.mu.segments[len(b.mu.segments)-1]
	if size := uint32(len(s.blocks)) * blockBytes; s.end+rowBytesMax >= size {
		s.blocks, s.end = append(s.blocks, make([]byte, blockBytes)), max(size, 1)
		s.bytes += blockBytes
	}
	return s
}

func (s *segment) chains(start int64, measure string, offset int64) map[uint32]uint32 {
	d := s.days[start]
	if d == nil {
		d = &day{chains: map[string]map[uint32]uint32{}}
		s.days[start] = d
		s.bytes += chainsBytes
	}
	d.lastOffset = offset
	chains := d.chains[measure]
	if chains == nil {
		chains = map[uint32]uint32{}
		d.chains[measure] = chains
		s.bytes += chainsBytes + len(measure)
	}
	return chains
}

// index returns the index of a word, and adds the word if it is new.
func (s *segment) index(slot int, word string) uint32 {
	if s.words[s.recent[slot]] != word {
		i, ok := s.indexes[word]
		if !ok {
			i = uint32(len(s.words))
			s.words, s.indexes[word] = append(s.words, word), i
			s.bytes += wordBytes + len(word)
		}
		s.recent[slot] = i
	}
	return s.recent[slot]
}

// Len returns the number of rows in memory. It includes dropped rows that share their segment with others.
func (b *Buffer) Len() (rows int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.mu.segments {
		rows += s.rows
	}
	return rows
}

// Bytes estimates the memory of the buffer.
func (b *Buffer) Bytes() (bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.mu.segments {
		bytes += s.bytes
	}
	return bytes
}

// Drop removes the rows whose offsets are below an offset. Their memory is freed at once if they were sealed, and
// otherwise when the rows that the buffer holds now are all dropped. Snapshots keep their rows.
func (b *Buffer) Drop(below int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.floor = max(b.mu.floor, below)
	b.mu.segments = slices.DeleteFunc(b.mu.segments, func(s *segment) bool { return s.lastOffset < below })
	if n := len(b.mu.segments); n > 0 && b.mu.segments[n-1].firstOffset < below {
		b.mu.sealed = true
	}
}

// Snapshot is the immutable contents of a buffer at one moment. The zero Snapshot is empty.
type Snapshot struct {
	buffer *Buffer
	from   int64
	parts  []part
}

// part is the rows of a segment before a position.
type part struct {
	segment *segment
	end     uint32
	days    []int64
}

// Snapshot returns the rows from an offset on. It copies no rows.
func (b *Buffer) Snapshot(from int64) Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.snapshot(from)
}

// Seal returns all rows, and keeps later ones apart from them, so that Drop can free their memory.
func (b *Buffer) Seal() Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.sealed = true
	return b.snapshot(math.MinInt64)
}

func (b *Buffer) snapshot(from int64) Snapshot {
	out := Snapshot{buffer: b, from: max(from, b.mu.floor)}
	for _, s := range b.mu.segments {
		p := part{segment: s, end: s.end}
		for start, d := range s.days {
			if d.lastOffset >= out.from {
				p.days = append(p.days, start)
			}
		}
		out.parts = append(out.parts, p)
	}
	return out
}

// Days returns the starts of the UTC days that have rows, in order.
func (s Snapshot) Days() []int64 {
	days := map[int64]bool{}
	for _, p := range s.parts {
		for _, start := range p.days {
			days[start] = true
		}
	}
	return slices.Sorted(maps.Keys(days))
}

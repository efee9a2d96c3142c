package files

import (
	"encoding/binary"
	"io"
	"iter"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/klauspost/compress/zstd"

	"sluice/bridge/connect"
)

// A batch is full when it reaches one of these limits. They apply to all its files together, so a backlog uses the same
// memory however many days it spans.
const (
	// batchMemoryMax applies after compression.
	batchMemoryMax = 32 << 20
	// batchBytesMax applies before compression. It is about two million readings, which a shutdown has time to encode.
	batchBytesMax = 128 << 20
	// batchFilesMax limits the requests of a flush. It is more than five years of dates.
	batchFilesMax = 2000
)

// blockBytes is how many bytes of a file's rows are compressed together. Each file has up to that many uncompressed.
const blockBytes = 16 << 10

// The codec of the blocks. Creating it fails only for invalid options.
var (
	blockEncoder = sync.OnceValue(func() *zstd.Encoder {
		e, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(4*blockBytes))
		return e
	})
	blockDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil)
		return d
	})
)

// day is the start of a day in UTC, in seconds since 1970.
type day int64

func dayOf(t time.Time) day { return day(t.Truncate(24 * time.Hour).Unix()) }

func (d day) time() time.Time { return time.Unix(int64(d), 0).UTC() }

func (d day) String() string { return d.time().Format(time.DateOnly) }

// row is a row of a file. The value of a connect.Row is a slice of them.
type row struct {
	layout *layout
	day    day
	data   []byte // a line of text, or the result of encodeRow
}

// batch holds the rows of one commit in memory, grouped by the file that they will be in.
type batch struct {
	files         map[fileKey]*file
	memory, bytes int
}

type fileKey struct {
	topic   string
	day     day
	columns unique.Handle[string]
}

// file holds rows, each preceded by its length.
type file struct {
	layout *layout
	number int      // how many files the batch had before
	blocks [][]byte // compressed
	tail   []byte
}

func (b *batch) add(records []connect.Row) error {
	for i, r := range records {
		if i > 0 && r.Record.Topic == records[i-1].Record.Topic {
			continue
		}
		if err := checkTopic(r.Record.Topic); err != nil {
			return err
		}
	}
	if b.files == nil {
		b.files = map[fileKey]*file{}
	}
	for _, r := range records {
		for _, one := range r.Value.([]row) {
			key := fileKey{r.Record.Topic, one.day, one.layout.columns}
			if b.files[key] == nil {
				b.files[key] = &file{layout: one.layout, number: len(b.files)}
			}
			b.memory += b.files[key].add(one.data)
			b.bytes += len(one.data)
		}
	}
	return nil
}

func (b *batch) full() bool {
	return b.memory >= batchMemoryMax || b.bytes >= batchBytesMax || len(b.files) >= batchFilesMax
}

// add appends a row, and returns the change in the file's memory.
func (f *file) add(data []byte) int {
	before := cap(f.tail)
	f.tail = append(binary.AppendUvarint(f.tail, uint64(len(data))), data...)
	if len(f.tail) < blockBytes {
		return cap(f.tail) - before
	}
	block := slices.Clone(blockEncoder().EncodeAll(f.tail, nil)) // without the spare capacity
	f.blocks, f.tail = append(f.blocks, block), nil
	return cap(block) - before
}

// rows returns the rows in the order in which they were added.
func (f *file) rows() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for i := range len(f.blocks) + 1 {
			rest := f.tail
			if i < len(f.blocks) {
				var err error
				if rest, err = blockDecoder().DecodeAll(f.blocks[i], nil); err != nil {
					panic("BUG: decompress buffered rows: " + err.Error())
				}
			}
			for len(rest) > 0 {
				var data []byte
				if data, rest = cutSized(rest); !yield(data) {
					return
				}
			}
		}
	}
}

// cutSized splits off bytes that are preceded by their length.
func cutSized(b []byte) (data, rest []byte) {
	size, n := binary.Uvarint(b)
	return b[n:][:size], b[n:][size:]
}

// open returns the contents of the file, which are encoded as they are read.
func (f *file) open() io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(f.layout.write(w, f.rows())) }() // closing r makes the write fail
	return r
}

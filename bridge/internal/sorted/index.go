package sorted

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
)

// This file has the package's own indexes, which lie between the parts that Parquet defines. FORMAT.md shows them.

const (
	parquetMagic = "PAR1"
	// The last byte of these is the version of the format.
	groupMagic     = "\x00SLUICG\x01"
	directoryMagic = "\x00SLUICD\x01"
	// frameBytes is the size of a magic, a length and a checksum.
	frameBytes = 16
)

// These sizes are part of the format.
const (
	// A scan decodes a whole page to get one row, but small pages compress worse. Schema.ShortSeries chooses.
	pageRowsMin = 256
	pageRowsMax = 4096
	// groupRowsMax and groupSeriesMax end a row group. To find one series, a scan decodes the keys of its group.
	groupRowsMax   = 32 * pageRowsMax
	groupSeriesMax = 2048
	// groupsMax limits a file's directory. Earlier releases wrote that many.
	groupsMax = 2048
	// blockBytesMax bounds every allocation that depends on the contents of a file.
	blockBytesMax = 64 << 20
)

var (
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
	errChecksum = errors.New("its checksum does not match")
)

func checksum(data []byte) uint32 { return crc32.Checksum(data, castagnoli) }

// appendFrame appends the frame that identifies and protects body.
func appendFrame(dst []byte, magic string, body []byte) []byte {
	dst = binary.LittleEndian.AppendUint32(append(dst, magic...), uint32(len(body)))
	return binary.LittleEndian.AppendUint32(dst, checksum(body))
}

// parseFrame returns the length and the checksum of a frame's body.
func parseFrame(frame []byte, magic string) (length int, sum uint32, err error) {
	in := input{data: frame}
	found, n, sum := string(in.bytes(len(magic))), in.fixed(4), uint32(in.fixed(4))
	if in.err != nil || found != magic || n > blockBytesMax {
		return 0, 0, errMalformed
	}
	return int(n), sum, nil
}

// group locates a row group. Its index comes first, then the measures and devices, then the other columns.
type group struct {
	extent
	offset                          int64
	indexBytes, keyBytes, dataBytes int // indexBytes includes the frame
}

func (g *group) end() int64 { return g.offset + int64(g.indexBytes+g.keyBytes+g.dataBytes) }

// append appends all fields but indexBytes.
func (g *group) append(dst []byte) []byte {
	for _, s := range [...]string{g.first.Measure, g.first.Device, g.last.Measure, g.last.Device} {
		dst = appendText(dst, s)
	}
	for _, v := range [...]int64{g.minTime, g.maxTime, g.offset} {
		dst = binary.AppendVarint(dst, v)
	}
	return appendCount(appendCount(appendCount(dst, int(g.rows)), g.keyBytes), g.dataBytes)
}

func (in *input) group() (g group) {
	g.first, g.last = Key{in.text(), in.text()}, Key{in.text(), in.text()}
	g.minTime, g.maxTime, g.offset = in.varint(), in.varint(), in.varint()
	g.rows, g.keyBytes, g.dataBytes = int64(in.count(groupRowsMax)), in.count(blockBytesMax), in.count(blockBytesMax)
	if g.rows == 0 || g.offset < 0 || g.offset > math.MaxInt64/2 {
		in.fail()
	}
	return g
}

func appendDirectory(dst []byte, groups []group) []byte {
	start := len(dst)
	for i := range groups {
		dst = appendCount(groups[i].append(dst), groups[i].indexBytes)
	}
	return appendFrame(dst, directoryMagic, dst[start:])
}

func parseDirectory(body []byte) (groups []group, err error) {
	in := input{data: body}
	for len(in.data) > 0 && len(groups) < groupsMax {
		g := in.group()
		g.indexBytes = in.count(blockBytesMax)
		groups = append(groups, g)
	}
	return groups, in.err
}

// form is how a column is stored in a row group.
type form uint8

const (
	formNull       form = iota // null in all rows; a scan reads nothing
	formConstant               // the same value in all rows, which the index repeats
	formDirect                 // pages of values
	formDictionary             // a dictionary, then pages of indexes into it
)

// page locates a Parquet page. Its checksum covers the header too.
type page struct {
	offset      uint32 // from the end of the index
	size        uint32
	sum         uint32
	headerBytes uint8
}

// chunk describes one column of a row group.
type chunk struct {
	id       int
	form     form
	constant string // in the PLAIN encoding
	pages    []page
}

// stepID is the id of a constant that is no column: the result of stepOf.
const stepID = 0

// span is the inclusive range of the times of a page.
type span struct{ min, max int64 }

// appendIndex appends the body of a row group's index.
func appendIndex(dst []byte, g *group, pageRows int, spans []span, chunks []chunk) []byte {
	dst = appendCount(g.append(dst), pageRows)
	for _, s := range spans {
		dst = binary.AppendVarint(binary.AppendVarint(dst, s.min-g.minTime), s.max-s.min)
	}
	for _, c := range chunks {
		if c.form == formNull {
			continue
		}
		dst = append(appendCount(dst, c.id), byte(c.form))
		if c.form == formConstant {
			dst = appendText(dst, c.constant)
			continue
		}
		dst = appendCount(appendCount(dst, int(c.pages[0].offset)), len(c.pages))
		for _, p := range c.pages {
			dst = append(appendFixed(appendCount(dst, int(p.size)), uint64(p.sum), 4), p.headerBytes)
		}
	}
	return dst
}

// parseIndex parses a row group's index with its frame, with which data begins.
func parseIndex(data []byte) (*head, error) {
	length, sum, err := parseFrame(data, groupMagic)
	if err != nil || length > len(data)-frameBytes {
		return nil, errMalformed
	}
	in := input{data: data[frameBytes:][:length]}
	if checksum(in.data) != sum {
		return nil, errChecksum
	}
	h := &head{group: in.group(), pageRows: in.count(pageRowsMax)}
	if h.pageRows < pageRowsMin {
		return nil, errMalformed
	}
	h.indexBytes = frameBytes + length
	h.spans = make([]span, (int(h.rows)+h.pageRows-1)/h.pageRows)
	for i := range h.spans {
		h.spans[i].min = h.minTime + in.varint()
		h.spans[i].max = h.spans[i].min + in.varint()
	}
	for len(in.data) > 0 {
		h.chunks = append(h.chunks, in.chunk(h.keyBytes+h.dataBytes))
	}
	return h, in.err
}

func (in *input) chunk(groupBytes int) chunk {
	c := chunk{id: in.count(math.MaxInt32), form: form(in.count(int(formDictionary)))}
	if c.form == formConstant {
		c.constant = in.text()
		return c
	}
	offset := in.count(groupBytes)
	c.pages = make([]page, in.count(groupRowsMax/pageRowsMin+1))
	for i := range c.pages {
		p := page{uint32(offset), uint32(in.count(groupBytes - offset)), uint32(in.fixed(4)), uint8(in.fixed(1))}
		if uint32(p.headerBytes) > p.size {
			in.fail()
		}
		c.pages[i] = p
		offset += int(p.size)
	}
	return c
}

package sorted

import (
	"sort"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// head is the index and the series of a row group. It is immutable once it is parsed.
type head struct {
	group
	pageRows          int
	step              int64 // see stepOf
	spans             []span
	chunks            []chunk // except those that are null
	measures, devices dictionary
	series            []seriesRef
}

type seriesRef struct {
	measure, device uint16 // indexes into the dictionaries
	end             int32  // the row after the last
}

// dictionary holds texts as in a dictionary page, so that it needs no pointer for each.
type dictionary struct {
	page   string
	starts []uint32 // of each entry's length, and the end
}

func parseDictionary(page string) (dictionary, error) {
	d := dictionary{page, append(make([]uint32, 0, len(page)/20+2), 0)}
	for rest := page; rest != ""; {
		if len(rest) < 4 {
			return d, errMalformed
		}
		n := uint64(rest[0]) | uint64(rest[1])<<8 | uint64(rest[2])<<16 | uint64(rest[3])<<24
		if n > uint64(len(rest)-4) {
			return d, errMalformed
		}
		rest = rest[4+n:]
		d.starts = append(d.starts, uint32(len(page)-len(rest)))
	}
	return d, nil
}

func (d *dictionary) len() int { return len(d.starts) - 1 }

func (d *dictionary) at(i int) string { return d.page[d.starts[i]+4 : d.starts[i+1]] }

// decompressors avoids the lock of a shared decoder, which takes as long as a small page.
var decompressors = sync.Pool{New: func() any {
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(blockBytesMax)) // all valid
	return z
}}

// unpack verifies the stored bytes of a page, and returns its body in the memory of stored or of scratch.
func (p page) unpack(stored []byte, scratch *[]byte) (input, error) {
	if checksum(stored) != p.sum {
		return input{}, errChecksum
	}
	var h zstd.Header
	if b := &h.FirstBlock; h.Decode(stored[p.headerBytes:]) == nil && b.OK && b.Last && !b.Compressed &&
		!h.HasCheckSum && b.CompressedSize == b.DecompressedSize && b.CompressedSize < len(stored) {
		return input{data: stored[len(stored)-b.CompressedSize:]}, nil // most small pages are not compressible
	}
	z := decompressors.Get().(*zstd.Decoder)
	defer decompressors.Put(z)
	body, err := z.DecodeAll(stored[p.headerBytes:], (*scratch)[:0])
	*scratch = body
	return input{data: body}, err
}

// parseHead parses the bytes of g up to the end of its devices.
func parseHead(g *group, data []byte, scratch *[]byte) (*head, error) {
	h, err := parseIndex(data)
	if err != nil {
		return nil, err
	}
	if h.group != *g || len(h.chunks) < len(keyColumns) || len(h.chunks[2].pages) != len(h.spans) {
		return nil, errMalformed
	}
	if last := h.chunks[len(h.chunks)-1]; last.id == stepID {
		h.step = int64((&input{data: []byte(last.constant)}).fixed(8))
	}
	if h.measures, err = h.parseKeys(0, data[h.indexBytes:], scratch); err != nil {
		return nil, err
	}
	h.devices, err = h.parseKeys(1, data[h.indexBytes:], scratch)
	return h, err
}

// parseKeys parses the chunk of the measures (0), and then that of the devices (1).
func (h *head) parseKeys(col int, data []byte, scratch *[]byte) (d dictionary, err error) {
	pages := h.chunks[col].pages
	if len(pages) != 2 || int(pages[1].offset+pages[1].size) > len(data) {
		return d, errMalformed
	}
	in, err := pages[0].unpack(data[pages[0].offset:][:pages[0].size], scratch)
	if err == nil {
		d, err = parseDictionary(string(in.data))
	}
	if err == nil {
		in, err = pages[1].unpack(data[pages[1].offset:][:pages[1].size], scratch)
	}
	if err != nil {
		return d, err
	}
	if col == 0 {
		h.series = make([]seriesRef, 0, min(len(in.data)/2, groupSeriesMax))
	}
	width, n, end := in.count(16), 0, int32(0)
	for ; len(in.data) > 0; n++ {
		rows, index := in.count(2*(int(h.rows)-int(end)))/2, in.fixed(width/8)
		end += int32(rows)
		switch {
		case rows == 0 || index >= uint64(d.len()):
			in.fail()
		case col == 0:
			h.series = append(h.series, seriesRef{measure: uint16(index), end: end})
		case n < len(h.series) && h.series[n].end == end:
			h.series[n].device = uint16(index)
		default:
			in.fail()
		}
	}
	if int64(end) != h.rows {
		in.fail()
	}
	return d, in.err
}

func (h *head) key(i int) Key {
	s := h.series[i]
	return Key{h.measures.at(int(s.measure)), h.devices.at(int(s.device))}
}

// start returns the first row of series i.
func (h *head) start(i int) int {
	if i == 0 {
		return 0
	}
	return int(h.series[i-1].end)
}

// gapless reports whether series i has a row at each step from the group's earliest time to its latest.
func (h *head) gapless(i int) bool {
	return h.step > 0 && int64(int(h.series[i].end)-h.start(i)-1) == (h.maxTime-h.minTime)/h.step
}

// seek returns the first series from i on that f selects, or the number of series. near is as for filter.next.
func (h *head) seek(i int, f *filter, near *int) int {
	for i < len(h.series) {
		key := h.key(i)
		wanted, ok := f.next(key, near)
		if !ok {
			break
		}
		if wanted == key {
			return i
		}
		reach := 1 // the next one is usually near, and far ones are not in the processor's cache
		for ; i+reach < len(h.series) && h.key(i+reach).compare(wanted) < 0; reach *= 4 {
			i += reach
		}
		i += 1 + sort.Search(min(reach, len(h.series)-i)-1, func(j int) bool { return h.key(i+1+j).compare(wanted) >= 0 })
	}
	return len(h.series)
}

// pageExtent returns the bounds of the rows of a page.
func (h *head) pageExtent(p int) extent {
	keyOf := func(row int) Key {
		return h.key(sort.Search(len(h.series), func(i int) bool { return int(h.series[i].end) > row }))
	}
	from, to := p*h.pageRows, min((p+1)*h.pageRows, int(h.rows))
	return extent{keyOf(from), keyOf(to - 1), h.spans[p].min, h.spans[p].max, int64(to - from)}
}

// memory estimates the bytes that h occupies.
func (h *head) memory() int {
	n := 512 + len(h.measures.page) + len(h.devices.page) + 4*(cap(h.measures.starts)+cap(h.devices.starts)) +
		8*cap(h.series) + 16*len(h.spans)
	for _, c := range h.chunks {
		n += 64 + len(c.constant) + 16*len(c.pages)
	}
	return n
}

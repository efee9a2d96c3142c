package stream

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"

	agg "sluice/bridge/internal/aggregate"
)

// pageCells is the number of cells in a page. Full pages are records of their own, so that a group's older cells are
// not written again with each of its states.
const pageCells = 128

// The flags of an encoded cell.
const (
	cellMerged   = 1 << iota
	cellCounted  // the count follows; otherwise it is 1
	cellText     // the text follows
	cellDecimal  // the value follows in thousandths, which is short for most readings
	cellFloat    // the value follows as a float64; without either flag it is 0
	cellWeighted // the kind, the links and the weight follow
	cellAux      // aux follows; otherwise it is 1 in a weighted cell
)

var (
	castagnoli     = crc32.MakeTable(crc32.Castagnoli)
	errInvalidCell = errors.New("the readings in the saved alert state are corrupt")
)

// appendPages appends the pages that differ from the stored ones, and deletes those that are no longer needed.
func (g *group) appendPages(out []State) []State {
	count := len(g.cells) / pageCells
	for n := count; n < len(g.pages); n++ {
		out = append(out, State{Key: g.pageKey(n)})
	}
	g.pages = g.pages[:min(count, len(g.pages))]
	for n := min(g.unchanged/pageCells, len(g.pages)); n < count; n++ {
		value := appendCells(nil, g.cells[n*pageCells:][:pageCells])
		sum := crc32.Checksum(value, castagnoli)
		if n == len(g.pages) {
			g.pages = append(g.pages, sum)
		} else if g.pages[n] == sum {
			continue
		}
		g.pages[n], out = sum, append(out, State{g.pageKey(n), value})
	}
	g.unchanged = len(g.cells)
	return out
}

// appendCells encodes cells as FORMAT.md describes.
func appendCells(out []byte, cells []cell) []byte {
	var previous int64
	for _, c := range cells {
		at := len(out)
		out, previous = binary.AppendUvarint(append(out, 0), uint64(c.time-previous)), c.time
		if c.merged {
			out[at] |= cellMerged
		}
		if c.count != 1 {
			out[at] |= cellCounted
			out = binary.AppendUvarint(out, uint64(c.count))
		}
		if c.text != 0 {
			out[at] |= cellText
			out = append(out, c.text)
		}
		if isWeighted(c) {
			out[at] |= cellWeighted
			out = binary.BigEndian.AppendUint32(append(out, uint8(c.kind)<<2|c.links), math.Float32bits(c.weight))
			if c.aux != 1 {
				out[at] |= cellAux
				out = binary.BigEndian.AppendUint32(out, math.Float32bits(c.aux))
			}
		}
		switch thousandths := math.Round(c.value * 1000); {
		case c.value == 0:
		case math.Abs(thousandths) < 1<<48 && thousandths/1000 == c.value:
			out[at] |= cellDecimal
			out = binary.AppendVarint(out, int64(thousandths))
		default:
			out[at] |= cellFloat
			out = binary.BigEndian.AppendUint64(out, math.Float64bits(c.value))
		}
	}
	return out
}

// parseCells appends the cells that appendCells has encoded.
func parseCells(cells []cell, data []byte) ([]cell, error) {
	valid := true
	take := func(n int) []byte {
		if n <= 0 || n > len(data) {
			valid, data = false, nil
			return make([]byte, 8)
		}
		field := data[:n]
		data = data[n:]
		return field
	}
	number := func() uint64 {
		v, n := binary.Uvarint(data)
		take(n)
		return v
	}
	var previous int64
	for len(data) > 0 {
		flags := take(1)[0]
		c := cell{time: previous + int64(number()), count: 1, merged: flags&cellMerged != 0}
		if flags&cellCounted != 0 {
			c.count = uint32(number())
		}
		if flags&cellText != 0 {
			c.text = take(1)[0]
		}
		if flags&cellWeighted != 0 {
			b := take(1)[0]
			c.kind, c.links = agg.Kind(b>>2), b&(linkedBefore|linkedAfter)
			if c.weight, c.aux = math.Float32frombits(binary.BigEndian.Uint32(take(4))), 1; flags&cellAux != 0 {
				c.aux = math.Float32frombits(binary.BigEndian.Uint32(take(4)))
			}
			valid = valid && (c.kind >= agg.Gauge && c.kind <= agg.Angle || c.kind == agg.Resetting)
		}
		if flags&cellDecimal != 0 {
			v, n := binary.Varint(data)
			take(n)
			c.value = float64(v) / 1000
		} else if flags&cellFloat != 0 {
			c.value = math.Float64frombits(binary.BigEndian.Uint64(take(8)))
		}
		if !valid || c.count == 0 || c.time < previous {
			return nil, errInvalidCell
		}
		cells, previous = append(cells, c), c.time
	}
	return cells, nil
}

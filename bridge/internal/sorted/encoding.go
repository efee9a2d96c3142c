package sorted

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
)

// This file has the Parquet encodings of values. The decoders accept only what the encoders write.
//
// Numbers are either padded to whole bytes, which zstd compresses far better, or packed tightly, which is nearly as
// small in a small page and needs no entropy decoding.

var errMalformed = errors.New("its contents are malformed")

// input reads from bytes. After the first error, all results are zero.
type input struct {
	data []byte
	err  error
}

func (in *input) fail() { in.data, in.err = nil, errMalformed }

func (in *input) bytes(n int) []byte {
	if n < 0 || n > len(in.data) {
		in.fail()
		return nil
	}
	out := in.data[:n]
	in.data = in.data[n:]
	return out
}

func (in *input) uvarint() uint64 {
	v, n := binary.Uvarint(in.data)
	if n <= 0 {
		in.fail()
		return 0
	}
	in.data = in.data[n:]
	return v
}

func (in *input) varint() int64 {
	v := in.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// count reads a varint from 0 to limit.
func (in *input) count(limit int) int {
	v := in.uvarint()
	if v > uint64(limit) {
		in.fail()
		return 0
	}
	return int(v)
}

// fixed reads a little-endian number of n bytes.
func (in *input) fixed(n int) (v uint64) {
	for i, b := range in.bytes(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

func (in *input) text() string { return string(in.bytes(in.count(len(in.data)))) }

func appendCount(dst []byte, n int) []byte { return binary.AppendUvarint(dst, uint64(n)) }

func appendText(dst []byte, s string) []byte { return append(appendCount(dst, len(s)), s...) }

func appendFixed(dst []byte, v uint64, n int) []byte {
	return binary.LittleEndian.AppendUint64(dst, v)[:len(dst)+n]
}

// appendPacked appends values of a width from 0 to 64 bits.
func appendPacked(dst []byte, values []uint64, width int) []byte {
	var pending uint64
	used := 0
	for _, v := range values {
		pending |= v << used
		if used += width; used >= 64 {
			used -= 64
			dst, pending = binary.LittleEndian.AppendUint64(dst, pending), v>>(width-used)
		}
	}
	return appendFixed(dst, pending, (used+7)/8)
}

// packedWidthMax is the most bits that one unaligned load gives. Wider values are stored with 64.
const packedWidthMax = 56

// The decoders fill out with the values after the first skip, and read no further.

// holds reports whether the input has n values of a width.
func (in *input) holds(n, width int) bool {
	if n*width > 8*len(in.data) || width > packedWidthMax && width != 64 {
		in.fail()
	}
	return in.err == nil
}

// bitsAt returns at least packedWidthMax bits from a position on.
func bitsAt(data []byte, at uint) uint64 {
	if at/8+8 <= uint(len(data)) {
		return binary.LittleEndian.Uint64(data[at/8:]) >> (at % 8)
	}
	var last [8]byte
	copy(last[:], data[at/8:])
	return binary.LittleEndian.Uint64(last[:]) >> (at % 8)
}

func (in *input) packed(out []uint64, skip, width int) {
	if !in.holds(skip+len(out), width) {
		return
	}
	data, mask, at := in.data, uint64(1)<<width-1, uint(skip*width)
	if width == 64 {
		for i := range out {
			out[i] = binary.LittleEndian.Uint64(data[8*(skip+i):])
		}
		return
	}
	for i := range out {
		out[i] = bitsAt(data, at) & mask
		at += uint(width)
	}
}

// indexWidth returns the width of an index into a dictionary of n entries.
func indexWidth(n int, tight bool) int {
	width := bits.Len(uint(max(n, 2) - 1))
	if tight {
		return width
	}
	return (width + 7) / 8 * 8
}

func appendRepeat(dst []byte, v uint64, n, width int) []byte {
	return appendFixed(appendCount(dst, n<<1), v, (width+7)/8)
}

// appendHybrid appends values in Parquet's hybrid of run lengths and bit packing, using only one of the two.
func appendHybrid(dst []byte, values []uint64, width int) []byte {
	changes := 0
	for i := 1; i < len(values); i++ {
		if values[i] != values[i-1] {
			changes++
		}
	}
	if changes > len(values)/16 {
		groups := (len(values) + 7) / 8
		dst = appendCount(dst, groups<<1|1)
		end := len(dst) + groups*width
		dst = appendPacked(dst, values, width)
		return append(dst, make([]byte, end-len(dst))...)
	}
	for len(values) > 0 {
		n := 1
		for n < len(values) && values[n] == values[0] {
			n++
		}
		dst, values = appendRepeat(dst, values[0], n, width), values[n:]
	}
	return dst
}

func (in *input) hybrid(out []uint64, skip, width int) {
	for len(out) > 0 && in.err == nil {
		header := in.count(groupRowsMax<<1 | 1)
		if header&1 != 0 {
			in.packed(out, skip, width)
			return
		}
		n := min(len(out), max(0, header>>1-skip))
		fill(out[:n], in.fixed((width+7)/8))
		out, skip = out[n:], max(0, skip-header>>1)
	}
}

// ones returns how many of the first n values of a hybrid of width 1 are set. It consumes nothing.
func (in input) ones(n int) (set int) {
	for n > 0 && in.err == nil {
		header := in.count(groupRowsMax<<1 | 1)
		if header&1 == 0 {
			set, n = set+min(n, header>>1)*int(min(in.fixed(1), 1)), n-header>>1
			continue
		}
		for i, b := range in.bytes((n + 7) / 8) {
			set += bits.OnesCount8(b & (1<<min(n-8*i, 8) - 1))
		}
		break
	}
	return set
}

func fill[T any](s []T, v T) {
	for i := range s {
		s[i] = v
	}
}

// In DELTA_BINARY_PACKED, each block states its smallest difference and stores the excess over it. Unless they are
// tight, all blocks state the same one, so that equal differences are equal bytes. 40 bits hold six days either way.
const (
	deltaBlock     = 128
	deltaMiniBlock = 32
	deltaWidth     = 40
	deltaSmallest  = -1 << (deltaWidth - 1)
)

func appendDeltas(dst []byte, values []uint64, tight bool) []byte {
	dst = appendCount(appendCount(appendCount(dst, deltaBlock), deltaBlock/deltaMiniBlock), len(values))
	if len(values) == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(values[0]))
	for start := 1; start < len(values); start += deltaBlock {
		var block [deltaBlock]uint64
		n := min(deltaBlock, len(values)-start)
		smallest, largest := int64(math.MaxInt64), int64(math.MinInt64)
		for i := range n {
			block[i] = values[start+i] - values[start+i-1]
			smallest, largest = min(smallest, int64(block[i])), max(largest, int64(block[i]))
		}
		width := bits.Len64(uint64(largest - smallest))
		if !tight && smallest >= deltaSmallest && largest < -deltaSmallest {
			smallest, width = deltaSmallest, deltaWidth
		} else if !tight || width > packedWidthMax {
			smallest, width = 0, 64
		}
		for i := range n {
			block[i] -= uint64(smallest)
		}
		dst = binary.AppendVarint(dst, smallest)
		for range deltaBlock / deltaMiniBlock {
			dst = append(dst, byte(width))
		}
		dst = appendPacked(dst, block[:wholeMiniBlocks(n)], width)
	}
	return dst
}

func wholeMiniBlocks(n int) int { return (n + deltaMiniBlock - 1) / deltaMiniBlock * deltaMiniBlock }

func deltas[T int64 | uint64](in *input, out []T, skip int) {
	if in.uvarint() != deltaBlock || in.uvarint() != deltaBlock/deltaMiniBlock {
		in.fail()
	}
	left, last := in.count(groupRowsMax)-1, uint64(in.varint())
	if left+1 < skip+len(out) {
		in.fail()
	}
	if skip == 0 && len(out) > 0 {
		out[0], out = T(last), out[1:]
	}
	for skip = max(0, skip-1); len(out) > 0; left -= deltaBlock {
		smallest, width := uint64(in.varint()), int(byte(in.fixed(deltaBlock/deltaMiniBlock)))
		stored := wholeMiniBlocks(min(left, deltaBlock))
		if !in.holds(stored, width) {
			return
		}
		data, mask, at := in.data, uint64(1)<<width-1, uint(0)
		skipped := min(skip, deltaBlock)
		last += uint64(skipped) * smallest
		for end := uint(skipped * width); at < end; at += uint(width) {
			last += bitsAt(data, at) & mask
		}
		block := out[:min(deltaBlock-skipped, len(out))]
		for i := range block {
			last += smallest + bitsAt(data, at)&mask
			block[i], at = T(last), at+uint(width)
		}
		in.data, out, skip = data[stored*width/8:], out[len(block):], skip-skipped
	}
}

// A raw frame is a Zstandard frame with one block that is not compressed.
const (
	rawPrefix      = "\x28\xb5\x2f\xfd\x00\x38" // the magic number, no content size, and a window of 128 KiB
	rawHeaderBytes = len(rawPrefix) + 3
	rawBytesMax    = 128 << 10
)

func appendRawFrame(dst, body []byte) []byte {
	return append(appendFixed(append(dst, rawPrefix...), uint64(len(body))<<3|1, 3), body...)
}

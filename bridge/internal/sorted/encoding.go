package sorted

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// This file has the Parquet encodings of values. Numbers are padded to whole bytes, which zstd then compresses far
// better than it does tightly packed bits. The decoders accept only what the encoders write.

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

// appendPacked appends values of a width, which is one bit or whole bytes.
func appendPacked(dst []byte, values []uint64, width int) []byte {
	if width > 1 {
		for _, v := range values {
			dst = appendFixed(dst, v, width/8)
		}
		return dst
	}
	for i, v := range values {
		if i%8 == 0 {
			dst = append(dst, 0)
		}
		dst[len(dst)-1] |= byte(v) << (i % 8)
	}
	return dst
}

// packed reads n values of a width, of which it stores the first in out.
func (in *input) packed(out []uint64, n, width int) {
	data := in.bytes((n*width + 7) / 8)
	if in.err != nil {
		return
	}
	switch width {
	case 1:
		for i := range out {
			out[i] = uint64(data[i/8] >> (i % 8) & 1)
		}
	case 16:
		for i := range out {
			out[i] = uint64(binary.LittleEndian.Uint16(data[2*i:]))
		}
	case 40:
		for i := range out {
			out[i] = uint64(binary.LittleEndian.Uint32(data[5*i:])) | uint64(data[5*i+4])<<32
		}
	case 64:
		for i := range out {
			out[i] = binary.LittleEndian.Uint64(data[8*i:])
		}
	case 8, 24:
		values := input{data: data}
		for i := range out {
			out[i] = values.fixed(width / 8)
		}
	default:
		in.fail()
	}
}

// indexWidth returns the width of an index into a dictionary of n entries.
func indexWidth(n int) int { return (bits.Len(uint(max(n, 2)-1)) + 7) / 8 * 8 }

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

func (in *input) hybrid(out []uint64, width int) {
	for len(out) > 0 && in.err == nil {
		header := in.count(len(out)<<1 | 1)
		if header&1 != 0 {
			if header>>1 != (len(out)+7)/8 {
				in.fail()
			}
			in.packed(out, header>>1*8, width)
			return
		}
		fill(out[:header>>1], in.fixed((width+7)/8))
		out = out[header>>1:]
	}
}

func fill[T any](s []T, v T) {
	for i := range s {
		s[i] = v
	}
}

// In DELTA_BINARY_PACKED, each block states its smallest difference and stores the excess over it. With the same
// bias in every block, equal differences are equal bytes. 40 bits hold six days in either direction.
const (
	deltaBlock     = 128
	deltaMiniBlock = 32
	deltaWidth     = 40
	deltaBias      = 1 << (deltaWidth - 1)
)

func appendDeltas(dst []byte, values []uint64) []byte {
	dst = appendCount(appendCount(appendCount(dst, deltaBlock), deltaBlock/deltaMiniBlock), len(values))
	if len(values) == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(values[0]))
	for start := 1; start < len(values); start += deltaBlock {
		var block [deltaBlock]uint64
		var all uint64
		n := min(deltaBlock, len(values)-start)
		for i := range n {
			block[i] = values[start+i] - values[start+i-1] + deltaBias
			all |= block[i]
		}
		bias, width := int64(deltaBias), deltaWidth
		if all>>deltaWidth != 0 {
			bias, width = 0, 64
			for i := range n {
				block[i] -= deltaBias
			}
		}
		dst = binary.AppendVarint(dst, -bias)
		for range deltaBlock / deltaMiniBlock {
			dst = append(dst, byte(width))
		}
		dst = appendPacked(dst, block[:wholeMiniBlocks(n)], width)
	}
	return dst
}

func wholeMiniBlocks(n int) int { return (n + deltaMiniBlock - 1) / deltaMiniBlock * deltaMiniBlock }

func (in *input) deltas(out []uint64) {
	if in.uvarint() != deltaBlock || in.uvarint() != deltaBlock/deltaMiniBlock || in.uvarint() != uint64(len(out)) {
		in.fail()
	}
	last := uint64(in.varint())
	if len(out) > 0 {
		out[0], out = last, out[1:]
	}
	for len(out) > 0 && in.err == nil {
		block := out[:min(deltaBlock, len(out))]
		smallest := uint64(in.varint())
		width := int(byte(in.fixed(deltaBlock / deltaMiniBlock)))
		in.packed(block, wholeMiniBlocks(len(block)), width)
		for i, excess := range block {
			last += smallest + excess
			block[i] = last
		}
		out = out[len(block):]
	}
}

package sorted

import (
	"encoding/binary"
	"math"
)

// A decimal is a varint whose lowest three bits are the number of decimal places, and whose others are the digits. With
// rawPlaces, the eight bytes of a float64 follow instead.
const rawPlaces = 7

var scales = [rawPlaces]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6}

// AppendDecimal appends a number without loss. Most values of sensors take two or three bytes.
func AppendDecimal(dst []byte, v float64) []byte {
	for places, scale := range scales {
		if !(math.Abs(v*scale) < 1<<45) { // also NaN
			break
		}
		if digits := int64(math.RoundToEven(v * scale)); math.Float64bits(float64(digits)/scale) == math.Float64bits(v) {
			return binary.AppendVarint(dst, digits<<3|int64(places))
		}
	}
	return binary.LittleEndian.AppendUint64(binary.AppendVarint(dst, rawPlaces), math.Float64bits(v))
}

// Decimal returns the number with which data begins, and its length. As with binary.Varint, that is not positive if
// there is none.
func Decimal(data []byte) (v float64, n int) {
	x, n := binary.Varint(data)
	switch {
	case x&7 != rawPlaces:
		return float64(x>>3) / scales[x&7], n
	case len(data) < n+8:
		return 0, 0
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(data[n:])), n + 8
}

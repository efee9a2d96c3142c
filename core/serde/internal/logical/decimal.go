package logical

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"math/big"
	"strconv"
	"strings"

	"sluice/core/serde"
)

// digitsMax limits the digits and the exponent of a decimal, as PostgreSQL does for a declared precision.
const digitsMax = 1000

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// WithScale returns a decimal type whose values all have one scale. It returns t for invalid arguments.
func (t *Type) WithScale(precision, scale int) *Type {
	if t.kind != serde.Decimal || precision <= 0 || precision > digitsMax || scale < 0 || scale > precision {
		return t
	}
	fixed := *t
	fixed.precision, fixed.scale = precision, scale
	return &fixed
}

// rescale gives a number the scale that the schema declares. It never rounds.
func (t *Type) rescale(n serde.Scaled) (serde.Scaled, bool) {
	if t.precision == 0 || n.Scale == t.scale {
		return n, true
	}
	unscaled := new(big.Int).Mul(n.Unscaled, powerOfTen(t.scale))
	_, rest := unscaled.QuoRem(unscaled, powerOfTen(n.Scale), new(big.Int))
	return serde.Scaled{Unscaled: unscaled, Scale: t.scale}, rest.Sign() == 0
}

// scaled returns a number whose scale is not negative.
func scaled(unscaled *big.Int, scale int64) (serde.Scaled, bool) {
	if scale < -digitsMax || scale > digitsMax {
		return serde.Scaled{}, false
	}
	if scale < 0 {
		unscaled.Mul(unscaled, powerOfTen(int(-scale)))
	}
	return serde.Scaled{Unscaled: unscaled, Scale: int(max(scale, 0))}, true
}

// fromBytes reads an unscaled value in big-endian two's complement.
func fromBytes(data []byte, scale int64) (serde.Scaled, bool) {
	if len(data) > digitsMax/2 {
		return serde.Scaled{}, false
	}
	unscaled := new(big.Int).SetBytes(data)
	if len(data) > 0 && data[0] >= 0x80 {
		unscaled.Sub(unscaled, new(big.Int).Lsh(big.NewInt(1), uint(8*len(data))))
	}
	return scaled(unscaled, scale)
}

// TwosComplement returns the big-endian bytes of an integer, at least size of them.
func TwosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	size = max(size, new(big.Int).Not(n).BitLen()/8+1)
	return new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size))).FillBytes(make([]byte, size))
}

// parseDecimal keeps trailing zeros, which are part of the scale.
func parseDecimal(s string) (serde.Scaled, bool) {
	if len(s) > 2*digitsMax {
		return serde.Scaled{}, false
	}
	mantissa, power, _ := strings.Cut(strings.ToLower(s), "e")
	exponent, err := strconv.ParseInt(cmp.Or(power, "0"), 10, 32)
	whole, fraction, _ := strings.Cut(mantissa, ".")
	unscaled, ok := new(big.Int).SetString(whole+fraction, 10)
	if err != nil || !ok || strings.ContainsAny(fraction, "+-") {
		return serde.Scaled{}, false
	}
	return scaled(unscaled, int64(len(fraction))-exponent)
}

// decimal returns a type whose underlying JSON is built from a number.
func decimal(from serde.Kind, decode func(any) (any, bool), encode func(serde.Scaled) any) *Type {
	return &Type{kind: serde.Decimal, from: from, decode: decode, encode: func(s string) (any, bool) {
		n, ok := parseDecimal(s)
		if !ok {
			return nil, false
		}
		return encode(n), true
	}}
}

func fromValueAndScale(record any) (any, bool) {
	data, isBytes := member(record, "value").([]byte)
	scale, isInteger := integer(member(record, "scale"))
	n, ok := fromBytes(data, scale)
	return n, ok && isBytes && isInteger
}

func valueAndScale(n serde.Scaled) serde.Object {
	return serde.Object{{Name: "value", Value: base64.StdEncoding.EncodeToString(TwosComplement(n.Unscaled, 0))},
		{Name: "scale", Value: number(n.Scale)}}
}

var debeziumDecimal = decimal(serde.Record, fromValueAndScale, func(n serde.Scaled) any { return valueAndScale(n) })

var confluentDecimal = decimal(serde.Record, fromValueAndScale, func(n serde.Scaled) any {
	digits := len(strings.TrimPrefix(n.Unscaled.String(), "-"))
	return append(valueAndScale(n), serde.Member{Name: "precision", Value: digits})
})

var googleDecimal = decimal(serde.Record,
	func(v any) (any, bool) {
		s, _ := member(v, "value").(string)
		return parseDecimal(cmp.Or(s, "0"))
	},
	func(n serde.Scaled) any { return serde.Object{{Name: "value", Value: n.String()}} })

// bigDecimal is bytes that hold the unscaled value as Avro bytes, and then the scale as an Avro int.
var bigDecimal = decimal(serde.Bytes,
	func(v any) (any, bool) {
		data, _ := v.([]byte)
		size, used := binary.Varint(data)
		if used <= 0 || size < 0 || size >= int64(len(data)-used) {
			return nil, false
		}
		unscaled, rest := data[used:][:size], data[used:][size:]
		scale, used := binary.Varint(rest)
		n, ok := fromBytes(unscaled, scale)
		return n, ok && used == len(rest)
	},
	func(n serde.Scaled) any {
		unscaled := TwosComplement(n.Unscaled, 0)
		data := append(binary.AppendVarint(nil, int64(len(unscaled))), unscaled...)
		return base64.StdEncoding.EncodeToString(binary.AppendVarint(data, int64(n.Scale)))
	})

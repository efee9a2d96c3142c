package payload

import (
	"math"
	"strconv"
)

// Kind is the type of a Value.
type Kind uint8

// The kinds of values. The zero Value has kind None.
const (
	None Kind = iota
	Number
	Integer // exact, from -2^63 to 2^64-1
	Boolean
	Text
)

// String returns the name used in the canonical format.
func (k Kind) String() string {
	return [...]string{"none", "number", "integer", "boolean", "text"}[k]
}

// Value is a number, an exact integer, a boolean or text. Values are comparable with ==.
type Value struct {
	kind     Kind
	negative bool // bits holds a negative int64
	bits     uint64
	text     string
}

// Float returns a Number. Negative zero becomes zero.
func Float(f float64) Value {
	if f == 0 {
		return Value{kind: Number}
	}
	return Value{kind: Number, bits: math.Float64bits(f)}
}

// Float32 returns the Number with the shortest decimal form of f: 21.3 rather than 21.299999237060547.
func Float32(f float32) Value {
	var buf [32]byte
	v, _ := strconv.ParseFloat(string(strconv.AppendFloat(buf[:0], float64(f), 'g', -1, 32)), 64) // always parses
	return Float(v)
}

// Int returns an Integer.
func Int(i int64) Value { return Value{kind: Integer, negative: i < 0, bits: uint64(i)} }

// Uint returns an Integer.
func Uint(u uint64) Value { return Value{kind: Integer, bits: u} }

// Bool returns a Boolean.
func Bool(b bool) Value {
	if b {
		return Value{kind: Boolean, bits: 1}
	}
	return Value{kind: Boolean}
}

// String returns a Text.
func String(s string) Value { return Value{kind: Text, text: s} }

// Kind returns the value's type.
func (v Value) Kind() Kind { return v.kind }

// Equal reports whether both values have the same kind and content.
func (v Value) Equal(o Value) bool { return v == o }

// Float returns the value as a number, with booleans as 0 or 1. It reports false for text.
func (v Value) Float() (float64, bool) {
	switch {
	case v.kind == Number:
		return math.Float64frombits(v.bits), true
	case v.negative:
		return float64(int64(v.bits)), true
	}
	return float64(v.bits), v.kind == Integer || v.kind == Boolean
}

// Numeral returns the value as an exact decimal number, with booleans as 0 or 1. It returns "" for text.
func (v Value) Numeral() string {
	switch {
	case v.kind == Number:
		return strconv.FormatFloat(math.Float64frombits(v.bits), 'g', -1, 64)
	case v.negative:
		return strconv.FormatInt(int64(v.bits), 10)
	case v.kind == Integer || v.kind == Boolean:
		return strconv.FormatUint(v.bits, 10)
	}
	return ""
}

// String returns text as it is, a boolean as true or false, and a number as its numeral.
func (v Value) String() string {
	switch v.kind {
	case Text:
		return v.text
	case Boolean:
		return strconv.FormatBool(v.bits == 1)
	}
	return v.Numeral()
}

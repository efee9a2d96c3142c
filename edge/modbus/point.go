package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/core/payload"
	"sluice/edge/internal/cell"
)

// table is one of a unit's four address spaces. Its value is the function code that reads it.
type table byte

const (
	coils table = 1 + iota
	discreteInputs
	holdingRegisters
	inputRegisters
)

func (t table) String() string { return [...]string{"", "coil", "discrete", "holding", "input"}[t] }

func (t table) bits() bool { return t <= discreteInputs }

// kind is how a point's bytes are interpreted.
type kind byte

const (
	boolean kind = iota
	unsigned
	signed
	float
	text
	bcd      // one decimal digit in each four bits
	exponent // SunSpec's scale factor: a signed power of ten by which other points are multiplied
)

// order is a byte order, relative to big-endian (ABCD).
type order struct{ swapWords, swapBytes bool }

func parseOrder(name string) (order, error) {
	o, ok := map[string]order{
		"": {}, "ABCD": {}, "CDAB": {swapWords: true}, "BADC": {swapBytes: true}, "DCBA": {true, true},
	}[strings.ToUpper(name)]
	if !ok {
		return o, fmt.Errorf("order: %q: must be ABCD (big-endian), CDAB (words swapped), BADC or DCBA", name)
	}
	return o, nil
}

// apply converts between big-endian bytes and those of the registers, in either direction.
func (o order) apply(data []byte) []byte {
	out := slices.Clone(data)
	if o.swapWords {
		slices.Reverse(out) // which also swaps the bytes
	}
	for i := 0; o.swapWords != o.swapBytes && i < len(out); i += 2 {
		out[i], out[i+1] = out[i+1], out[i]
	}
	return out
}

// point is one value of a register map.
type point struct {
	name, unit     string
	table          table
	address, count int // count is in registers, or 1 for a coil or discrete input
	kind           kind
	order          order
	bit, bits      int // a field within the registers; bits is 0 for all of them
	scale, offset  float64
	noValue        *uint64 // the raw bits that mean that the unit has no value
	writable       bool
	min, max       float64 // of written values

	states     cell.States
	interval   time.Duration // 0 until newUnit has applied the unit's
	factorName string
	factor     *point // the exponent that factorName refers to
	pairEnd    int    // the end of its exponent, or of that exponent's last point
}

func (p *point) end() int { return p.address + p.count }

func (p *point) scaled() bool { return p.scale != 1 || p.offset != 0 }

var (
	errNoValue = errors.New("the Modbus device has no measurement for this point: " +
		"it returned the placeholder for a missing value (noValue in the register map)")
	errNotFinite = errors.New("the value is not a number or is out of range: " +
		"check the point's data type (type) and byte order (order) in the register map")
	errNotBCD = errors.New("the value is not binary-coded decimal: check the point's address and type")
)

// decode returns the point's value from the data of a read that began at the address first.
func (p *point) decode(data []byte, first int) (payload.Value, error) {
	at := p.address - first
	if p.table.bits() {
		return p.states.Name(payload.Bool(data[at/8]>>(at%8)&1 == 1)), nil
	}
	data = p.order.apply(data[2*at : 2*(at+p.count)])
	if p.kind == text {
		content, _, _ := strings.Cut(string(data), "\x00")
		return payload.String(strings.TrimSpace(payload.CleanText(content))), nil
	}
	var raw uint64
	for _, b := range data {
		raw = raw<<8 | uint64(b)
	}
	if p.noValue != nil && raw == *p.noValue {
		return payload.Value{}, errNoValue
	}
	v := p.interpret(raw)
	if p.kind == bcd {
		n, err := strconv.ParseUint(strconv.FormatUint(p.field(raw), 16), 10, 64)
		if v = payload.Uint(n); err != nil {
			return payload.Value{}, errNotBCD
		}
	}
	f, _ := v.Float()
	if p.scaled() {
		// 15 digits remove the error of binary fractions: 3 × 0.1 is 0.3, not 0.30000000000000004.
		product := round(f*p.scale, 0)
		f = round(product+p.offset, max(math.Abs(product), math.Abs(p.offset)))
		v = payload.Float(f)
	}
	if !(math.Abs(f) <= payload.NumberMax) {
		return payload.Value{}, errNotFinite
	}
	return p.states.Name(v), nil
}

// exponentMax is SunSpec's limit of a scale factor.
const exponentMax = 10

// powerOf returns the multiplier that a sample of an exponent stands for.
func powerOf(s Sample) (float64, error) {
	f, _ := s.Value.Float()
	switch {
	case s.Err != nil:
		return 0, fmt.Errorf("scale factor %s: %w", s.Name, s.Err)
	case math.Abs(f) > exponentMax:
		return 0, fmt.Errorf("scale factor %s: %v is not from -10 to 10: check its address", s.Name, f)
	}
	return math.Pow10(int(f)), nil
}

// round rounds f to 15 significant digits of itself or of a larger magnitude, such as that of a sum's terms.
func round(f, magnitude float64) float64 {
	digits := 15
	if f != 0 && magnitude > math.Abs(f) {
		digits = max(1, digits-int(math.Ceil(math.Log10(magnitude/math.Abs(f)))))
	}
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', digits, 64), 64) // always parses
	return rounded
}

// width returns the number of bits of the point's value.
func (p *point) width() int { return cmp.Or(p.bits, 16*p.count) }

// field returns the point's bits of its registers.
func (p *point) field(raw uint64) uint64 { return raw >> p.bit & (1<<p.width() - 1) }

func (p *point) interpret(raw uint64) payload.Value {
	raw, width := p.field(raw), p.width()
	switch {
	case p.kind == boolean:
		return payload.Bool(raw != 0)
	case p.kind == signed || p.kind == exponent:
		return payload.Int(int64(raw<<(64-width)) >> (64 - width))
	case p.kind == float && width == 32:
		return payload.Float32(math.Float32frombits(uint32(raw)))
	case p.kind == float:
		return payload.Float(math.Float64frombits(raw))
	}
	return payload.Uint(raw)
}

// rawOf returns the bits that represent an unscaled number, or false if the point's type cannot hold it.
func (p *point) rawOf(v payload.Value, width int) (uint64, bool) {
	f, _ := v.Float()
	numeral := v.Numeral()
	if v.Kind() == payload.Number {
		numeral = strconv.FormatFloat(f, 'f', -1, 64)
	}
	switch {
	case p.kind == float && width == 32:
		return uint64(math.Float32bits(float32(f))), math.Abs(f) <= math.MaxFloat32
	case p.kind == float:
		return math.Float64bits(f), !math.IsInf(f, 0)
	case p.kind == bcd:
		n, err := strconv.ParseUint(numeral, 16, width)
		return n, err == nil
	case p.kind == signed || p.kind == exponent:
		n, err := strconv.ParseInt(numeral, 10, width)
		return uint64(n) & (1<<width - 1), err == nil
	}
	n, err := strconv.ParseUint(numeral, 10, width)
	return n, err == nil
}

// encode returns the register contents that make the point read as v. For a coil, that is one register of 0 or 1.
func (p *point) encode(v payload.Value) ([]byte, error) {
	v, err := p.states.Number(v)
	f, _ := v.Float()
	switch {
	case err != nil:
		return nil, err
	case v.Kind() == payload.Text:
		return nil, fmt.Errorf("%q is not a number or boolean", payload.Abbreviate(v.String()))
	case p.kind == boolean && f != 0 && f != 1:
		return nil, fmt.Errorf("%v is not true or false", v)
	case p.kind != boolean && v.Kind() == payload.Boolean:
		return nil, fmt.Errorf("%v is not a number", v)
	case f < p.min:
		return nil, fmt.Errorf("%v is below the minimum %v", v, p.min)
	case f > p.max:
		return nil, fmt.Errorf("%v is above the maximum %v", v, p.max)
	}
	unscaled := v
	if p.scaled() {
		f = (f - p.offset) / p.scale
		if whole := math.Round(f); p.kind != float && math.Abs(f-whole) < 1e-6 { // only a binary fraction's error
			f = whole
		}
		unscaled = payload.Float(f)
	}
	raw, ok := p.rawOf(unscaled, p.width())
	if !ok {
		return nil, fmt.Errorf("%v cannot be written to the register: it is out of range for the point's type, "+
			"or not a multiple of the point's scale %v",
			v, p.scale)
	}
	return p.registers(raw), nil
}

// registers returns the contents of the point's registers, with raw in its bits and 0 in the others.
func (p *point) registers(raw uint64) []byte {
	raw = raw & (1<<p.width() - 1) << p.bit
	data := make([]byte, 2*p.count)
	for i := range data {
		data[i] = byte(raw >> (8 * (len(data) - 1 - i)))
	}
	return p.order.apply(data)
}

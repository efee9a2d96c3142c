package avro

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// encodeStepsMax limits the values that are tried and the bytes that are written for one record. Nested unions and
// defaults can multiply both.
const encodeStepsMax = 16 << 20

var errTooComplex = errors.New("too many Avro union branches to try for this value; " +
	`name the branch of each union, as in {"type name": value}`)

func (s *schema) Encode(message string, text []byte) ([]byte, error) {
	if message != "" {
		return nil, errors.New("a message type can be specified only for a Protobuf schema")
	}
	document, err := serde.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	e := encoder{stepsMax: encodeStepsMax}
	if err := e.value(s.root, document, position{}); e.steps > e.stepsMax {
		return nil, errTooComplex
	} else if err != nil {
		return nil, err
	}
	return e.out, nil
}

type encoder struct {
	out             []byte
	steps, stepsMax int
}

type position struct {
	depth int
	// isDefault is set inside a default, where bytes are Latin-1 text and logical types do not apply.
	isDefault bool
}

func (e *encoder) long(v int64) { e.out = binary.AppendVarint(e.out, v) }

func (e *encoder) text(s string) {
	e.long(int64(len(s)))
	e.out, e.steps = append(e.out, s...), e.steps+len(s)/8
}

func (e *encoder) value(n *node, v any, at position) error {
	if e.steps++; e.steps > e.stepsMax {
		return errTooComplex
	}
	if at.depth > serde.DepthMax {
		return serde.ErrTooDeep
	}
	if !at.isDefault {
		v, _ = n.declared.Underlying(v)
	}
	object, isObject := v.(serde.Object)
	list, isList := v.([]any)
	switch inner := (position{at.depth + 1, at.isDefault}); {
	case n.kind == "union":
		return e.union(n, v, at)
	case n.kind == "record" && isObject:
		return e.record(n, object, inner)
	case n.kind == "map" && isObject:
		return e.block(len(object), func(i int) (string, error) {
			e.text(object[i].Name)
			return object[i].Name, e.value(n.elem, object[i].Value, inner)
		})
	case n.kind == "array" && isList:
		return e.block(len(list), func(i int) (string, error) { return strconv.Itoa(i), e.value(n.elem, list[i], inner) })
	case e.scalar(n, v, at.isDefault):
		return nil
	}
	e.steps += 16 // an error costs more than a value
	return fmt.Errorf("expected %s, got %s", expected(n, at.isDefault), serde.Describe(v))
}

func expected(n *node, isDefault bool) string {
	switch {
	case n.kind == "enum":
		return "a symbol of " + n.String()
	case isDefault:
	case n.declared != nil && n.declared.Example() != "":
		return "a value such as " + n.declared.Example()
	case n.logical == "decimal":
		return fmt.Sprintf("a number with up to %d digits, %d of them after the decimal point", n.precision, n.scale)
	case n.logical == "date":
		return "a date such as 2026-01-31"
	case n.logical == "uuid":
		return "a UUID"
	case n.logical != "":
		return "an RFC 3339 time or a number (" + n.logical + ")"
	case n.kind == "bytes":
		return "bytes in base64"
	case n.kind == "fixed":
		return fmt.Sprintf("%d bytes in base64", n.size)
	}
	return n.String()
}

func (e *encoder) block(count int, item func(i int) (name string, err error)) error {
	if count > 0 {
		e.long(int64(count))
	}
	for i := range count {
		if name, err := item(i); err != nil {
			return serde.InField(name, err)
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) record(n *node, object serde.Object, at position) error {
	e.steps += len(object) + len(n.fields)
	given := make([]*serde.Member, len(n.fields))
	for i, m := range object {
		if j, ok := n.index[m.Name]; ok {
			given[j] = &object[i]
		} else if !at.isDefault {
			return serde.InField(m.Name, fmt.Errorf("%s has no such field", n))
		}
	}
	for i, f := range n.fields {
		var err error
		switch _, nullable := f.typ.index["null"]; {
		case given[i] != nil:
			err = e.value(f.typ, given[i].Value, at)
		case f.hasDefault:
			err = e.value(f.typ, f.value, position{at.depth, true})
		case nullable && f.typ.kind == "union":
			err = e.value(f.typ, nil, at)
		default:
			err = errors.New("the field is missing and has no default")
		}
		if err != nil {
			return serde.InField(f.name, err)
		}
	}
	return nil
}

// union writes the branch that the value names, as in Avro's JSON encoding, or else the first branch that fits.
func (e *encoder) union(n *node, v any, at position) error {
	start := len(e.out)
	try := func(i int, v any) error {
		e.out = binary.AppendVarint(e.out[:start], int64(i))
		return e.value(n.branches[i], v, at)
	}
	var closest error
	object, _ := v.(serde.Object)
	if len(object) == 1 && !at.isDefault {
		if i, ok := n.index[object[0].Name]; ok {
			if closest = try(i, object[0].Value); closest == nil {
				return nil
			}
		}
	}
	only := n.nonNull()
	for _, complete := range [...]bool{true, false} { // first the records that need no defaults
		for i, b := range n.branches {
			if complete != (b.kind == "record" && len(b.fields) == len(object)) || (v == nil) != (b.kind == "null") ||
				n.hasBetterBranch(b, v) || !at.isDefault && n.prefersFloating(b, v) {
				e.steps++
				continue
			}
			err := try(i, v)
			if err == nil || e.steps > e.stepsMax {
				return err
			}
			if closest == nil && (b == only || errors.As(err, new(*serde.FieldError))) {
				closest = err
			}
		}
	}
	if closest != nil {
		return closest
	}
	return fmt.Errorf("expected one of %s, got %s", n, serde.Describe(v))
}

// hasBetterBranch reports whether branch b of a union may round a number that another branch keeps.
func (n *node) hasBetterBranch(b *node, v any) bool {
	if _, isNumber := v.(json.Number); !isNumber || b.kind != "float" && b.kind != "double" {
		return false
	}
	exactMax := int64(1 << 53)
	if b.kind == "float" {
		exactMax = 1 << 24
	}
	if long, ok := n.index["long"]; ok && n.branches[long].logical == "" {
		if i, ok := serde.Integer(v); ok && (i > exactMax || i < -exactMax) {
			return true
		}
	}
	_, hasDouble := n.index["double"]
	return b.kind == "float" && hasDouble && !fitsFloat(v)
}

// fitsFloat reports whether a number keeps its digits as a float.
func fitsFloat(v any) bool {
	f, _ := float(v, 64)
	short, _ := strconv.ParseFloat(strconv.FormatFloat(f, 'g', -1, 32), 64)
	return short == f
}

func float(v any, bits int) (float64, bool) {
	text, _ := v.(string)
	if number, ok := v.(json.Number); ok {
		text = string(number)
	} else if text != "NaN" && text != "Infinity" && text != "-Infinity" {
		return 0, false
	}
	f, err := strconv.ParseFloat(text, bits)
	return f, err == nil
}

// scalar writes a value if it fits the type.
func (e *encoder) scalar(n *node, v any, isDefault bool) (ok bool) {
	text, isText := v.(string)
	number, _ := v.(json.Number)
	e.steps += (len(text) + len(number)) / 8
	switch n.kind {
	case "null":
		return v == nil
	case "boolean":
		if _, ok = v.(bool); v == true {
			e.out = append(e.out, 1)
		} else {
			e.out = append(e.out, 0)
		}
	case "int", "long":
		i, ok := serde.Integer(v)
		if isText && !isDefault {
			i, ok = parseTime(text, n.logical)
		}
		e.long(i)
		return ok && (n.kind == "long" || i == int64(int32(i)))
	case "float":
		f, ok := float(v, 32)
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
		return ok
	case "double":
		f, ok := float(v, 64)
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
		return ok
	case "string":
		e.text(text)
		return isText
	case "enum":
		i, ok := n.index[text]
		e.long(int64(i))
		return ok
	case "bytes", "fixed":
		data, ok := binaryOf(n, v, isDefault)
		if n.kind == "bytes" {
			e.long(int64(len(data)))
		}
		e.out = append(e.out, data...)
		return ok && (n.kind == "bytes" || len(data) == n.size)
	}
	return ok
}

// parseAnyYear is time.Parse for all years that a decoded value can have, such as that of the highest timestamp.
func parseAnyYear(layout, text string) (time.Time, error) {
	end := strings.IndexByte(text[min(1, len(text)):], '-') + 1 // 0 if there is none
	year, err := strconv.ParseInt(text[:end], 10, 30)
	if err != nil || end <= len("2006") {
		return time.Parse(layout, text)
	}
	substitute := 2000 + year%400 // it has the same leap day
	t, err := time.Parse(layout, strconv.FormatInt(substitute, 10)+text[end:])
	return t.UTC().AddDate(int(year-substitute), 0, 0), err
}

func parseTime(text, logical string) (int64, bool) {
	if logical == "date" {
		t, err := parseAnyYear(time.DateOnly, text)
		return t.Unix() / (24 * 60 * 60), err == nil
	}
	t, err := parseAnyYear(time.RFC3339Nano, text)
	switch logical {
	case "timestamp-millis":
		return t.UnixMilli(), err == nil && time.UnixMilli(t.UnixMilli()).Unix() == t.Unix()
	case "timestamp-micros":
		return t.UnixMicro(), err == nil && time.UnixMicro(t.UnixMicro()).Unix() == t.Unix()
	}
	return t.UnixNano(), err == nil && logical == "timestamp-nanos" && time.Unix(0, t.UnixNano()).Equal(t)
}

func binaryOf(n *node, v any, isDefault bool) (data []byte, ok bool) {
	text, ok := v.(string)
	var err error
	switch {
	case isDefault:
		for _, r := range text {
			data, ok = append(data, byte(r)), ok && r <= 0xff
		}
	case n.logical == "decimal":
		if number, isNumber := v.(json.Number); isNumber {
			text = string(number)
		}
		return decimalOf(n, serde.Exact(json.Number(text)))
	case n.logical == "uuid":
		data, err = hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	default:
		data, err = base64.StdEncoding.DecodeString(text)
	}
	return data, ok && err == nil
}

// decimalOf returns the unscaled value in two's complement. It never rounds.
func decimalOf(n *node, exact *big.Rat) ([]byte, bool) {
	power := func(exponent int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(exponent)), nil) }
	if exact == nil || !exact.Mul(exact, new(big.Rat).SetInt(power(n.scale))).IsInt() {
		return nil, false
	}
	unscaled := exact.Num()
	if unscaled.CmpAbs(power(n.precision)) >= 0 {
		return nil, false
	}
	return logical.TwosComplement(unscaled, n.size), true
}

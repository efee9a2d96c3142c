// Package cbor decodes CBOR payloads (RFC 8949). Readings are found in a CBOR document as they are in JSON.
package cbor

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/payload"
	"sluice/core/payload/document"
)

// Major types (RFC 8949, section 3.1).
const (
	majorUnsigned = iota
	majorNegative
	majorBytes
	majorText
	majorArray
	majorMap
)

const (
	indefinite = 31
	breakCode  = 0xff
	float32Tag = 0xfa
	float64Tag = 0xfb
)

// selfDescribed is the optional magic number (RFC 8949, section 3.4.6).
var selfDescribed = []byte{0xd9, 0xd9, 0xf7}

var mode = newMode(cbor.DecOptions{UTF8: cbor.UTF8DecodeInvalid})

// newMode returns a decoder with the limits of package payload.
func newMode(o cbor.DecOptions) cbor.DecMode {
	o.MaxNestedLevels, o.MaxArrayElements, o.MaxMapPairs = payload.DepthMax, payload.FieldsMax, payload.FieldsMax
	m, err := o.DecMode()
	if err != nil {
		panic("BUG: CBOR options: " + err.Error())
	}
	return m
}

// Format implements payload.Syntax.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "cbor" }

// Detect reports whether the payload begins like a map or an array. No UTF-8 text does.
func (Format) Detect(in *payload.Input) bool {
	p := bytes.TrimPrefix(in.Value, selfDescribed)
	return len(p) > 0 && (p[0]>>5 == majorArray || p[0]>>5 == majorMap)
}

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	document.Extract(in, out)
	return nil
}

// Parse returns the document. Map keys become text, so the integer key -2 is the field "-2".
func (f Format) Parse(data []byte) (*payload.Node, error) { return f.ParseIn(new(payload.Arena), data) }

// ParseIn implements payload.Syntax.
func (Format) ParseIn(arena *payload.Arena, data []byte) (*payload.Node, error) {
	data = bytes.TrimPrefix(data, selfDescribed)
	if err := mode.Wellformed(data); err != nil {
		// Padding after the item is accepted, as it is in JSON.
		var item cbor.RawMessage
		if rest, first := mode.UnmarshalFirst(data, &item); first != nil || len(payload.Trim(rest)) > 0 {
			return nil, invalid(err)
		}
	}
	r := reader{data: data, arena: arena}
	root := append(arena.Nodes(1), r.item())
	if r.fields > payload.FieldsMax {
		return nil, payload.ErrTooManyFields
	}
	return &root[0], nil
}

func invalid(err error) error {
	if _, ok := errors.AsType[*cbor.MaxNestedLevelError](err); ok {
		return payload.ErrTooDeep
	}
	return fmt.Errorf("the payload is binary and is not valid CBOR (%w)", err)
}

// reader walks well-formed data. It handles containers itself to keep the order of fields, and the common scalars for
// speed. The library decodes everything else.
type reader struct {
	data   []byte
	fields int
	arena  *payload.Arena
}

func (r *reader) item() payload.Node {
	if r.fields++; r.fields > payload.FieldsMax {
		return payload.Node{}
	}
	start := r.data
	argument, definite := r.head()
	switch major := start[0] >> 5; {
	case major == majorArray:
		return r.container(payload.Array, argument, definite)
	case major == majorMap:
		return r.container(payload.Object, argument, definite)
	case major == majorUnsigned:
		return scalar(payload.Uint(argument))
	case major == majorNegative && argument <= math.MaxInt64:
		return scalar(payload.Int(-1 - int64(argument)))
	case major == majorText && definite:
		text := string(r.data[:argument])
		r.data = r.data[argument:]
		return scalar(payload.String(text))
	case start[0] == float64Tag:
		return scalar(payload.Float(math.Float64frombits(argument)))
	case start[0] == float32Tag:
		return scalar(payload.Float32(math.Float32frombits(uint32(argument))))
	}
	var raw cbor.RawMessage
	rest, err := mode.UnmarshalFirst(start, &raw)
	if err != nil {
		// The data is well-formed, so this is a tag whose content has the wrong type. Its head is consumed already.
		r.item()
		return payload.Node{Shape: payload.Invalid, Value: payload.String(err.Error())}
	}
	r.data = rest
	var v any
	if err := mode.Unmarshal(raw, &v); err != nil {
		return payload.Node{Shape: payload.Invalid, Value: payload.String(err.Error())}
	}
	return other(v)
}

// head consumes the initial byte of an item and its argument.
func (r *reader) head() (argument uint64, definite bool) {
	info := r.data[0] & 31
	r.data = r.data[1:]
	if info < 24 || info == indefinite {
		return uint64(info), info != indefinite
	}
	var buf [8]byte
	size := 1 << (info - 24)
	copy(buf[8-size:], r.data[:size])
	r.data = r.data[size:]
	return binary.BigEndian.Uint64(buf[:]), true
}

func (r *reader) container(shape payload.Shape, length uint64, definite bool) payload.Node {
	n := payload.Node{Shape: shape}
	if definite {
		n.Children = r.arena.Nodes(int(length))
	}
	for r.fields <= payload.FieldsMax {
		if definite && uint64(len(n.Children)) == length {
			break
		}
		if !definite && r.data[0] == breakCode {
			r.data = r.data[1:]
			break
		}
		var key string
		if shape == payload.Object {
			key = r.key()
		}
		n.Children = append(n.Children, r.item())
		n.Children[len(n.Children)-1].Key = key
	}
	return n
}

// smallKeys are the texts of the integers that fit in one byte, by that byte. SenML uses no others.
var smallKeys = func() (keys [64]string) {
	for i := range 24 {
		keys[majorUnsigned<<5|i], keys[majorNegative<<5|i] = strconv.Itoa(i), strconv.Itoa(-1-i)
	}
	return keys
}()

func (r *reader) key() string {
	if first := r.data[0]; int(first) < len(smallKeys) && smallKeys[first] != "" {
		r.data = r.data[1:]
		return smallKeys[first]
	}
	r.fields-- // a key is not a field of its own
	return r.item().Value.String()
}

func scalar(v payload.Value) payload.Node { return payload.Node{Shape: payload.Scalar, Value: v} }

func other(v any) payload.Node {
	switch v := v.(type) {
	case nil, cbor.SimpleValue:
		return payload.Node{}
	case bool:
		return scalar(payload.Bool(v))
	case float64:
		return scalar(payload.Float(v))
	case uint64:
		return scalar(payload.Uint(v))
	case int64:
		return scalar(payload.Int(v))
	case string:
		return scalar(payload.String(v))
	case []byte:
		return payload.Node{Shape: payload.Bytes, Value: payload.String(base64.RawURLEncoding.EncodeToString(v))}
	case time.Time:
		return scalar(payload.String(v.UTC().Format(time.RFC3339Nano)))
	case big.Int:
		f, _ := v.Float64()
		return scalar(payload.Float(f))
	case cbor.Tag:
		return tagged(v)
	}
	return payload.Node{Shape: payload.Invalid, Value: payload.String("tagged CBOR container")}
}

// tagged resolves a decimal fraction (RFC 8949, section 3.4.4). Any other tag is replaced by its content.
func tagged(t cbor.Tag) payload.Node {
	const decimalFraction = 4
	if pair, ok := t.Content.([]any); ok && t.Number == decimalFraction && len(pair) == 2 {
		if v, ok := payload.ParseNumber(other(pair[1]).Value.Numeral() + "e" + other(pair[0]).Value.Numeral()); ok {
			return scalar(v)
		}
	}
	return other(t.Content)
}

package sparkplug

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// Field numbers of sparkplug_b.proto. Metrics, properties and data set cells each have six consecutive fields for a
// scalar value, of which the first is listed.
const (
	payloadTimestamp = 1
	payloadMetrics   = 2
	payloadSeq       = 3
	payloadUUID      = 4
	payloadBody      = 5

	metricName       = 1
	metricAlias      = 2
	metricTimestamp  = 3
	metricType       = 4
	metricHistorical = 5
	metricTransient  = 6
	metricNull       = 7
	metricProperties = 9
	metricScalar     = 10

	templateMetrics      = 2
	templateIsDefinition = 5

	propertyKeys   = 1
	propertyValues = 2
	propertyScalar = 3

	dataSetColumns = 2
	dataSetTypes   = 3
	dataSetRows    = 4
	rowCells       = 1
	cellScalar     = 1
)

// slot is the field that holds a value, counted from 1 at int_value.
type slot uint8

const (
	noSlot slot = iota
	intSlot
	longSlot
	floatSlot
	doubleSlot
	booleanSlot
	stringSlot
	bytesSlot
	dataSetSlot
	templateSlot
)

// field is one Protobuf field. Numbers of any wire type are in bits.
type field struct {
	number protowire.Number
	bits   uint64
	bytes  []byte // not nil if the field is length-delimited
}

// reader iterates over the fields of a Protobuf message without copying.
type reader struct {
	field
	rest    []byte
	invalid bool
}

func (r *reader) next() bool {
	if len(r.rest) == 0 {
		return false
	}
	number, wireType, n := protowire.ConsumeTag(r.rest)
	r.field = field{number: number}
	rest := r.rest[max(n, 0):]
	switch {
	case n < 0:
	case wireType == protowire.VarintType:
		r.bits, n = protowire.ConsumeVarint(rest)
	case wireType == protowire.Fixed64Type:
		r.bits, n = protowire.ConsumeFixed64(rest)
	case wireType == protowire.Fixed32Type:
		var bits uint32
		bits, n = protowire.ConsumeFixed32(rest)
		r.bits = uint64(bits)
	case wireType == protowire.BytesType:
		r.bytes, n = protowire.ConsumeBytes(rest)
	default:
		n = -1 // Sparkplug has no groups
	}
	if n < 0 {
		r.rest, r.invalid = nil, true
		return false
	}
	r.rest = rest[n:]
	return true
}

// seek advances to the next field with the given number.
func (r *reader) seek(number protowire.Number) bool {
	for r.next() {
		if r.number == number {
			return true
		}
	}
	return false
}

// raw is a value whose meaning depends on its declared type.
type raw struct {
	field
	slot slot
}

// take stores f if it is one of the value fields, which begin at number first.
func (v *raw) take(f field, first protowire.Number, last slot) {
	if f.number >= first && f.number-first < protowire.Number(last) {
		*v = raw{f, slot(f.number-first) + intSlot}
	}
}

// parseScalar returns the value of a property or of a data set cell.
func parseScalar(data []byte, first protowire.Number) (v raw) {
	for r := (reader{rest: data}); r.next(); {
		v.take(r.field, first, stringSlot)
	}
	return v
}

// envelope is a payload whose metrics are not parsed yet.
type envelope struct {
	data      []byte
	timestamp uint64
	seq       uint8
	hasSeq    bool
}

// InflatedBytesMax limits a compressed payload after decompression. A birth with 50,000 metrics is smaller.
// Limit: Size of a compressed Sparkplug B payload after decompression.
const InflatedBytesMax = 8 << 20

var errInvalid = errors.New("invalid Sparkplug B payload: it is truncated or is not Protobuf")

// parseEnvelope also unwraps the compressed payloads of Eclipse Tahu and Ignition.
func parseEnvelope(data []byte) (envelope, error) {
	e, compressed, err := scanEnvelope(data)
	if err != nil || compressed == nil {
		return e, err
	}
	if data, err = inflate(compressed); err != nil {
		return e, fmt.Errorf("decompress Sparkplug B payload: %w", err)
	}
	e, _, err = scanEnvelope(data)
	return e, err
}

func scanEnvelope(data []byte) (e envelope, compressed []byte, err error) {
	var uuid, body []byte
	r := reader{rest: data}
	for r.next() {
		switch r.number {
		case payloadTimestamp:
			e.timestamp = r.bits
		case payloadSeq:
			e.seq, e.hasSeq = uint8(r.bits), true
		case payloadUUID:
			uuid = r.bytes
		case payloadBody:
			body = r.bytes
		}
	}
	if r.invalid {
		return e, nil, errInvalid
	}
	if e.data = data; string(uuid) == "SPBV1.0_COMPRESSED" {
		compressed = body
	}
	return e, compressed, nil
}

func inflate(compressed []byte) (data []byte, err error) {
	var r io.Reader
	if bytes.HasPrefix(compressed, []byte{0x1f, 0x8b}) {
		r, err = gzip.NewReader(bytes.NewReader(compressed))
	} else {
		r, err = zlib.NewReader(bytes.NewReader(compressed))
	}
	if err != nil {
		return nil, err
	}
	if data, err = io.ReadAll(io.LimitReader(r, InflatedBytesMax+1)); len(data) > InflatedBytesMax {
		return nil, fmt.Errorf("the decompressed payload is larger than %d bytes", InflatedBytesMax)
	}
	return data, err
}

// RebirthRequest returns the NCMD payload that asks an edge node to publish its births again.
func RebirthRequest(now time.Time) []byte {
	d := definition{Name: "Node Control/Rebirth", Type: typeBoolean}
	return d.appendMetric(commandStart(now), raw{field{bits: 1}, booleanSlot}, now)
}

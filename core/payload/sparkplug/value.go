package sparkplug

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/core/payload"
)

// ElementsMax limits the values of an array, and those of a data set without a time column. Each is a measure of its
// own, so a longer waveform would use up the device's payload.MeasuresMax.
const ElementsMax = 1000

// dataType is the DataType enumeration of sparkplug_b.proto.
type dataType uint32

const (
	typeInt8          dataType = 1
	typeInt64         dataType = 4
	typeUInt8         dataType = 5
	typeUInt64        dataType = 8
	typeFloat         dataType = 9
	typeDouble        dataType = 10
	typeBoolean       dataType = 11
	typeString        dataType = 12
	typeDateTime      dataType = 13
	typeText          dataType = 14
	typeUUID          dataType = 15
	typeTemplate      dataType = 19
	typeInt8Array     dataType = 22
	typeBooleanArray  dataType = 32
	typeStringArray   dataType = 33
	typeDateTimeArray dataType = 34
)

var typeNames = []string{
	"Unknown", "Int8", "Int16", "Int32", "Int64", "UInt8", "UInt16", "UInt32", "UInt64", "Float", "Double", "Boolean",
	"String", "DateTime", "Text", "UUID", "DataSet", "Bytes", "File", "Template", "PropertySet", "PropertySetList",
	"Int8Array", "Int16Array", "Int32Array", "Int64Array", "UInt8Array", "UInt16Array", "UInt32Array", "UInt64Array",
	"FloatArray", "DoubleArray", "BooleanArray", "StringArray", "DateTimeArray",
}

func (t dataType) String() string {
	if t > typeDateTimeArray {
		t = 0
	}
	return typeNames[t]
}

func (t dataType) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

func (t *dataType) UnmarshalText(name []byte) error {
	*t = dataType(max(slices.Index(typeNames, string(name)), 0))
	return nil
}

// size returns the bytes of a number of this type.
func (t dataType) size() int {
	switch {
	case t >= typeInt8 && t <= typeUInt64:
		return 1 << ((t - typeInt8) % 4)
	case t == typeFloat:
		return 4
	}
	return 8
}

var errNoType = errors.New("the metric has an integer value but no data type, and no birth message declares one")

// scalar interprets a value. Only integers depend on the declared type.
func (v raw) scalar(t dataType) (payload.Value, error) {
	switch v.slot {
	case floatSlot:
		return payload.Float32(math.Float32frombits(uint32(v.bits))), nil
	case doubleSlot:
		return payload.Float(math.Float64frombits(v.bits)), nil
	case booleanSlot:
		return payload.Bool(v.bits != 0), nil
	case stringSlot:
		return payload.String(string(v.bytes)), nil
	}
	// Encoders differ in how far they extend the sign, so only the bits of the declared width are valid.
	unused := 64 - 8*t.size()
	if v.slot == intSlot {
		unused = max(unused, 32)
	}
	switch {
	case t >= typeInt8 && t <= typeInt64:
		return payload.Int(int64(v.bits<<unused) >> unused), nil
	case t >= typeUInt8 && t <= typeUInt64:
		return payload.Uint(v.bits << unused >> unused), nil
	case t == typeBoolean:
		return payload.Bool(v.bits != 0), nil
	case t == typeDateTime:
		return payload.String(time.UnixMilli(int64(v.bits)).UTC().Format(time.RFC3339Nano)), nil
	case t == 0:
		return payload.Value{}, errNoType
	}
	return payload.Value{}, fmt.Errorf("the metric has an integer value, but its data type is %v", t)
}

var (
	errElements  = fmt.Errorf("more than %d elements", ElementsMax)
	errArraySize = errors.New("the array is truncated")
)

// unpack returns the elements of an array and their type.
func unpack(data []byte, t dataType) (elements []raw, _ dataType, err error) {
	element, s := t-typeInt8Array+typeInt8, longSlot
	switch {
	case t < typeInt8Array || t > typeDateTimeArray:
		return nil, 0, fmt.Errorf("binary values of type %v are not supported", t)
	case t == typeBooleanArray:
		elements, err = unpackBooleans(data)
		return elements, element, err
	case t == typeStringArray:
		elements, err = unpackStrings(data)
		return elements, element, err
	case element == typeFloat:
		s = floatSlot
	case element == typeDouble:
		s = doubleSlot
	}
	size := element.size()
	if len(data)%size != 0 {
		return nil, 0, errArraySize
	}
	if len(data)/size > ElementsMax {
		return nil, 0, errElements
	}
	for chunk := range slices.Chunk(data, size) {
		var word [8]byte
		copy(word[:], chunk)
		elements = append(elements, raw{field{bits: binary.LittleEndian.Uint64(word[:])}, s})
	}
	return elements, element, nil
}

// unpackBooleans reads a 32-bit count followed by bits, the most significant first.
func unpackBooleans(data []byte) (elements []raw, _ error) {
	if len(data) < 4 {
		return nil, errArraySize
	}
	count, bits := binary.LittleEndian.Uint32(data), data[4:]
	if count > ElementsMax {
		return nil, errElements
	}
	if int(count) > 8*len(bits) {
		return nil, errArraySize
	}
	for i := range count {
		elements = append(elements, raw{field{bits: uint64(bits[i/8] >> (7 - i%8) & 1)}, booleanSlot})
	}
	return elements, nil
}

// unpackStrings reads strings that each end with NUL.
func unpackStrings(data []byte) (elements []raw, _ error) {
	for len(data) > 0 {
		if len(elements) == ElementsMax {
			return nil, errElements
		}
		var text []byte
		text, data, _ = bytes.Cut(data, []byte{0})
		elements = append(elements, raw{field{bytes: text}, stringSlot})
	}
	return elements, nil
}

package serde

import (
	"encoding/binary"
	"fmt"
	"strconv"
)

// The headers in which clients can put the schema's id, instead of before the key or value.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of a frame says which kind of id follows.
const (
	magicNumber = 0
	magicGUID   = 1
)

// ID identifies a registered schema by its number or, if that is 0, by its GUID.
type ID struct {
	Number int32
	GUID   [16]byte
}

// String returns the number, or the GUID in the form of a UUID.
func (id ID) String() string {
	if id.Number != 0 {
		return strconv.Itoa(int(id.Number))
	}
	g := id.GUID
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// Frame returns encoded data with a schema's id before it.
func Frame(id int32, encoded []byte) []byte {
	framed := append(make([]byte, 0, 5+len(encoded)), magicNumber)
	return append(binary.BigEndian.AppendUint32(framed, uint32(id)), encoded...)
}

// Unframe splits a key or value into its schema's id and the bytes for Schema.Decode. The header is the value of
// KeyHeader or ValueHeader, or nil. A GUID is recognised only there, because too much other data begins with a 1.
func Unframe(header, data []byte) (id ID, rest []byte, ok bool) {
	switch {
	case data == nil:
		return ID{}, nil, false
	case len(header) == 0:
		return cutNumber(data)
	case header[0] == magicGUID && len(header) > len(id.GUID):
		rest, ok = header[1+copy(id.GUID[:], header[1:]):], true
	default:
		id, rest, ok = cutNumber(header)
	}
	if len(rest) == 0 {
		return id, data, ok
	}
	// The indexes of a Protobuf message follow the id, also in a header.
	return id, append(rest[:len(rest):len(rest)], data...), ok
}

func cutNumber(data []byte) (id ID, rest []byte, ok bool) {
	if len(data) < 5 || data[0] != magicNumber {
		return ID{}, nil, false
	}
	if number := int32(binary.BigEndian.Uint32(data[1:])); number > 0 {
		return ID{Number: number}, data[5:], true
	}
	return ID{}, nil, false
}

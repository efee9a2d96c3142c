package opcua

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/gopcua/opcua/ua"

	"sluice/core/payload"
)

// membersMax limits the series of one value.
// Limit: Members of an OPC UA structure, including those of its arrays and inner structures.
const membersMax = 2000

var errMismatch = errors.New("the structure does not match its definition")

// body is an encoded structure.
type body struct{ data []byte }

// Decode implements ua.BinaryDecoder.
func (b *body) Decode(data []byte) (int, error) {
	b.data = slices.Clone(data)
	return len(data), nil
}

// member is a value within a structure. Its path begins with a dot.
type member struct {
	path  string
	value any
}

// unpack replaces the body of each structure in a value by a []member, or by an error.
func (l *layouts) unpack(v *ua.DataValue) *ua.DataValue {
	if v.Value == nil {
		return v
	}
	objects, _ := v.Value.Value().([]*ua.ExtensionObject)
	if object, ok := v.Value.Value().(*ua.ExtensionObject); ok {
		objects = append(objects, object)
	}
	budget := membersMax
	for _, object := range objects {
		b, ok := object.Value.(*body)
		if !ok || l.byEncoding[object.TypeID.NodeID.String()] == nil {
			continue
		}
		u := unpacker{data: append([]byte{0}, b.data...), budget: budget}
		err := u.value(l.byEncoding[object.TypeID.NodeID.String()], "", 0)
		if err == nil && len(u.data) > 1 {
			err = errMismatch
		}
		object.Value, budget = u.members, u.budget
		if err != nil {
			object.Value = err
		}
	}
	return v
}

// unpacker decodes one structure.
type unpacker struct {
	data    []byte // a spare byte, and what is left
	members []member
	budget  int // of values, including structures, which may be empty
}

func (u *unpacker) value(l *layout, path string, depth int) error {
	u.budget--
	switch {
	case l.err != nil:
		return l.err
	case u.budget < 0 || depth > nestingMax:
		return fmt.Errorf("the structure has more than %d members or %d levels", membersMax, nestingMax)
	case l.builtIn != ua.TypeIDNull:
		return u.builtIn(l.builtIn, path)
	}
	var present uint32 // a bit for each optional field, or the number of a union's field
	if l.kind != ua.StructureTypeStructure {
		var err error
		if present, err = u.number(); err != nil {
			return err
		}
	}
	for i, f := range l.fields {
		absent := l.kind == ua.StructureTypeUnion && present != uint32(i+1)
		if l.kind == ua.StructureTypeStructureWithOptionalFields && f.optional {
			absent, present = present&1 == 0, present>>1
		}
		if absent {
			continue
		}
		if err := u.field(f, path+"."+payload.CleanText(f.name), depth+1); err != nil {
			return err
		}
	}
	return nil
}

func (u *unpacker) field(f field, path string, depth int) error {
	if !f.array {
		return u.value(f.layout, path, depth)
	}
	length, err := u.number()
	for i := 0; err == nil && i < int(int32(length)); i++ { // -1 is no array
		err = u.value(f.layout, path+"."+strconv.Itoa(i), depth)
	}
	return err
}

func (u *unpacker) number() (uint32, error) {
	if len(u.data) < 1+4 {
		return 0, errMismatch
	}
	n := binary.LittleEndian.Uint32(u.data[1:])
	u.data = u.data[4:]
	return n, nil
}

// builtIn lets the library decode a value as a variant, which is the number of its type followed by the value.
func (u *unpacker) builtIn(kind ua.TypeID, path string) error {
	start := 0
	if kind == ua.TypeIDVariant {
		start = 1
	}
	u.data[0] = byte(kind)
	var v ua.Variant
	n, err := v.Decode(u.data[start:])
	if err != nil {
		return errMismatch
	}
	u.data, u.members = u.data[start+n-1:], append(u.members, member{path, v.Value()})
	return nil
}

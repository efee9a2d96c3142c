package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice/core/serde"
)

var errMalformed = errors.New("the data is truncated or is not Protobuf")

func (s *schema) Decode(data []byte) (serde.Value, error) { return s.DecodeAs(serde.Plain, data) }

// DecodeAs reads the wire format itself, because the library's dynamic messages have no limit on memory.
func (s *schema) DecodeAs(form serde.Form, data []byte) (serde.Value, error) {
	m, data, err := s.selectMessage(data)
	if err != nil {
		return serde.Value{}, err
	}
	d := decoder{serde.NewBudget(len(data)), s, form}
	v, err := d.message(m, data, 0)
	if err != nil {
		return serde.Value{}, err
	}
	return serde.Value{Type: s.typeOf(m, form), Data: v}, nil
}

// selectMessage reads the indexes that lead to the message's type: their number, and then each. None means [0].
func (s *schema) selectMessage(data []byte) (m message, rest []byte, err error) {
	next := func() int64 {
		v, size := binary.Varint(data)
		if size <= 0 {
			return -1
		}
		data = data[size:]
		return v
	}
	count, messages := next(), s.file.Messages()
	for i := int64(0); i < max(count, 1); i++ {
		index := min(count, 0)
		if count > 0 {
			index = next()
		}
		if index < 0 || index >= int64(messages.Len()) {
			return nil, nil, errors.New("the record's message indexes match no message type of the schema")
		}
		m = messages.Get(int(index))
		messages = m.Messages()
	}
	return m, data, nil
}

type decoder struct {
	budget serde.Budget
	schema *schema
	form   serde.Form
}

// encoded is a singular message field until all its occurrences, which are merged, have been read.
type encoded []byte

func (d *decoder) message(m message, data []byte, depth int) (any, error) {
	fields := m.Fields()
	if depth > serde.DepthMax {
		return nil, serde.ErrTooDeep
	}
	if err := d.budget.Spend(1+fields.Len(), 0); err != nil {
		return nil, err
	}
	out, chosen := make(serde.Object, fields.Len()), make([]int, m.Oneofs().Len())
	for len(data) > 0 {
		number, wire, size := protowire.ConsumeField(data)
		if size < 0 {
			return nil, errMalformed
		}
		_, _, tagSize := protowire.ConsumeTag(data)
		raw, f := data[tagSize:size], fields.ByNumber(number)
		if data = data[size:]; f == nil {
			continue // an extension, or a field of a later version that the producer passed on
		}
		if oneof := f.ContainingOneof(); oneof != nil {
			if previous := chosen[oneof.Index()] - 1; previous >= 0 && previous != f.Index() {
				out[previous].Value = nil
			}
			chosen[oneof.Index()] = f.Index() + 1
		}
		if err := d.add(f, &out[f.Index()].Value, wire, raw, depth); err != nil {
			return nil, serde.InField(string(f.Name()), err)
		}
	}
	for i := range out {
		f := fields.Get(i)
		v, err := d.finish(f, out[i].Value, depth)
		if err != nil {
			return nil, serde.InField(string(f.Name()), err)
		}
		out[i] = serde.Member{Name: string(f.Name()), Value: v}
	}
	return simplify(m, out)
}

// nested reads the value of a message field.
func (d *decoder) nested(f field, data []byte, depth int) (any, error) {
	v, err := d.message(f.Message(), data, depth+1)
	if err != nil {
		return nil, err
	}
	return d.schema.declared(f).Decode(v, d.form, &d.budget)
}

func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

// add reads one occurrence of a field into its slot.
func (d *decoder) add(f field, slot *any, wire protowire.Type, raw []byte, depth int) (err error) {
	want, repeated := wireType(f.Kind()), f.Cardinality() == protoreflect.Repeated
	packed := repeated && wire == protowire.BytesType && want != wire && want != protowire.StartGroupType
	switch {
	case wire != want && !packed:
		return fmt.Errorf("the field's wire type does not match its declared type %s", typeOf(f))
	case wire == protowire.BytesType:
		raw, _ = protowire.ConsumeBytes(raw)
	case wire == protowire.StartGroupType:
		raw, _ = protowire.ConsumeGroup(f.Number(), raw)
	}
	if !repeated && f.Message() == nil {
		*slot, _, err = d.scalar(f, raw)
		return err
	}
	if !repeated {
		if before, ok := (*slot).(encoded); ok {
			*slot = append(before, raw...)
			return d.budget.Spend(0, len(raw))
		}
		*slot = encoded(slices.Clip(raw))
		return nil
	}
	list, _ := (*slot).([]any)
	for more := !packed || len(raw) > 0; more && err == nil; more = packed && len(raw) > 0 {
		var v any
		if f.Message() != nil {
			v, err = d.nested(f, raw, depth)
		} else {
			v, raw, err = d.scalar(f, raw)
		}
		list = append(list, v)
	}
	*slot = list
	return err
}

// finish returns the value of a field after all its occurrences.
func (d *decoder) finish(f field, v any, depth int) (any, error) {
	if err := d.budget.Spend(0, len(f.Name())); err != nil {
		return nil, err
	}
	list, _ := v.([]any)
	switch raw, isMessage := v.(encoded); {
	case isMessage:
		return d.nested(f, raw, depth)
	case f.IsMap():
		return entriesOf(list), nil
	case f.IsList() && list == nil:
		return []any{}, nil
	case v != nil || f.Message() != nil || inOneof(f):
		return v, nil
	case f.HasPresence() && !f.HasDefault() && !f.ContainingMessage().IsMapEntry():
		return nil, nil
	}
	switch x := f.Default().Interface().(type) {
	case protoreflect.EnumNumber:
		return d.symbol(f, x)
	case uint32:
		return int64(x), nil
	case string:
		return strings.ToValidUTF8(x, "\uFFFD"), d.budget.Spend(0, len(x))
	case []byte:
		return x, d.budget.Spend(0, len(x))
	default:
		return x, nil
	}
}

func entriesOf(list []any) serde.Object {
	entries, positions := serde.Object{}, map[string]int{}
	for _, element := range list {
		entry := element.(serde.Object)
		key := fmt.Sprint(entry[0].Value)
		if i, repeated := positions[key]; repeated {
			entries[i].Value = entry[1].Value
		} else {
			positions[key], entries = len(entries), append(entries, serde.Member{Name: key, Value: entry[1].Value})
		}
	}
	return entries
}

func (d *decoder) symbol(f field, number protoreflect.EnumNumber) (any, error) {
	if v := f.Enum().Values().ByNumber(number); v != nil {
		return string(v.Name()), d.budget.Spend(0, len(v.Name()))
	}
	return strconv.Itoa(int(number)), nil
}

// scalar reads a value from the start of raw. A string or bytes value is all of raw.
func (d *decoder) scalar(f field, raw []byte) (v any, rest []byte, err error) {
	if err := d.budget.Spend(1, 0); err != nil {
		return nil, nil, err
	}
	var bits uint64
	var size int
	switch wireType(f.Kind()) {
	case protowire.BytesType:
		if f.Kind() == protoreflect.BytesKind {
			return slices.Clone(raw), nil, nil
		}
		return strings.ToValidUTF8(string(raw), "\uFFFD"), nil, nil
	case protowire.Fixed32Type:
		var short uint32
		short, size = protowire.ConsumeFixed32(raw)
		bits = uint64(short)
	case protowire.Fixed64Type:
		bits, size = protowire.ConsumeFixed64(raw)
	default:
		bits, size = protowire.ConsumeVarint(raw)
	}
	if size < 0 {
		return nil, nil, errMalformed
	}
	if f.Kind() == protoreflect.EnumKind {
		v, err = d.symbol(f, protoreflect.EnumNumber(bits))
		return v, raw[size:], err
	}
	return numberOf(f.Kind(), bits), raw[size:], nil
}

func numberOf(kind protoreflect.Kind, bits uint64) any {
	switch kind {
	case protoreflect.BoolKind:
		return bits != 0
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return int32(bits)
	case protoreflect.Sint32Kind:
		return int32(protowire.DecodeZigZag(bits & math.MaxUint32))
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(bits)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return int64(uint32(bits))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return bits
	case protoreflect.FloatKind:
		return math.Float32frombits(uint32(bits))
	case protoreflect.DoubleKind:
		return math.Float64frombits(bits)
	}
	return int64(bits)
}

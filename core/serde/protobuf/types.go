package protobuf

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice/core/serde"
)

type typeKey struct {
	message message
	plain   bool
}

func (s *schema) typeOf(m message, form serde.Form) *serde.Type {
	key := typeKey{m, form == serde.Plain}
	t, ok := s.types.Load(key)
	if !ok {
		d := describer{open: map[message]bool{}, schema: s, plain: key.plain}
		t, _ = s.types.LoadOrStore(key, d.message(m))
	}
	return t.(*serde.Type)
}

type describer struct {
	open  map[message]bool // the messages that contain the current one
	nodes int

	schema *schema
	plain  bool
}

func (d *describer) message(m message) *serde.Type {
	switch wellKnown(m) {
	case "Timestamp":
		return &serde.Type{Kind: serde.Timestamp}
	case "Duration", "FieldMask":
		return &serde.Type{Kind: serde.String}
	case "Struct", "Value", "ListValue":
		return &serde.Type{}
	case "wrapper":
		return d.single(m.Fields().Get(0))
	}
	// A repeated field has two nodes.
	if d.open[m] || d.nodes+2*m.Fields().Len() >= serde.TypeNodesMax {
		return &serde.Type{}
	}
	d.open[m], d.nodes = true, d.nodes+2*m.Fields().Len()
	defer delete(d.open, m)
	t := &serde.Type{Kind: serde.Record}
	for i := range m.Fields().Len() {
		t.Fields = append(t.Fields, serde.Field{Name: string(m.Fields().Get(i).Name()), Type: d.field(m.Fields().Get(i))})
		if !d.plain {
			t.Name, t.Fields[i].Number = string(m.FullName()), int32(m.Fields().Get(i).Number())
		}
	}
	return t
}

func (d *describer) field(f field) *serde.Type {
	switch {
	case f.IsMap():
		return &serde.Type{Kind: serde.Map, Elem: d.single(f.MapValue())}
	case f.IsList():
		return &serde.Type{Kind: serde.List, Elem: d.single(f)}
	}
	return d.single(f)
}

func (d *describer) single(f field) *serde.Type {
	if f.Message() != nil {
		if declared := d.schema.declared(f); declared != nil && !d.plain {
			return declared.Describe()
		}
		return d.message(f.Message())
	}
	if f.Enum() != nil && !d.plain {
		return &serde.Type{Kind: serde.Enum}
	}
	kind := serde.Int64
	switch f.Kind() {
	case protoreflect.BoolKind:
		kind = serde.Bool
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		kind = serde.Int32
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		kind = serde.Uint64
	case protoreflect.FloatKind:
		kind = serde.Float32
	case protoreflect.DoubleKind:
		kind = serde.Float64
	case protoreflect.StringKind, protoreflect.EnumKind:
		kind = serde.String
	case protoreflect.BytesKind:
		kind = serde.Bytes
	}
	return &serde.Type{Kind: kind}
}

// wellKnown returns the name of a message that has a JSON form of its own, "wrapper" for Int32Value etc., or "".
func wellKnown(m message) string {
	switch m.ParentFile().Path() {
	case "google/protobuf/wrappers.proto":
		return "wrapper"
	case "google/protobuf/timestamp.proto", "google/protobuf/duration.proto", "google/protobuf/field_mask.proto",
		"google/protobuf/struct.proto":
		if !m.IsMapEntry() {
			return string(m.Name())
		}
	}
	return ""
}

// simplify returns a decoded message in the form that Protobuf's JSON mapping gives it.
func simplify(m message, fields serde.Object) (any, error) {
	switch name := wellKnown(m); name {
	case "wrapper", "Struct", "ListValue":
		return fields[0].Value, nil
	case "Value":
		for _, f := range fields[1:] { // the first is null
			if f.Value != nil {
				return f.Value, nil
			}
		}
		return nil, nil
	case "FieldMask":
		var paths []string
		for _, path := range fields[0].Value.([]any) {
			paths = append(paths, defaultJSONName(path.(string)))
		}
		return strings.Join(paths, ","), nil
	case "Timestamp", "Duration":
		return timeOf(name, fields[0].Value.(int64), int64(fields[1].Value.(int32)))
	}
	return fields, nil
}

func timeOf(name string, seconds, nanos int64) (any, error) {
	const secondsMax = 10_000 * 366 * 24 * 60 * 60
	if seconds < -secondsMax || seconds > secondsMax || nanos <= -1e9 || nanos >= 1e9 {
		return nil, errors.New("the " + name + " is out of range")
	}
	if name == "Timestamp" {
		return time.Unix(seconds, nanos).UTC(), nil
	}
	sign := ""
	if seconds < 0 || nanos < 0 {
		sign = "-"
	}
	text := fmt.Sprintf("%s%d.%09d", sign, max(seconds, -seconds), max(nanos, -nanos))
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".") + "s", nil
}

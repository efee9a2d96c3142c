package protobuf

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"sluice/core/serde"
)

// Encode reads Protobuf's JSON mapping.
func (s *schema) Encode(name string, text []byte) (_ []byte, err error) {
	defer recoverTo(&err)
	m, err := s.messageNamed(name)
	if err != nil {
		return nil, err
	}
	document, err := serde.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	if standardize(m, document) {
		text = serde.AppendJSON(nil, document)
	}
	value := dynamicpb.NewMessage(m)
	if err := (protojson.UnmarshalOptions{Resolver: dynamicpb.NewTypes(s.files)}).Unmarshal(text, value); err != nil {
		return nil, fmt.Errorf("message %s: %w", m.FullName(), plain(err))
	}
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(indexesOf(m), value)
	if err != nil {
		return nil, plain(err)
	}
	return out, nil
}

// standardize replaces what DecodeAs shows differently from Protobuf's JSON mapping, and reports whether there was any:
// logical types, and strings such as "7" for an enum's number without a symbol.
func standardize(m message, document any) (found bool) {
	visit := func(f field, v *any) {
		if text, _ := (*v).(string); f.Enum() != nil {
			if number, err := strconv.ParseInt(text, 10, 32); err == nil {
				*v, found = number, true
			}
		} else if f.Message() != nil && wellKnown(f.Message()) == "" {
			var changed bool
			*v, changed = declaredType(f).Underlying(*v)
			found = standardize(f.Message(), *v) || changed || found
		}
	}
	object, _ := document.(serde.Object)
	for i, member := range object {
		f := cmp.Or(m.Fields().ByJSONName(member.Name), m.Fields().ByName(protoreflect.Name(member.Name)))
		list, _ := member.Value.([]any)
		entries, _ := member.Value.(serde.Object)
		switch {
		case f == nil:
		case f.IsMap():
			for j := range entries {
				visit(f.MapValue(), &entries[j].Value)
			}
		case f.IsList():
			for j := range list {
				visit(f, &list[j])
			}
		default:
			visit(f, &object[i].Value)
		}
	}
	return found
}

// messageNamed returns a message of the file by its name, with or without the package.
func (s *schema) messageNamed(name string) (message, error) {
	if s.file.Messages().Len() == 0 {
		return nil, errors.New("the schema defines no message type")
	}
	if name == "" {
		return s.file.Messages().Get(0), nil
	}
	for _, full := range []string{strings.TrimPrefix(name, "."), string(s.file.Package()) + "." + name} {
		d, _ := s.files.FindDescriptorByName(protoreflect.FullName(full))
		if m, ok := d.(message); ok && m.ParentFile() == s.file {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the schema has no message type %q; it defines %s", name,
		serde.Abbreviate(strings.Join(s.Names(), ", ")))
}

func indexesOf(m message) []byte {
	var path []int
	for ok := true; ok; m, ok = m.Parent().(message) {
		path = append(path, m.Index())
	}
	if len(path) == 1 && path[0] == 0 {
		return []byte{0}
	}
	out := binary.AppendVarint(nil, int64(len(path)))
	for _, index := range slices.Backward(path) {
		out = binary.AppendVarint(out, int64(index))
	}
	return out
}

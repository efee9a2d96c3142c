package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"sluice/core/serde"
)

type (
	message = protoreflect.MessageDescriptor
	field   = protoreflect.FieldDescriptor
)

// Check applies the rules of Confluent's registry. Fields are matched by number, and messages by name.
func (s *schema) Check(writer serde.Schema, d serde.Direction) []serde.Problem {
	w, ok := writer.(*schema)
	if !ok {
		return serde.OtherType(s, writer, d)
	}
	c := checker{serde.NewComparison(d, ".")}
	if s.file.Package() != w.file.Package() {
		c.Report("PACKAGE_CHANGED", "the package is %q in {reader} and %q in {writer}; keep the package",
			s.file.Package(), w.file.Package())
	}
	c.messages(s.file.Messages(), w.file.Messages())
	return c.Problems()
}

type checker struct{ *serde.Comparison }

func (c checker) messages(readers, writers protoreflect.MessageDescriptors) {
	for i := 0; i < writers.Len() && c.Spend(1); i++ {
		w := writers.Get(i)
		c.At(string(w.Name()), func() {
			switch r := readers.ByName(w.Name()); {
			case w.IsMapEntry():
			case r == nil:
				c.Report("MESSAGE_REMOVED", "message %s of {writer} is missing from {reader}; "+
					c.Choose("keep the message", "define it in another file, and import that"), w.FullName())
			default:
				c.message(r, w)
			}
		})
	}
}

func (c checker) message(r, w message) {
	c.Visit(r, w, func() {
		if !c.Spend(r.Fields().Len() + w.Fields().Len()) {
			return
		}
		for i := range w.Fields().Len() {
			wf := w.Fields().Get(i)
			if rf := r.Fields().ByNumber(wf.Number()); rf != nil {
				c.At(string(rf.Name()), func() { c.field(rf, wf) })
			} else if wf.Cardinality() == protoreflect.Required {
				c.required("REQUIRED_FIELD_REMOVED", wf, "{writer} and missing from {reader}")
			}
		}
		for i := range r.Fields().Len() {
			if rf := r.Fields().Get(i); rf.Cardinality() == protoreflect.Required && w.Fields().ByNumber(rf.Number()) == nil {
				c.required("REQUIRED_FIELD_ADDED", rf, "{reader} and missing from {writer}")
			}
		}
		for i := range w.Oneofs().Len() {
			c.removedFromOneof(r, w.Oneofs().Get(i))
		}
		for i := range r.Oneofs().Len() {
			c.movedToOneof(r.Oneofs().Get(i), w)
		}
		c.messages(r.Messages(), w.Messages())
	})
}

func (c checker) required(code string, f field, where string) {
	c.At(string(f.Name()), func() {
		c.Report(code, "field %s (%d) is required in "+where+"; keep required fields, and add only optional ones",
			f.Name(), f.Number())
	})
}

// removedFromOneof reports members of a oneof that the reader lacks, unless it lacks the whole oneof.
func (c checker) removedFromOneof(r message, oneof protoreflect.OneofDescriptor) {
	var missing []field
	for i := range oneof.Fields().Len() {
		if f := oneof.Fields().Get(i); r.Fields().ByNumber(f.Number()) == nil {
			missing = append(missing, f)
		}
	}
	if oneof.IsSynthetic() || len(missing) == oneof.Fields().Len() && r.Oneofs().ByName(oneof.Name()) == nil {
		return
	}
	for _, f := range missing {
		c.At(string(f.Name()), func() {
			c.Report("ONEOF_FIELD_REMOVED", "field %s (%d) of oneof %s in {writer} is missing from {reader}; "+
				c.Choose("keep the field", "add the field outside the oneof"), f.Name(), f.Number(), oneof.Name())
		})
	}
}

// movedToOneof reports a oneof with members that the writer can set together.
func (c checker) movedToOneof(oneof protoreflect.OneofDescriptor, w message) {
	origins, plain := map[protoreflect.Descriptor]bool{}, 0
	var names []string
	for i := range oneof.Fields().Len() {
		f := w.Fields().ByNumber(oneof.Fields().Get(i).Number())
		if f == nil {
			continue
		}
		if names = append(names, string(f.Name())); inOneof(f) {
			origins[f.ContainingOneof()] = true
		} else {
			origins[f], plain = true, plain+1
		}
	}
	if len(origins) < 2 {
		return
	}
	code := "FIELD_MOVED_TO_EXISTING_ONEOF"
	if plain > 1 {
		code = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
	}
	c.At(string(oneof.Name()), func() {
		c.Report(code, "the fields %s are in one oneof in {reader}, but {writer} can set several of them; "+
			c.Choose("put only new fields into the oneof", "keep them in the oneof"), strings.Join(names, ", "))
	})
}

func inOneof(f field) bool { return f.ContainingOneof() != nil && !f.ContainingOneof().IsSynthetic() }

func (c checker) field(r, w field) {
	changed := func(code string, describe func(field) string) {
		c.Report(code, "field %d is %s in {reader} and %s in {writer}; keep it as it was, or add a field with a new "+
			"number", r.Number(), describe(r), describe(w))
	}
	switch {
	case r.IsMap() != w.IsMap() || (r.Message() == nil) != (w.Message() == nil):
		changed("FIELD_KIND_CHANGED", typeOf)
	case r.IsMap() && (family(r.MapKey()) != family(w.MapKey()) || family(r.MapValue()) != family(w.MapValue())):
		changed("FIELD_SCALAR_KIND_CHANGED", typeOf)
	case r.IsMap():
		if rm, wm := r.MapValue().Message(), w.MapValue().Message(); rm != nil {
			c.named(rm, wm, func() { changed("FIELD_NAMED_TYPE_CHANGED", typeOf) })
		}
	case family(r) != family(w):
		changed("FIELD_SCALAR_KIND_CHANGED", typeOf)
	case r.Message() != nil:
		c.named(r.Message(), w.Message(), func() { changed("FIELD_NAMED_TYPE_CHANGED", typeOf) })
	case family(r) != protoreflect.StringKind && labelOf(r) != "" && labelOf(w) != "" && labelOf(r) != labelOf(w):
		changed("FIELD_NUMERIC_LABEL_CHANGED", labelOf)
	}
}

// named compares the message types of a field, whose packages may differ.
func (c checker) named(r, w message, renamed func()) {
	local := func(m message) string {
		return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
	}
	if local(r) == local(w) {
		c.message(r, w)
	} else {
		renamed()
	}
}

// family returns the same kind for all types that have the same encoding.
func family(f field) protoreflect.Kind {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind,
		protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.BytesKind:
		return protoreflect.StringKind
	}
	return f.Kind()
}

func typeOf(f field) string {
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", typeOf(f.MapKey()), typeOf(f.MapValue()))
	case f.Message() != nil:
		return f.Kind().String() + " " + string(f.Message().FullName())
	case f.Enum() != nil:
		return "enum " + string(f.Enum().FullName())
	}
	return f.Kind().String()
}

// labelOf returns the label that a field has in the text, or "".
func labelOf(f field) string {
	if f.Cardinality() == protoreflect.Optional && !f.HasOptionalKeyword() {
		return ""
	}
	return f.Cardinality().String()
}

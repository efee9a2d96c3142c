package protobuf

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"sluice/core/serde"
)

type declarations interface {
	Messages() protoreflect.MessageDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// extensionTypes returns the custom options that a file can use.
func (c *compiler) extensionTypes(f *file) *protoregistry.Types {
	types := new(protoregistry.Types)
	var add func(d declarations)
	add = func(d declarations) {
		for i := range d.Extensions().Len() {
			_ = types.RegisterExtension(dynamicpb.NewExtensionType(d.Extensions().Get(i))) // the linker reports conflicts
		}
		for i := range d.Messages().Len() {
			add(d.Messages().Get(i))
		}
	}
	add(f.descriptor)
	for _, imported := range c.files {
		if imported != nil && imported != f {
			add(imported.descriptor)
		}
	}
	return types
}

func (p *printer) optionLines(options proto.Message, separate bool) {
	list := p.options(options)
	p.section(separate && len(list) > 0)
	for _, option := range list {
		p.line("option %s;", option)
	}
}

// options returns each option as "name = value". A descriptor's custom options that no import defines are left out.
func (p *printer) options(options proto.Message) (list []string) {
	if !options.ProtoReflect().IsValid() {
		return nil
	}
	// A descriptor has its custom options as unknown fields, which only a second decoding resolves.
	resolved := options.ProtoReflect().New()
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(options)
	if err == nil {
		err = proto.UnmarshalOptions{Resolver: p.extensions, AllowPartial: true, RecursionLimit: serde.DepthMax / 4}.
			Unmarshal(data, resolved.Interface())
	}
	if err != nil {
		p.err = fmt.Errorf("invalid option: %w", plain(err))
		return nil
	}
	for _, f := range p.setFields(resolved) {
		name := string(f.Name())
		if f.IsExtension() {
			name = "(" + p.optionName(f) + ")"
		}
		for _, value := range p.values(f, resolved.Get(f)) {
			list = append(list, name+" = "+value)
		}
	}
	list = append(list, p.undefined[options]...)
	if p.normalize { // by name, as in Confluent's registry; the values of a repeated option keep their order
		name := func(option string) string {
			name, _, _ := strings.Cut(option, " = ")
			return strings.Trim(name, "(.)")
		}
		slices.SortStableFunc(list, func(a, b string) int { return strings.Compare(name(a), name(b)) })
	}
	return list
}

// optionName returns the full name of a custom option, with a leading dot if the file could hide it.
func (p *printer) optionName(f protoreflect.FieldDescriptor) string {
	first, _, _ := strings.Cut(string(f.FullName()), ".")
	if p.inner == nil {
		p.inner = map[string]bool{}
		for _, part := range strings.Split(p.proto.GetPackage(), ".")[1:] {
			p.inner[part] = true
		}
		each(p.proto, func(element proto.Message) {
			if named, ok := element.(interface{ GetName() string }); ok {
				p.inner[named.GetName()] = true
			}
		})
	}
	if p.inner[first] {
		return "." + string(f.FullName())
	}
	return string(f.FullName())
}

func (p *printer) setFields(m protoreflect.Message) (fields []protoreflect.FieldDescriptor) {
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		fields = append(fields, f)
		return true
	})
	slices.SortFunc(fields, func(a, b field) int { return cmp.Compare(a.Number(), b.Number()) })
	return fields
}

// values returns the value of a field, or each value of a repeated field or map.
func (p *printer) values(f protoreflect.FieldDescriptor, v protoreflect.Value) (list []string) {
	switch {
	case f.IsMap():
		v.Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
			list = append(list, enclose("{", "}",
				[]string{"key: " + p.value(f.MapKey(), key.Value()), "value: " + p.value(f.MapValue(), value)}))
			return true
		})
		slices.Sort(list)
	case f.IsList():
		for i := range v.List().Len() {
			list = append(list, p.value(f, v.List().Get(i)))
		}
	default:
		list = append(list, p.value(f, v))
	}
	return list
}

func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) (text string) {
	if p.err != nil {
		return ""
	}
	switch x := v.Interface().(type) {
	case protoreflect.Message:
		var members []string
		for _, inner := range p.setFields(x) {
			values := p.values(inner, x.Get(inner))
			if len(values) != 1 {
				values = []string{enclose("[", "]", values)}
			}
			members = append(members, inner.TextName()+": "+values[0])
		}
		text = enclose("{", "}", members)
	case protoreflect.EnumNumber:
		if text = fmt.Sprint(x); f.Enum().Values().ByNumber(x) != nil {
			text = string(f.Enum().Values().ByNumber(x).Name())
		}
	case string:
		text = quote(x)
	case []byte:
		text = quote(string(x))
	case float32, float64:
		text = floatText(x)
	default:
		text = fmt.Sprint(x)
	}
	// Names and indentation can make the text of an option far longer than its encoding.
	if p.optionBytes += len(text) + len(f.FullName()); p.optionBytes > optionBytesMax {
		p.err = errTextTooLong
	}
	return text
}

func floatText(number any) string {
	if text := fmt.Sprint(number); text != "-0" {
		return strings.ToLower(strings.TrimPrefix(text, "+"))
	}
	return "-0.0"
}

func enclose(open, end string, members []string) string {
	if len(members) == 0 {
		return open + end
	}
	return open + "\n  " + strings.ReplaceAll(strings.Join(members, ",\n"), "\n", "\n  ") + "\n" + end
}

// brackets returns the options of a field or an enum's value.
func brackets(options []string) string {
	switch len(options) {
	case 0:
		return ""
	case 1:
		return " [" + options[0] + "]"
	}
	return " " + enclose("[", "]", options)
}

func (p *printer) fieldOptions(f *fieldProto) []string {
	list := p.options(f.Options)
	switch {
	case f.DefaultValue == nil:
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING:
		list = append(list, "default = "+quote(f.GetDefaultValue()))
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES: // already escaped
		list = append(list, `default = "`+f.GetDefaultValue()+`"`)
	default:
		list = append(list, "default = "+f.GetDefaultValue())
	}
	if f.JsonName != nil && f.Extendee == nil && f.GetJsonName() != defaultJSONName(f.GetName()) {
		list = append(list, "json_name = "+quote(f.GetJsonName()))
	}
	return list
}

func defaultJSONName(name string) string {
	words := strings.Split(name, "_")
	for i, word := range words {
		if i > 0 && word != "" {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return strings.Join(words, "")
}

func quote(s string) string {
	out := []byte{'"'}
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if i := strings.IndexRune("\"\\\n\r\t", r); i >= 0 {
			out = append(out, '\\', `"\nrt`[i])
		} else if r < ' ' || r == 0x7f || r == utf8.RuneError {
			out, size = fmt.Appendf(out, `\%03o`, s[0]), 1
		} else {
			out = append(out, s[:size]...)
		}
		s = s[size:]
	}
	return string(append(out, '"'))
}

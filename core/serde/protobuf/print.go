package protobuf

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"sluice/core/serde"
)

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
)

// optionBytesMax limits the text that is built for options, in which each level of nesting counts again.
const optionBytesMax = 16 * serde.TextBytesMax

var errTextTooLong = errors.New("the schema's .proto text exceeds 1 MiB; " +
	"split it into smaller schemas and use schema references")

// printer writes a file in the layout of Confluent's registry, without comments.
type printer struct {
	*file
	normalize  bool // use full type names, and sort what has no order
	extensions *protoregistry.Types

	out         bytes.Buffer
	indent      int
	inner       map[string]bool // the names that the file declares, once a custom option needs them
	optionBytes int
	err         error
}

func (c *compiler) print(f *file, normalize bool) (string, error) {
	p := &printer{file: f, normalize: normalize, extensions: c.extensionTypes(f)}
	p.header()
	fd := f.proto
	s := p.newScope("."+fd.GetPackage(), fd.MessageType, nil, fd.Extension)
	p.section(len(s.explicit)+len(fd.EnumType) > 0)
	// A top-level group takes a message index, so it must keep its place among the messages.
	if len(s.explicit) < len(s.nested) {
		p.extends(s, fd.Extension)
	}
	p.types(s, fd.EnumType)
	if len(s.explicit) == len(s.nested) {
		p.extends(s, fd.Extension)
	}
	p.section(len(fd.Service) > 0)
	for _, service := range fd.Service {
		p.service(service)
	}
	return cmp.Or(p.out.String(), "syntax = \"proto2\";\n"), p.err
}

func (p *printer) line(format string, args ...any) {
	if p.out.Len() > serde.TextBytesMax {
		p.err = errTextTooLong
		return
	}
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		p.out.WriteString(strings.Repeat("  ", p.indent) + line + "\n")
	}
}

// section separates a part of a file or block from the previous one.
func (p *printer) section(present bool) {
	b := p.out.Bytes()
	if present && len(b) > 0 && !bytes.HasSuffix(b, []byte("{\n")) && !bytes.HasSuffix(b, []byte("\n\n")) {
		p.out.WriteByte('\n')
	}
}

func (p *printer) block(head string, body func()) {
	p.line("%s {", head)
	start := p.out.Len()
	p.indent++
	body()
	p.indent--
	if p.line("}"); p.err == nil && p.out.Len() == start+2*p.indent+2 {
		p.out.Truncate(start - 1)
		p.out.WriteString("}\n")
	}
}

// sorted returns the list in its own order, or in that of the key when normalizing.
func sorted[T any, K cmp.Ordered](p *printer, list []T, key func(T) K) []T {
	if !p.normalize {
		return list
	}
	return slices.SortedStableFunc(slices.Values(list), func(a, b T) int { return cmp.Compare(key(a), key(b)) })
}

func itself(s string) string { return s }

func (p *printer) typeName(name **string) string {
	if written, ok := p.written[name]; ok && !p.normalize {
		return written
	}
	return **name
}

func (p *printer) isEdition() bool { return p.proto.GetSyntax() == "editions" }

func (p *printer) header() {
	fd := p.proto
	switch syntax := cmp.Or(fd.GetSyntax(), "proto2"); {
	case p.isEdition():
		p.line("edition = %q;", strings.TrimPrefix(fd.GetEdition().String(), "EDITION_"))
	case syntax != "proto2" || p.normalize || !p.noSyntax:
		p.line("syntax = %q;", syntax)
	}
	if fd.GetPackage() != "" {
		p.line("package %s;", fd.GetPackage())
	}
	var private, public []string
	for i, path := range fd.Dependency {
		if slices.Contains(fd.PublicDependency, int32(i)) {
			public = append(public, "public "+quote(path))
		} else {
			private = append(private, quote(path))
		}
	}
	p.section(len(fd.Dependency) > 0)
	for _, path := range slices.Concat(sorted(p, private, itself), sorted(p, public, itself)) {
		p.line("import %s;", path)
	}
	p.optionLines(fd.Options, true)
}

// scope has the messages of a file or message. Records select a message by its position, and the messages that maps
// and groups imply have positions too. So those that are declared before a map are printed before it.
type scope struct {
	name     string
	nested   []*messageProto
	implied  map[string]*messageProto // by full name
	explicit map[*messageProto]bool
	next     int // the first position that is not printed yet
}

func (p *printer) newScope(name string, nested []*messageProto, fields, extensions []*fieldProto) *scope {
	s := &scope{name: strings.TrimSuffix(name, "."), nested: nested, implied: map[string]*messageProto{},
		explicit: map[*messageProto]bool{}}
	groups := map[string]bool{}
	for _, f := range slices.Concat(fields, extensions) {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && !p.isEdition() {
			groups[f.GetTypeName()] = true
		}
	}
	for _, m := range nested {
		if full := s.name + "." + m.GetName(); groups[full] || m.GetOptions().GetMapEntry() {
			s.implied[full] = m
		} else {
			s.explicit[m] = true
		}
	}
	return s
}

// messages prints the scope's messages up to the next implied one.
func (p *printer) messages(s *scope) {
	for ; s.next < len(s.nested) && s.explicit[s.nested[s.next]]; s.next++ {
		m := s.nested[s.next]
		p.block("message "+m.GetName(), func() { p.body(s, m) })
	}
}

func (p *printer) types(s *scope, enums []*descriptorpb.EnumDescriptorProto) {
	for ; s.next < len(s.nested); s.next++ {
		p.messages(s)
	}
	for _, e := range enums {
		p.block("enum "+e.GetName(), func() { p.enum(e) })
	}
}

func (p *printer) body(parent *scope, m *messageProto) {
	s := p.newScope(parent.name+"."+m.GetName(), m.NestedType, m.Field, m.Extension)
	var ranges [][2]int32
	for _, r := range m.ReservedRange {
		ranges = append(ranges, [2]int32{r.GetStart(), r.GetEnd() - 1})
	}
	p.reserved(ranges, int32(protowire.MaxValidNumber), m.ReservedName)
	p.optionLines(m.Options, true)
	var plain []*fieldProto
	var oneofs []int32 // in the order of their first fields
	members := map[int32][]*fieldProto{}
	for _, f := range sorted(p, m.Field, (*fieldProto).GetNumber) {
		if f.OneofIndex == nil || f.GetProto3Optional() {
			plain = append(plain, f)
		} else if members[*f.OneofIndex] = append(members[*f.OneofIndex], f); len(members[*f.OneofIndex]) == 1 {
			oneofs = append(oneofs, *f.OneofIndex)
		}
	}
	p.section(len(plain) > 0)
	for _, f := range plain {
		p.placeBefore(s, f)
		p.field(s, f)
	}
	p.section(len(oneofs) > 0)
	for _, i := range oneofs {
		p.placeBefore(s, members[i]...)
		p.block("oneof "+m.OneofDecl[i].GetName(), func() {
			p.optionLines(m.OneofDecl[i].Options, false)
			p.fields(s, members[i])
		})
	}
	p.section(len(m.ExtensionRange) > 0)
	for _, r := range sorted(p, m.ExtensionRange, (*descriptorpb.DescriptorProto_ExtensionRange).GetStart) {
		p.line("extensions %s%s;", span(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)),
			brackets(p.options(r.Options)))
	}
	p.extends(s, m.Extension)
	p.section(s.next < len(s.nested) || len(m.EnumType) > 0)
	p.types(s, m.EnumType)
}

// placeBefore prints the messages that precede the ones that the fields imply.
func (p *printer) placeBefore(s *scope, fields ...*fieldProto) {
	if slices.ContainsFunc(fields, func(f *fieldProto) bool { return s.implied[f.GetTypeName()] != nil }) {
		p.messages(s)
	}
}

func span(first, last, limit int32) string {
	switch {
	case first == last:
		return fmt.Sprint(first)
	case last >= limit:
		return fmt.Sprint(first, " to max")
	}
	return fmt.Sprint(first, " to ", last)
}

func (p *printer) reserved(ranges [][2]int32, limit int32, names []string) {
	for _, r := range sorted(p, ranges, func(r [2]int32) int32 { return r[0] }) {
		p.line("reserved %s;", span(r[0], r[1], limit))
	}
	for _, name := range sorted(p, names, itself) {
		if !p.isEdition() {
			name = quote(name)
		}
		p.line("reserved %s;", name)
	}
}

func (p *printer) fields(s *scope, fields []*fieldProto) {
	for _, f := range fields {
		p.field(s, f)
	}
}

func (p *printer) field(s *scope, f *fieldProto) {
	tail := fmt.Sprintf(" = %d%s", f.GetNumber(), brackets(p.fieldOptions(f)))
	switch m := s.implied[f.GetTypeName()]; {
	case m.GetOptions().GetMapEntry() && len(m.Field) == 2:
		s.next++
		p.line("map<%s, %s> %s%s;", p.fieldType(m.Field[0]), p.fieldType(m.Field[1]), f.GetName(), tail)
	case m != nil && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP:
		s.next++
		p.block(p.label(f)+"group "+m.GetName()+tail, func() { p.body(s, m) })
	default:
		p.line("%s%s %s%s;", p.label(f), p.fieldType(f), f.GetName(), tail)
	}
}

func (p *printer) fieldType(f *fieldProto) string {
	if f.GetTypeName() != "" {
		return p.typeName(&f.TypeName)
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p *printer) label(f *fieldProto) string {
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	case f.GetProto3Optional(), f.OneofIndex == nil && cmp.Or(p.proto.GetSyntax(), "proto2") == "proto2":
		return "optional "
	}
	return ""
}

func (p *printer) extends(s *scope, fields []*fieldProto) {
	p.section(len(fields) > 0)
	fields = sorted(p, sorted(p, fields, (*fieldProto).GetNumber), (*fieldProto).GetExtendee)
	for len(fields) > 0 {
		count := 1
		for count < len(fields) && fields[count].GetExtendee() == fields[0].GetExtendee() {
			count++
		}
		p.placeBefore(s, fields[:count]...)
		p.block("extend "+p.typeName(&fields[0].Extendee), func() { p.fields(s, fields[:count]) })
		fields = fields[count:]
	}
}

func (p *printer) enum(e *descriptorpb.EnumDescriptorProto) {
	var ranges [][2]int32
	for _, r := range e.ReservedRange {
		ranges = append(ranges, [2]int32{r.GetStart(), r.GetEnd()})
	}
	p.reserved(ranges, math.MaxInt32, e.ReservedName)
	p.optionLines(e.Options, false)
	// The first value is the default, so it stays first.
	first := min(1, len(e.Value))
	rest := sorted(p, e.Value[first:], (*descriptorpb.EnumValueDescriptorProto).GetNumber)
	for _, v := range slices.Concat(e.Value[:first], rest) {
		p.line("%s = %d%s;", v.GetName(), v.GetNumber(), brackets(p.options(v.Options)))
	}
}

func (p *printer) service(s *descriptorpb.ServiceDescriptorProto) {
	stream := map[bool]string{true: "stream "}
	p.block("service "+s.GetName(), func() {
		p.optionLines(s.Options, false)
		p.section(len(s.Method) > 0)
		for _, m := range s.Method {
			head := fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.GetName(), stream[m.GetClientStreaming()],
				p.typeName(&m.InputType), stream[m.GetServerStreaming()], p.typeName(&m.OutputType))
			if len(p.options(m.Options)) == 0 {
				p.line("%s;", head)
			} else {
				p.block(head, func() { p.optionLines(m.Options, false) })
			}
		}
	})
}

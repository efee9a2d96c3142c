package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// setAsideUndefined removes the custom options that neither the file nor an import defines, and keeps them as text.
// Compilers reject them, but other registries accept them, and they do not affect the encoding.
func (c *compiler) setAsideUndefined(f *file) {
	elements := []proto.Message{f.proto}
	each(f.proto, func(element proto.Message) {
		if field, _ := element.(*fieldProto); field.GetExtendee() != "" {
			c.extensions[field.GetName()] = true
		}
		elements = append(elements, element)
	})
	f.undefined = map[proto.Message][]string{}
	for _, element := range elements {
		m := element.ProtoReflect()
		if options := m.Get(m.Descriptor().Fields().ByName("options")).Message(); options.IsValid() {
			f.setAside(options, c.extensions)
		}
	}
}

func (f *file) setAside(options protoreflect.Message, defined map[string]bool) {
	list := options.Mutable(options.Descriptor().Fields().ByName("uninterpreted_option")).List()
	kept := 0
	for i := range list.Len() {
		o := list.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
		if name := o.Name[0].GetNamePart(); o.Name[0].GetIsExtension() && !defined[name[strings.LastIndex(name, ".")+1:]] {
			f.undefined[options.Interface()] = append(f.undefined[options.Interface()], optionText(o))
			continue
		}
		list.Set(kept, list.Get(i))
		kept++
	}
	list.Truncate(kept)
}

func optionText(o *descriptorpb.UninterpretedOption) string {
	var parts []string
	for _, part := range o.Name {
		if parts = append(parts, part.GetNamePart()); part.GetIsExtension() {
			parts[len(parts)-1] = "(" + part.GetNamePart() + ")"
		}
	}
	value := o.GetIdentifierValue()
	switch {
	case o.PositiveIntValue != nil:
		value = fmt.Sprint(*o.PositiveIntValue)
	case o.NegativeIntValue != nil:
		value = fmt.Sprint(*o.NegativeIntValue)
	case o.DoubleValue != nil:
		value = floatText(*o.DoubleValue)
	case o.AggregateValue != nil:
		value = "{ " + *o.AggregateValue + " }"
	case o.IdentifierValue == nil:
		value = quote(string(o.StringValue))
	}
	return strings.Join(parts, ".") + " = " + value
}

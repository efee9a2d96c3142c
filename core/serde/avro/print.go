package avro

import (
	"cmp"
	"slices"
	"strings"

	"sluice/core/serde"
)

// printer writes a schema as Avro's Java library does, which is the text that Confluent's registry compares.
type printer struct {
	names     map[string]*node
	normalize bool // sort properties and aliases
	inline    bool // define the types of references too
	shallow   bool // define only the outermost type

	printed map[string]bool
}

func (p printer) text(n *node) string {
	p.printed = map[string]bool{}
	return string(serde.AppendJSON(nil, p.document(n, "")))
}

func (p printer) document(n *node, namespace string) any {
	o := serde.Object{{Name: "type", Value: n.kind}}
	switch {
	case n.full != "":
		return p.named(n, namespace)
	case n.kind == "union":
		list := []any{}
		for _, b := range n.branches {
			list = append(list, p.document(b, namespace))
		}
		return list
	case n.kind == "array":
		o = with(o, "items", p.document(n.elem, namespace))
	case n.kind == "map":
		o = with(o, "values", p.document(n.elem, namespace))
	case len(n.props) == 0:
		return n.kind
	}
	return append(o, p.props(n.props)...)
}

// with adds a member unless its value is nil.
func with(o serde.Object, name string, value any) serde.Object {
	if value == nil {
		return o
	}
	return append(o, serde.Member{Name: name, Value: value})
}

// reference returns the shortest name that denotes a type in a namespace.
func (p printer) reference(n *node, namespace string) string {
	switch {
	case n.namespace == namespace && !isPrimitive(n.name):
		return n.name
	case n.namespace == "" && p.names[qualify(n.name, namespace)] != nil:
		return "." + n.name
	}
	return n.full
}

func (p printer) named(n *node, namespace string) any {
	if p.printed[n.full] || p.shallow && len(p.printed) > 0 || n.imported && !p.inline && !p.shallow {
		return p.reference(n, namespace)
	}
	p.printed[n.full] = true
	o := serde.Object{{Name: "type", Value: n.kind}, {Name: "name", Value: n.name}}
	if n.isError {
		o[0].Value = "error"
	}
	if n.namespace != namespace {
		o = with(o, "namespace", n.namespace)
	}
	if !p.normalize || n.doc != "" {
		o = with(o, "doc", n.doc)
	}
	switch n.kind {
	case "record":
		fields := []any{}
		for _, f := range n.fields {
			fields = append(fields, p.field(f, n.namespace))
		}
		o = with(o, "fields", fields)
	case "enum":
		o = with(with(o, "symbols", anyList(n.symbols)), "default", n.fallback)
	case "fixed":
		o = with(o, "size", n.size)
	}
	aliases := make([]string, len(n.aliases))
	for i, alias := range n.aliases {
		if space, name := split(alias); space == n.namespace {
			alias = name
		}
		aliases[i] = alias
	}
	return with(append(o, p.props(n.props)...), "aliases", p.aliases(aliases))
}

func (p printer) field(f *field, namespace string) any {
	o := serde.Object{{Name: "name", Value: f.name}, {Name: "type", Value: p.document(f.typ, namespace)}}
	if o = with(o, "doc", f.doc); f.hasDefault {
		o = append(o, p.props(serde.Object{{Name: "default", Value: f.value}})...)
	}
	if f.order != "" && f.order != "ascending" {
		o = with(o, "order", f.order)
	}
	return append(with(o, "aliases", p.aliases(f.aliases)), p.props(f.props)...)
}

func (p printer) aliases(aliases []string) any {
	if len(aliases) == 0 {
		return nil
	}
	if p.normalize {
		aliases = slices.Compact(slices.Sorted(slices.Values(aliases)))
	}
	return anyList(aliases)
}

func anyList(texts []string) []any {
	list := make([]any, len(texts))
	for i, text := range texts {
		list[i] = text
	}
	return list
}

func (p printer) props(props serde.Object) serde.Object {
	if !p.normalize {
		return props
	}
	sorted, _ := serde.Sorted(props).(serde.Object)
	// The attributes of a logical type come first.
	rank := func(m serde.Member) int { return slices.Index([]string{"scale", "precision", "logicalType"}, m.Name) }
	slices.SortFunc(sorted, func(a, b serde.Member) int {
		return cmp.Or(rank(b)-rank(a), strings.Compare(a.Name, b.Name))
	})
	return sorted
}

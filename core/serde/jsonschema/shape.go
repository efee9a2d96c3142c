package jsonschema

import (
	"encoding/json"
	"fmt"
	"slices"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// shape converts a document to the values that a Type promises.
type shape struct {
	typ       *serde.Type
	fields    []*shape
	positions map[string]int
	elem      *shape
	declared  *logical.Type
}

type describer struct {
	open  map[*node]bool // the objects and arrays that contain the current one
	nodes int
	steps int
	plain bool
}

func describe(root *node, plain bool) *shape {
	d := describer{open: map[*node]bool{}, plain: plain}
	return d.describe(root)
}

// constraints returns the types and enums that every value other than null satisfies.
func (d *describer) constraints(n *node, depth int) (found []*node) {
	if d.steps += 1 + len(n.parts); depth > serde.DepthMax || d.steps > 100*serde.TypeNodesMax {
		return nil
	}
	switch n = n.target(); n.kind {
	case "true", "false", "not", "if":
	case "allOf":
		for _, part := range n.parts {
			found = append(found, d.constraints(part, depth+1)...)
		}
	case "anyOf", "oneOf":
		others := slices.DeleteFunc(slices.Clone(n.parts), func(p *node) bool { return p.target().kind == "null" })
		if len(others) == 1 {
			return d.constraints(others[0], depth+1)
		}
	default:
		return []*node{n}
	}
	return found
}

func (d *describer) describe(n *node) *shape {
	s := &shape{typ: &serde.Type{}}
	constraints := d.constraints(n, 0)
	i := slices.IndexFunc(constraints, func(c *node) bool { return !c.implicit || len(c.properties.order) > 0 })
	if i < 0 || d.open[constraints[i]] || d.nodes >= serde.TypeNodesMax-1 || len(d.open) > serde.DepthMax {
		return s
	}
	n, d.open[constraints[i]] = constraints[i], true
	defer delete(d.open, n)
	switch n.kind {
	case "boolean":
		s.typ.Kind = serde.Bool
	case "integer":
		s.typ.Kind = serde.Int64
	case "number":
		s.typ.Kind = serde.Float64
	case "string":
		s.typ.Kind = serde.String
	case "enum":
		d.steps += len(n.keys)
		if !slices.ContainsFunc(n.keys, func(key string) bool { return key[0] != '"' && key != "null" }) {
			s.typ.Kind = serde.String
		}
	case "array":
		if len(n.prefix) == 0 {
			d.collection(s, serde.List, orTrue(n.rest))
		}
	case "object":
		if d.record(s, constraints); s.fields == nil && n.rest != nil && n.patterns == nil && n.properties.order == nil {
			d.collection(s, serde.Map, n.rest)
		}
	}
	switch {
	case d.plain:
	case n.declared != nil:
		s.typ, s.declared = n.declared.Describe(), n.declared
	case s.typ.Kind == serde.String && slices.ContainsFunc(constraints, func(c *node) bool { return c.kind == "enum" }):
		s.typ.Kind = serde.Enum
	}
	return s
}

func (d *describer) collection(s *shape, kind serde.Kind, elem *node) {
	d.nodes++
	s.elem = d.describe(elem)
	s.typ.Kind, s.typ.Elem = kind, s.elem.typ
}

func (d *describer) record(s *shape, constraints []*node) {
	count := 0
	for _, c := range constraints {
		count += len(c.properties.order)
	}
	if count == 0 || d.nodes+count >= serde.TypeNodesMax {
		return
	}
	s.typ.Kind, s.positions, d.nodes = serde.Record, map[string]int{}, d.nodes+count
	for _, c := range constraints {
		for _, name := range c.properties.order {
			if _, repeated := s.positions[name]; !repeated {
				f := d.describe(c.properties.byName[name])
				s.positions[name], s.fields = len(s.fields), append(s.fields, f)
				s.typ.Fields = append(s.typ.Fields, serde.Field{Name: name, Type: f.typ})
			}
		}
	}
}

func (s *shape) convert(value any, budget *serde.Budget) (_ any, err error) {
	kind := s.typ.Kind
	if value == nil || kind == serde.Any {
		return value, nil
	}
	if s.declared != nil {
		return s.declared.Decode(value, serde.Typed, budget)
	}
	if kind == serde.Enum {
		kind = serde.String
	}
	switch v := value.(type) {
	case bool, string:
		if _, isText := v.(string); kind == serde.String && isText || kind == serde.Bool && !isText {
			return v, nil
		}
	case json.Number:
		if f, err := v.Float64(); err == nil && kind == serde.Float64 {
			return f, nil
		} else if i, ok := serde.Integer(v); ok && kind == serde.Int64 {
			return i, nil
		}
	case []any:
		if kind == serde.List {
			for i := 0; i < len(v) && err == nil; i++ {
				v[i], err = s.elem.convert(v[i], budget)
			}
			return v, err
		}
	case serde.Object:
		if kind == serde.Record {
			return s.record(v, budget)
		} else if kind == serde.Map {
			for i := 0; i < len(v) && err == nil; i++ {
				v[i].Value, err = s.elem.convert(v[i].Value, budget)
			}
			return v, err
		}
	}
	want := map[serde.Kind]string{serde.Bool: "a boolean", serde.Int64: "an integer of 64 bits", serde.Float64: "a number",
		serde.String: "a string", serde.List: "an array", serde.Record: "an object", serde.Map: "an object"}[kind]
	return nil, fmt.Errorf("expected %s, got %s", want, serde.Describe(value))
}

// annotate converts the values that have a declared type and fit it, in place. The shape may be nil.
func (s *shape) annotate(value any, budget *serde.Budget) any {
	if s == nil {
		return value
	}
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = s.elem.annotate(v[i], budget)
		}
	case serde.Object:
		for i, m := range v {
			member := s.elem
			if position, ok := s.positions[m.Name]; ok {
				member = s.fields[position]
			}
			v[i].Value = member.annotate(m.Value, budget)
		}
	default:
		value, _ = s.declared.Decode(value, serde.Lenient, budget) // only decimals spend the budget
	}
	return value
}

func (s *shape) record(o serde.Object, budget *serde.Budget) (any, error) {
	record := make(serde.Object, len(s.fields))
	for i, f := range s.typ.Fields {
		if err := budget.Spend(1, len(f.Name)); err != nil {
			return nil, err
		}
		record[i].Name = f.Name
	}
	for _, m := range o {
		i, declared := s.positions[m.Name]
		if !declared {
			record = append(record, m)
			continue
		}
		var err error
		if record[i].Value, err = s.fields[i].convert(m.Value, budget); err != nil {
			return nil, serde.InField(m.Name, err)
		}
	}
	return record, nil
}

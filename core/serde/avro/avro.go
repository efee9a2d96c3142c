// Package avro implements Avro schemas: their canonical text, the specification's rules of schema resolution, and the
// binary encoding.
//
// It accepts what Confluent's registry has accepted, so that schemas can be imported from there. That includes
// namespaces with any characters, and defaults that do not fit their field. Such a default counts as missing.
package avro

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"unique"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// node is a type. Named types are shared, so nodes form a graph with cycles.
type node struct {
	kind  string // a primitive type, record, enum, fixed, array, map or union
	props serde.Object

	name, namespace string
	full            string // the name with its namespace
	doc             any    // a string, or nil
	aliases         []string
	imported        bool // defined by a reference
	isError         bool // a record that was declared as "error"

	fields   []*field
	symbols  []string
	index    map[string]int // of fields or symbols
	fallback any            // the default symbol, or nil
	size     int
	elem     *node
	branches []*node
	// fieldNames is equal for records with the same field names. A union counts its records by it in alike.
	fieldNames unique.Handle[string]
	alike      map[unique.Handle[string]]int

	logical          string // "" unless it is known and valid for the kind
	precision, scale int
	declared         *logical.Type // applies on top of logical, except in the form Plain
}

type field struct {
	name       string
	typ        *node
	doc        any
	order      string
	aliases    []string
	props      serde.Object
	hasDefault bool
	value      any // the default
}

// label is how unions and messages name the type.
func (n *node) label() string {
	if n.full != "" {
		return n.full
	}
	return n.kind
}

func (n *node) String() string {
	switch {
	case n.kind == "union":
		const branchesMax = 10
		var labels []string
		for _, b := range n.branches[:min(len(n.branches), branchesMax)] {
			labels = append(labels, serde.Abbreviate(b.label()))
		}
		if len(n.branches) > branchesMax {
			labels = append(labels, "…")
		}
		return "[" + strings.Join(labels, ", ") + "]"
	case n.full != "":
		return n.kind + " " + serde.Abbreviate(n.full)
	}
	return n.kind
}

type schema struct {
	root             *node
	names            map[string]*node
	text, normalized string
	types            sync.Map // typeKey to *serde.Type
}

// Parse parses a schema that may use the named types of its dependencies.
func Parse(text string, dependencies []serde.Dependency) (serde.Schema, error) {
	p := parser{names: map[string]*node{}}
	seen := map[string]bool{}
	for _, d := range dependencies {
		_, err := p.document(d.Text, true)
		if err != nil && seen[d.Name] {
			p.discardDocument() // another version of an earlier reference; Confluent's serializers also use the first
		} else if err != nil {
			return nil, fmt.Errorf("reference %q: %w", d.Name, err)
		}
		seen[d.Name] = true
	}
	root, err := p.document(text, false)
	if err != nil {
		return nil, fmt.Errorf("invalid Avro schema: %w", err)
	}
	for _, n := range p.unions { // only now are the records that contain a union complete
		n.countAlike()
	}
	s := &schema{root: root, names: p.names}
	s.text, s.normalized = printer{names: p.names}.text(root), printer{names: p.names, normalize: true}.text(root)
	return s, nil
}

func (s *schema) Type() string       { return serde.Avro }
func (s *schema) Text() string       { return s.text }
func (s *schema) Normalized() string { return s.normalized }

func (s *schema) Format(name string) string {
	if strings.EqualFold(name, "resolved") {
		return printer{names: s.names, inline: true}.text(s.root)
	}
	return s.text
}

func (s *schema) Names() (names []string) {
	for _, n := range append([]*node{s.root}, s.root.branches...) {
		if n.kind == "record" {
			names = append(names, n.full)
		}
	}
	return names
}

// CheckNamespaces rejects a namespace that Avro's libraries reject. Parse accepts it, because older registries did.
func CheckNamespaces(parsed serde.Schema) error {
	s, ok := parsed.(*schema)
	if !ok {
		return nil
	}
	for _, full := range slices.Sorted(maps.Keys(s.names)) {
		for part := range strings.SplitSeq(full, ".") {
			if err := checkName(part); err != nil && !s.names[full].imported {
				return fmt.Errorf("namespace %q: %w", s.names[full].namespace, err)
			}
		}
	}
	return nil
}

type typeKey struct {
	root  *node
	plain bool
}

func (s *schema) typeOf(root *node, form serde.Form) *serde.Type {
	key := typeKey{root, form == serde.Plain}
	t, ok := s.types.Load(key)
	if !ok {
		d := describer{open: map[*node]bool{}, plain: key.plain}
		t, _ = s.types.LoadOrStore(key, d.describe(root))
	}
	return t.(*serde.Type)
}

type describer struct {
	open  map[*node]bool // the records that contain the current type
	nodes int
	plain bool
}

func (d *describer) describe(n *node) *serde.Type {
	if d.open[n] || d.nodes+len(n.fields) >= serde.TypeNodesMax {
		return &serde.Type{}
	}
	t := &serde.Type{Kind: kindOf(n), Precision: n.precision, Scale: n.scale}
	switch {
	case d.plain:
	case n.declared != nil:
		return n.declared.Describe()
	case n.kind == "enum":
		t.Kind = serde.Enum
	case n.logical == "uuid":
		t.Kind = serde.UUID
	case n.kind == "record":
		t.Name = n.full
	}
	switch n.kind {
	case "union":
		if only := n.nonNull(); only != nil {
			return d.describe(only)
		}
	case "array", "map":
		d.nodes++
		t.Elem = d.describe(n.elem)
	case "record":
		d.open[n], d.nodes = true, d.nodes+len(n.fields)
		for _, f := range n.fields {
			described := d.describe(f.typ)
			if t.Fields = append(t.Fields, serde.Field{Name: f.name, Type: described}); !d.plain {
				described.Aliases = f.aliases
			}
		}
		delete(d.open, n)
	}
	return t
}

// nonNull returns the only branch of a union other than null, or nil.
func (n *node) nonNull() (only *node) {
	for _, b := range n.branches {
		if b.kind != "null" && only != nil {
			return nil
		} else if b.kind != "null" {
			only = b
		}
	}
	return only
}

func (n *node) countAlike() {
	if n.nonNull() != nil {
		return
	}
	n.alike = map[unique.Handle[string]]int{}
	for _, b := range n.branches {
		if b.kind == "record" {
			n.alike[b.fieldNames]++
		}
	}
}

func kindOf(n *node) serde.Kind {
	switch {
	case n.logical == "decimal":
		return serde.Decimal
	case n.logical == "date":
		return serde.Date
	case n.logical == "uuid":
		return serde.String
	case n.logical != "":
		return serde.Timestamp
	}
	return map[string]serde.Kind{
		"boolean": serde.Bool, "int": serde.Int32, "long": serde.Int64, "float": serde.Float32, "double": serde.Float64,
		"string": serde.String, "enum": serde.String, "bytes": serde.Bytes, "fixed": serde.Bytes,
		"record": serde.Record, "array": serde.List, "map": serde.Map,
	}[n.kind]
}

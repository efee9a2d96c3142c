// Package jsonschema implements JSON Schema, drafts 4 to 2020-12: parsing, compatibility, and validation.
//
// A $ref names a part of the schema or one of its references. No URL is ever fetched. "format" selects a decoded
// value's type, and is not validated.
package jsonschema

import (
	"errors"
	"fmt"
	"math/big"
	"sync"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// node is one constraint. A schema with several keywords becomes an allOf of nodes. $ref makes cycles.
type node struct {
	// kind is true, false, allOf, anyOf, oneOf, not, if, enum, or a type such as object.
	kind string
	// implicit is set if the type is only implied by keywords. Values of other types then pass.
	implicit   bool
	parts      []*node // of allOf, anyOf, oneOf and not; for if, the condition and both branches
	hasDefault bool
	isSchema   bool          // a node of kind true that stands for a metaschema
	declared   *logical.Type // of a string or an integer

	values map[string]any // of an enum, by key
	keys   []string       // in their order

	bounds     map[string]*big.Rat // minimum, maxLength and so on, and multipleOf
	pattern    *pattern
	unique     bool
	properties schemaMap
	patterns   []patternSchema
	required   []string
	dependents schemaMap
	names      *node
	prefix     []*node
	rest       *node // additionalProperties, or the items after the prefix
	contains   *node

	// unevaluated has unevaluatedProperties and unevaluatedItems, by the type that they apply to.
	unevaluated map[string]*node
	// sealed is the unevaluated keyword next to this object or array. Comparisons treat it as rest.
	sealed *node
}

// schemaMap is an ordered map.
type schemaMap struct {
	order  []string
	byName map[string]*node
}

func (m *schemaMap) add(name string, n *node) {
	if m.byName == nil {
		m.byName = map[string]*node{}
	}
	if before := m.byName[name]; before != nil {
		n = &node{kind: "allOf", parts: []*node{before, n}}
	} else {
		m.order = append(m.order, name)
	}
	m.byName[name] = n
}

type patternSchema struct {
	*pattern
	schema *node
}

// target follows $ref and other combinations with a single part.
func (n *node) target() *node {
	for hops := 0; hops < serde.DepthMax && len(n.parts) == 1 && n.kind != "not"; hops++ {
		n = n.parts[0]
	}
	return n
}

func (n *node) isUnion() bool { return n.kind == "anyOf" || n.kind == "oneOf" }

type schema struct {
	root                    *node
	text, normalized, title string
	plain, typed            func() *shape
}

// Parse parses a schema whose $ref keywords may name its dependencies.
func Parse(text string, dependencies []serde.Dependency) (serde.Schema, error) {
	document, err := serde.ParseJSON([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("invalid JSON Schema: %w", err)
	}
	root, err := compile(document, dependencies)
	if err != nil {
		return nil, fmt.Errorf("invalid JSON Schema: %w", err)
	}
	s := &schema{
		root: root, text: string(serde.AppendJSON(nil, document)),
		normalized: string(serde.AppendJSON(nil, serde.Sorted(document))),
		plain:      sync.OnceValue(func() *shape { return describe(root, true) }),
		typed:      sync.OnceValue(func() *shape { return describe(root, false) }),
	}
	object, _ := document.(serde.Object)
	s.title = textOf(object, "title")
	return s, nil
}

func textOf(o serde.Object, keyword string) string {
	value, _ := o.Get(keyword)
	text, _ := value.(string)
	return text
}

func (s *schema) Type() string         { return serde.JSON }
func (s *schema) Text() string         { return s.text }
func (s *schema) Normalized() string   { return s.normalized }
func (s *schema) Format(string) string { return s.text }

func (s *schema) Names() []string {
	if s.title == "" {
		return nil
	}
	return []string{s.title}
}

// Decode checks only the types that the value's Type promises.
func (s *schema) Decode(data []byte) (serde.Value, error) { return s.DecodeAs(serde.Plain, data) }

func (s *schema) DecodeAs(form serde.Form, data []byte) (serde.Value, error) {
	document, err := serde.ParseJSON(data)
	if err != nil {
		return serde.Value{}, err
	}
	budget, shape := serde.NewBudget(len(data)), s.typed
	if form == serde.Plain {
		shape = s.plain
	}
	switch form {
	case serde.Plain, serde.Typed:
		document, err = shape().convert(document, &budget)
	case serde.Lenient:
		document = shape().annotate(document, &budget)
	}
	if err != nil {
		return serde.Value{}, err
	}
	return serde.Value{Type: shape().typ, Data: document}, nil
}

// Encode validates the document and returns it without white space.
func (s *schema) Encode(message string, text []byte) ([]byte, error) {
	if message != "" {
		return nil, errors.New("a message type can be specified only for a Protobuf schema")
	}
	document, err := serde.ParseJSON(text)
	if err != nil {
		return nil, err
	}
	steps := 0
	v := validator{meter: newMeter(func(n int) bool { steps += n; return steps <= validationStepsMax })}
	if err := v.run(s.root, document); err != nil {
		return nil, err
	}
	return serde.AppendJSON(nil, document), nil
}

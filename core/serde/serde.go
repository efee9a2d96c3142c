// Package serde defines what the schema languages have in common: schemas and their references, compatibility
// problems, decoded values, and the framing of records that name their schema by id.
//
// Each language has a folder below this one, and package language lists them. None of them opens a file or URL, and
// all of them limit the time and memory that a schema or a record can cost.
package serde

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The schema types, as the registry's API names them.
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
)

// Limits of schemas. docs/reference/schema-rules.md lists them.
const (
	// TextBytesMax limits one schema. Confluent's registry stores a schema as one Kafka record, of at most this size.
	// Limit: Size of one schema.
	TextBytesMax = 1 << 20
	// TotalBytesMax limits a schema together with all that it references.
	TotalBytesMax = 8 << 20
	// DepthMax limits the nesting of a schema's text and of a value. An Avro record takes three or four levels of JSON.
	// Limit: Nesting of a schema's text, and of a value.
	DepthMax = 200
	// ReferenceDepthMax limits a chain of references. Large sets of .proto files have chains of about ten.
	ReferenceDepthMax = 32
	// ReferencesMax limits the schemas that one schema references, directly or through others.
	// Limit: Schemas that one schema references, directly or through others.
	ReferencesMax = 1000
)

// Reference names a registered schema that another one uses.
type Reference struct {
	// Name is the type name (Avro), import path (Protobuf) or URL (JSON Schema) that the referring schema uses.
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Definition is a schema as it is registered.
type Definition struct {
	Type       string // "" is Avro
	Text       string
	References []Reference
}

// Lookup returns the schema that a reference names.
type Lookup func(Reference) (Definition, error)

// Schema is a parsed schema. It is immutable and safe for concurrent use.
type Schema interface {
	// Type returns Avro, Protobuf or JSON.
	Type() string
	// Text returns the canonical text. Schemas with the same type, text and references are the same schema.
	Text() string
	// Normalized returns a text that is also independent of orders and spellings that have no meaning.
	Normalized() string
	// Format returns the text in a format of the registry's API, or Text for a format that the language lacks.
	Format(name string) string
	// Names returns the full names of the records or messages that a value can be, or the title of a JSON Schema.
	Names() []string
	// Check returns why this schema cannot read the data of writer, or nothing if it can.
	Check(writer Schema, d Direction) []Problem
	// Decode decodes the bytes that follow the schema's id.
	Decode(data []byte) (Value, error)
	// Encode is the reverse of Decode followed by AppendJSON. For Protobuf, message names the message type, and "" is
	// the first one.
	Encode(message string, json []byte) ([]byte, error)
}

// Dependency is a schema that another one references.
type Dependency struct {
	Name, Text string
	Direct     bool // not only through another dependency
}

// Resolve returns all schemas that d references, each after those that it references itself.
func Resolve(d Definition, lookup Lookup) ([]Dependency, error) {
	r := resolver{root: d, lookup: lookup, heights: map[Reference]int{}}
	_, err := r.visit(d, 0)
	return r.found, err
}

type resolver struct {
	root    Definition
	lookup  Lookup
	heights map[Reference]int // the longest chain that begins with a reference; 0 while it is being resolved
	found   []Dependency
	bytes   int
}

// visit resolves the references of a schema at the given depth, and returns the length of their longest chain.
func (r *resolver) visit(d Definition, depth int) (height int, err error) {
	switch r.bytes += len(d.Text); {
	case len(d.Text) > TextBytesMax:
		return 0, fmt.Errorf("the schema has %d bytes, and the limit is %d; "+
			"split it into smaller schemas that use schema references", len(d.Text), TextBytesMax)
	case r.bytes > TotalBytesMax:
		return 0, fmt.Errorf("the schema and its references have more than %d bytes", TotalBytesMax)
	case max(len(d.References), len(r.heights)) > ReferencesMax:
		return 0, fmt.Errorf("the schema has more than %d references, including indirect ones", ReferencesMax)
	}
	for _, ref := range d.References {
		below, seen := r.heights[ref]
		if seen && below == 0 {
			return 0, fmt.Errorf("version %d of subject %q references itself", ref.Version, ref.Subject)
		}
		if depth+max(below, 1) > ReferenceDepthMax {
			return 0, fmt.Errorf("the schema has a chain of more than %d references", ReferenceDepthMax)
		}
		if !seen {
			if below, err = r.add(ref, depth+1); err != nil {
				return 0, err
			}
		}
		height = max(height, below)
	}
	return height, nil
}

func (r *resolver) add(ref Reference, depth int) (height int, err error) {
	if r.lookup == nil {
		return 0, fmt.Errorf("reference %q cannot be resolved without a registry", ref.Name)
	}
	d, err := r.lookup(ref)
	if err != nil {
		return 0, fmt.Errorf("reference %q (subject %q, version %d): %w", ref.Name, ref.Subject, ref.Version, err)
	}
	if have, want := cmp.Or(d.Type, Avro), cmp.Or(r.root.Type, Avro); have != want {
		return 0, fmt.Errorf("reference %q is a schema of type %s, but must be of type %s", ref.Name, have, want)
	}
	r.heights[ref] = 0
	if height, err = r.visit(d, depth); err != nil {
		return 0, err
	}
	r.heights[ref] = height + 1
	r.found = append(r.found, Dependency{ref.Name, d.Text, slices.Contains(r.root.References, ref)})
	return height + 1, nil
}

// ByName returns the texts of dependencies by name. Of several with one name, a direct one applies, or else the first.
func ByName(dependencies []Dependency) map[string]string {
	texts := make(map[string]string, len(dependencies))
	for _, d := range dependencies {
		if _, taken := texts[d.Name]; d.Direct || !taken {
			texts[d.Name] = d.Text
		}
	}
	return texts
}

// Abbreviate shortens text from a schema or a record for use in a message.
func Abbreviate(s string) string {
	const bytesMax = 200
	if len(s) <= bytesMax {
		return s
	}
	return strings.ToValidUTF8(s[:bytesMax], "") + "…"
}

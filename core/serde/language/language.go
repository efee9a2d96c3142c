// Package language lists the schema languages. Importing it links all of them.
package language

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"sluice/core/serde"
	"sluice/core/serde/avro"
	"sluice/core/serde/jsonschema"
	"sluice/core/serde/protobuf"
)

// Types returns the schema types, in the order of Confluent's registry.
func Types() []string { return []string{serde.JSON, serde.Protobuf, serde.Avro} }

// Parse parses a schema. It calls lookup, which may be nil, once for each direct or indirect reference.
func Parse(d serde.Definition, lookup serde.Lookup) (serde.Schema, error) {
	var parse func(string, []serde.Dependency) (serde.Schema, error)
	switch cmp.Or(d.Type, serde.Avro) {
	case serde.Avro:
		parse = avro.Parse
	case serde.Protobuf:
		parse = protobuf.Parse
	case serde.JSON:
		parse = jsonschema.Parse
	default:
		return nil, fmt.Errorf("unknown schema type %q: use AVRO, PROTOBUF or JSON", serde.Abbreviate(d.Type))
	}
	dependencies, err := serde.Resolve(d, lookup)
	if err != nil {
		return nil, err
	}
	text := strings.TrimPrefix(d.Text, "\uFEFF")
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("the schema is empty")
	}
	s, err := parse(text, dependencies)
	if err != nil {
		if other := likelyType(text); other != "" && cmp.Or(d.Type, serde.Avro) == serde.Avro {
			err = fmt.Errorf("%w; if the schema is of type %s, set schemaType to that type", err, other)
		}
		return nil, err
	}
	// The registry stores one of these texts, and must be able to parse it again.
	if size := max(len(s.Text()), len(s.Normalized())); size > serde.TextBytesMax {
		return nil, fmt.Errorf("the schema's canonical form is %d bytes, which exceeds the limit of %d; "+
			"split it into smaller schemas and use schema references", size, serde.TextBytesMax)
	}
	return s, nil
}

// likelyType recognizes schemas that are not Avro, which is the type of those that are sent without one.
func likelyType(text string) string {
	switch isObject := strings.HasPrefix(strings.TrimSpace(text), "{"); {
	case isObject && strings.Contains(text, `"fields"`):
	case isObject && (strings.Contains(text, `"$schema"`) || strings.Contains(text, `"properties"`)):
		return serde.JSON
	case !isObject && strings.Contains(text, "message ") && strings.Contains(text, ";"):
		return serde.Protobuf
	}
	return ""
}

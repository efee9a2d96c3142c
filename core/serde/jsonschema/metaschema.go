package jsonschema

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"sluice/core/serde"
)

// metaschema is the target of a $ref to a metaschema of json-schema.org. It accepts what Parse accepts as a schema,
// whatever that references.
type metaschema struct{}

func (v *validator) isSchema(value any) error {
	if !v.spend(10 * len(serde.AppendJSON(nil, value))) {
		v.undecided = errTooComplex
		return v.undecided
	}
	x, s, err := newIndex(value, nil)
	if err == nil {
		c := newCompiler(x)
		c.syntaxOnly = true
		c.schema(value, s)
		err = c.err
	}
	if err != nil {
		return fmt.Errorf("the value is not a JSON Schema: %w", err)
	}
	return nil
}

// checkDefinitions compiles the definitions, which are otherwise compiled only if they are referenced.
func (k keywords) checkDefinitions() {
	for _, keyword := range []string{"definitions", "$defs"} {
		definitions, _ := get[serde.Object](k, keyword, "an object")
		for _, m := range definitions {
			k.at(keyword+"/"+m.Name, m.Value)
		}
	}
}

// withoutValidation returns the resources whose $schema is a reference that omits the validation vocabulary.
func (x *index) withoutValidation() map[*url.URL]bool {
	isValidation := func(m serde.Member) bool { return strings.HasSuffix(m.Name, "/vocab/validation") }
	omits, resources := map[string]bool{}, map[*url.URL]bool{}
	for name, l := range x.byName {
		meta, _ := l.value.(serde.Object)
		value, _ := meta.Get("$vocabulary")
		vocabularies, declared := value.(serde.Object)
		omits[name] = declared && !slices.ContainsFunc(vocabularies, isValidation)
	}
	for address, l := range x.byURL {
		if o, _ := l.value.(serde.Object); !strings.Contains(address, "#") && omits[textOf(o, "$schema")] {
			resources[l.scope.base] = true
		}
	}
	return resources
}

// isValidationKeyword reports whether a keyword belongs to the validation vocabulary.
func isValidationKeyword(m serde.Member) bool {
	return slices.Contains([]string{"type", "enum", "const", "pattern", "uniqueItems", "required", "dependentRequired"},
		m.Name) || slices.ContainsFunc([]string{"object", "array", "string", "number"},
		func(kind string) bool { return slices.Contains(boundsOf(kind), m.Name) })
}

package jsonschema

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

// compiler turns subschemas into nodes. It keeps the first error and continues with harmless values.
type compiler struct {
	*index
	nodes map[instance]*node

	compiled      map[identity]bool
	dynamicScopes map[dynamicScope]*dynamicScope // the results of extend
	dynamicWork   int

	unvalidated map[*url.URL]bool // see withoutValidation
	syntaxOnly  bool              // references are not resolved

	// pending are the $ref keywords to follow. They wait, so that a long chain of them does not deepen the stack.
	pending []pendingRef
	path    []string
	err     error
}

// instance is a subschema in a dynamic scope.
type instance struct {
	subschema identity
	dynamic   *dynamicScope
}

type pendingRef struct {
	from      *node
	reference string
	to        located
}

func newCompiler(x *index) *compiler {
	return &compiler{index: x, nodes: map[instance]*node{}, path: []string{"#"}, compiled: map[identity]bool{},
		dynamicScopes: map[dynamicScope]*dynamicScope{}, unvalidated: x.withoutValidation()}
}

func compile(document any, dependencies []serde.Dependency) (*node, error) {
	x, s, err := newIndex(document, dependencies)
	if err != nil {
		return nil, err
	}
	c := newCompiler(x)
	root := c.schema(document, s)
	for i := 0; i < len(c.pending) && c.err == nil; i++ {
		ref := c.pending[i]
		c.path = []string{ref.reference}
		ref.from.parts = []*node{c.schema(ref.to.value, ref.to.scope)}
	}
	return root, c.err
}

func (c *compiler) fail(keyword, format string, args ...any) {
	if c.err == nil {
		c.err = fmt.Errorf("%s: %s", serde.Abbreviate(strings.TrimSuffix(strings.Join(append(c.path, keyword), "/"), "/")),
			fmt.Sprintf(format, args...))
	}
}

// keywords is a subschema that is being compiled.
type keywords struct {
	*compiler
	serde.Object
	scope scope
}

// get returns a keyword's value if it is present, and reports a value of another type.
func get[T any](k keywords, keyword, what string) (T, bool) {
	value, present := k.Get(keyword)
	v, ok := value.(T)
	if present && !ok {
		k.fail(keyword, "must be %s, not %s", what, serde.Describe(value))
	}
	return v, ok
}

func (k keywords) has(names ...string) bool {
	return slices.ContainsFunc(k.Object, func(m serde.Member) bool { return slices.Contains(names, m.Name) })
}

func (k keywords) at(element string, value any) *node {
	k.path = append(k.path, element)
	defer func() { k.path = k.path[:len(k.path)-1] }()
	return k.schema(value, k.scope)
}

// one returns the subschema of a keyword, or nil.
func (k keywords) one(keyword string) *node {
	if value, ok := k.Get(keyword); ok {
		return k.at(keyword, value)
	}
	return nil
}

func (k keywords) list(keyword string) (nodes []*node) {
	values, _ := get[[]any](k, keyword, "an array of schemas")
	for i, value := range values {
		nodes = append(nodes, k.at(keyword+"/"+strconv.Itoa(i), value))
	}
	return nodes
}

func (k keywords) texts(keyword string, values []any) (texts []string) {
	for _, value := range values {
		text, ok := value.(string)
		if texts = append(texts, text); !ok {
			k.fail(keyword, "must contain strings, not %s", serde.Describe(value))
		}
	}
	return texts
}

func (c *compiler) schema(value any, s scope) *node {
	if _, ok := value.(metaschema); ok {
		return &node{kind: "true", isSchema: true}
	}
	o, isObject := value.(serde.Object)
	if accepts, ok := value.(bool); ok {
		return &node{kind: strconv.FormatBool(accepts)}
	} else if !isObject {
		c.fail("", "a schema must be an object or a boolean, not %s", serde.Describe(value))
	}
	if len(o) == 0 || c.err != nil {
		return &node{kind: "true"}
	}
	if own, ok := c.scopes[&o[0]]; ok {
		s.base, s.draft = own.base, own.draft
	}
	s.dynamic = c.extend(s.dynamic, s.base)
	key := instance{&o[0], s.dynamic}
	if n := c.nodes[key]; n != nil {
		return n
	}
	if c.compiled[&o[0]] && s.dynamic != nil {
		c.dynamicWork += len(serde.AppendJSON(nil, o))
	}
	c.compiled[&o[0]] = true
	k := keywords{c, o, s}
	if c.unvalidated[s.base] {
		k.Object = slices.DeleteFunc(slices.Clone(o), isValidationKeyword)
	}
	if c.syntaxOnly {
		k.checkDefinitions()
	}
	n := &node{kind: "allOf", parts: k.references(), hasDefault: k.has("default")}
	if c.nodes[key] = n; len(n.parts) > 0 && s.draft <= 7 {
		return n // these drafts ignore the keywords next to $ref
	}
	if s.draft > 7 && k.has("unevaluatedProperties", "unevaluatedItems") {
		n.unevaluated = map[string]*node{"object": k.one("unevaluatedProperties"), "array": k.one("unevaluatedItems")}
	}
	if n.parts = slices.Concat(k.types(n.unevaluated), k.enums(), n.parts, k.combinations()); len(n.parts) == 0 {
		n.kind = "true"
	}
	return n
}

func (k keywords) references() (parts []*node) {
	for _, keyword := range []string{"$ref", "$dynamicRef", "$recursiveRef"} {
		if reference, ok := get[string](k, keyword, "a string"); ok && !k.syntaxOnly {
			to, err := k.find(reference, k.scope)
			if err != nil {
				k.fail(keyword, "%v", err)
			}
			to = k.dynamicTarget(keyword, reference, to)
			to.scope.dynamic = k.scope.dynamic
			n := &node{kind: "allOf"}
			parts, k.pending = append(parts, n), append(k.pending, pendingRef{n, reference, to})
		}
	}
	return parts
}

func (k keywords) combinations() []*node {
	parts := k.list("allOf")
	for _, kind := range []string{"anyOf", "oneOf"} {
		if k.has(kind) {
			parts = append(parts, &node{kind: kind, parts: k.list(kind)})
		}
	}
	if k.has("not") {
		parts = append(parts, &node{kind: "not", parts: []*node{k.one("not")}})
	}
	if k.has("if") && k.scope.draft >= 7 {
		parts = append(parts, &node{kind: "if", parts: []*node{k.one("if"), orTrue(k.one("then")), orTrue(k.one("else"))}})
	}
	return parts
}

func orTrue(n *node) *node {
	if n == nil {
		return &node{kind: "true"}
	}
	return n
}

func (k keywords) enums() (parts []*node) {
	add := func(values ...any) {
		n := &node{kind: "enum", values: map[string]any{}}
		for _, v := range values {
			key := keyOf(v)
			n.values[key], n.keys = v, append(n.keys, key)
		}
		parts = append(parts, n)
	}
	if values, ok := get[[]any](k, "enum", "an array"); ok {
		add(values...)
	}
	if value, ok := k.Get("const"); ok {
		add(value)
	}
	return parts
}

// types returns the constraint of "type", with the keywords of each type that it allows.
func (k keywords) types(unevaluated map[string]*node) (parts []*node) {
	value, declared := k.Get("type")
	if !declared {
		for _, kind := range []string{"object", "array", "string", "number"} {
			if n := k.typed(kind); k.has(keywordsOf(kind)...) || unevaluated[kind] != nil {
				n.implicit, n.sealed, parts = true, unevaluated[kind], append(parts, n)
			}
		}
		return parts
	}
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	kinds := k.texts("type", list)
	for i, kind := range kinds {
		if !slices.Contains([]string{"object", "array", "string", "number", "integer", "boolean", "null"}, kind) {
			k.fail("type", "unknown type %s; use object, array, string, number, integer, boolean or null",
				serde.Describe(kind))
			break
		}
		if slices.Index(kinds, kind) == i {
			n := k.typed(kind)
			n.sealed, parts = unevaluated[kind], append(parts, n)
		}
	}
	return []*node{{kind: "anyOf", parts: parts}}
}

// boundsOf returns the keywords of a type that have a number as their value.
func boundsOf(kind string) []string {
	switch kind {
	case "object":
		return []string{"minProperties", "maxProperties"}
	case "array":
		return []string{"minItems", "maxItems", "minContains", "maxContains"}
	case "string":
		return []string{"minLength", "maxLength"}
	case "number", "integer":
		return []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"}
	}
	return nil
}

func keywordsOf(kind string) []string {
	switch kind {
	case "object":
		return append(boundsOf(kind), "properties", "patternProperties", "additionalProperties", "required",
			"propertyNames", "dependencies", "dependentRequired", "dependentSchemas")
	case "array":
		return append(boundsOf(kind), "items", "prefixItems", "additionalItems", "contains", "uniqueItems")
	case "string":
		return append(boundsOf(kind), "pattern")
	}
	return boundsOf(kind)
}

func (k keywords) typed(kind string) *node {
	n := &node{kind: kind}
	for _, keyword := range boundsOf(kind) {
		k.bound(n, keyword)
	}
	switch kind {
	case "object":
		k.object(n)
	case "array":
		k.array(n)
	case "integer": // Kafka Connect's converter puts the name of a logical type into the title
		n.declared = logical.Find(serde.Int64, dotted(textOf(k.Object, "title")))
	case "string":
		n.declared = logical.Find(serde.String, textOf(k.Object, "format"), dotted(textOf(k.Object, "title")))
		if source, ok := get[string](k, "pattern", "a string"); ok {
			n.pattern = k.pattern("pattern", source)
		}
	}
	return n
}

// dotted returns a title if it is a qualified name. An ordinary title, such as "date", declares no type.
func dotted(title string) string {
	if !strings.Contains(title, ".") {
		return ""
	}
	return title
}

func (k keywords) bound(n *node, keyword string) {
	value, _ := k.Get(keyword)
	if inclusive, ok := strings.CutPrefix(keyword, "exclusiveM"); ok && (value == true || value == false) { // draft 4
		if limit := n.bounds["m"+inclusive]; limit != nil && value == true {
			n.bounds[keyword] = limit
			delete(n.bounds, "m"+inclusive)
		}
		return
	}
	number, ok := get[json.Number](k, keyword, "a number")
	if !ok {
		return
	}
	switch exact := serde.Exact(number); {
	case exact == nil:
		k.fail(keyword, "the number %s is out of range", serde.Describe(number))
	case keyword == "multipleOf" && exact.Sign() <= 0:
		k.fail(keyword, "must be greater than 0, not %s", number)
	case !isNumeric(n.kind) && (!exact.IsInt() || exact.Sign() < 0):
		k.fail(keyword, "must be a whole number of at least 0, not %s", number)
	case n.bounds == nil:
		n.bounds = map[string]*big.Rat{keyword: exact}
	default:
		n.bounds[keyword] = exact
	}
}

func isNumeric(kind string) bool { return kind == "number" || kind == "integer" }

func (k keywords) pattern(keyword, source string) *pattern {
	p, err := newPattern(source)
	if err != nil {
		k.fail(keyword, "%v", err)
	}
	return p
}

func (k keywords) object(n *node) {
	properties, _ := get[serde.Object](k, "properties", "an object")
	for _, m := range properties {
		n.properties.add(m.Name, k.at("properties/"+m.Name, m.Value))
	}
	patterns, _ := get[serde.Object](k, "patternProperties", "an object")
	for _, m := range patterns {
		n.patterns = append(n.patterns,
			patternSchema{k.pattern("patternProperties", m.Name), k.at("patternProperties/"+m.Name, m.Value)})
	}
	// Draft 3 had "required": true inside a property, and schemas in registries still do.
	if value, _ := k.Get("required"); value != true && value != false {
		required, _ := get[[]any](k, "required", "an array of strings")
		n.required = k.texts("required", required)
	}
	n.rest, n.names = k.one("additionalProperties"), k.one("propertyNames")
	for _, keyword := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		dependents, _ := get[serde.Object](k, keyword, "an object")
		for _, m := range dependents {
			if names, ok := m.Value.([]any); ok {
				n.dependents.add(m.Name, &node{kind: "object", required: k.texts(keyword, names)})
			} else {
				n.dependents.add(m.Name, k.at(keyword+"/"+m.Name, m.Value))
			}
		}
	}
}

func (k keywords) array(n *node) {
	items, _ := k.Get("items")
	if _, isTuple := items.([]any); isTuple {
		n.prefix, n.rest = k.list("items"), k.one("additionalItems")
	} else { // also in draft 7, which applies to the schemas that generators write without $schema
		n.prefix, n.rest = k.list("prefixItems"), k.one("items")
	}
	n.contains = k.one("contains")
	n.unique, _ = get[bool](k, "uniqueItems", "a boolean")
}

package avro

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode"
	"unique"

	"sluice/core/serde"
	"sluice/core/serde/internal/logical"
)

const (
	// nameBytesMax limits a name with its namespace. A namespace is written once, but is part of every name in it.
	nameBytesMax = 1024
	// precisionMax limits decimals, as in PostgreSQL. One with more digits is treated as plain bytes.
	precisionMax = 1000
)

type parser struct {
	names    map[string]*node
	defined  map[string]*node // the current document's names, each with the type that it had before, or nil
	imported bool
	unions   []*node
}

func (p *parser) document(text string, imported bool) (*node, error) {
	p.defined, p.imported = map[string]*node{}, imported
	document, err := serde.ParseJSON(blankComments([]byte(text)))
	if err != nil {
		return nil, err
	}
	return p.parse(document, "")
}

// discardDocument undoes the definitions of the last document.
func (p *parser) discardDocument() {
	for name, previous := range p.defined {
		if p.names[name] = previous; previous == nil {
			delete(p.names, name)
		}
	}
}

// blankComments overwrites comments with spaces. Avro's Java library allows them, so schema files have them.
func blankComments(text []byte) []byte {
	for i, quoted := 0, false; i < len(text); i++ {
		var end string
		switch {
		case text[i] == '"':
			quoted = !quoted
		case quoted && text[i] == '\\':
			i++
		case !quoted && bytes.HasPrefix(text[i:], []byte("//")):
			end = "\n"
		case !quoted && bytes.HasPrefix(text[i:], []byte("/*")):
			end = "*/"
		}
		if end == "" {
			continue
		}
		_, after, _ := bytes.Cut(text[i+2:], []byte(end))
		for ; i < len(text)-len(after); i++ {
			if text[i] != '\n' {
				text[i] = ' '
			}
		}
		i--
	}
	return text
}

func isPrimitive(name string) bool {
	switch name {
	case "null", "boolean", "int", "long", "float", "double", "bytes", "string":
		return true
	}
	return false
}

func (p *parser) parse(document any, namespace string) (*node, error) {
	switch v := document.(type) {
	case string:
		return p.lookup(v, namespace)
	case []any:
		return p.union(v, namespace)
	case serde.Object:
		return p.object(v, namespace)
	}
	return nil, fmt.Errorf("a type must be a name, an object or an array, not %s", serde.Describe(document))
}

func (p *parser) lookup(name, namespace string) (*node, error) {
	if isPrimitive(name) {
		return &node{kind: name}, nil
	}
	for _, candidate := range []string{qualify(name, namespace), name} {
		if n := p.names[candidate]; n != nil {
			return n, nil
		}
	}
	return nil, fmt.Errorf("unknown type %s; define it before it is used, or reference the schema that defines it",
		serde.Describe(name))
}

// qualify returns the full name that a name has in a namespace.
func qualify(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return strings.TrimPrefix(name, ".")
	}
	return namespace + "." + name
}

func split(full string) (namespace, name string) {
	dot := strings.LastIndexByte(full, '.')
	return full[:max(dot, 0)], full[dot+1:]
}

func (p *parser) union(list []any, namespace string) (*node, error) {
	n := &node{kind: "union", index: map[string]int{}}
	for i, element := range list {
		b, err := p.parse(element, namespace)
		if err != nil {
			return nil, err
		}
		if b.kind == "union" {
			return nil, errors.New("a union cannot directly contain another union")
		}
		if _, repeated := n.index[b.label()]; repeated {
			return nil, fmt.Errorf("a union contains %s twice", b)
		}
		n.index[b.label()], n.branches = i, append(n.branches, b)
	}
	p.unions = append(p.unions, n)
	return n, nil
}

func (p *parser) object(o serde.Object, namespace string) (n *node, err error) {
	kind, err := required[string](o, "type", "a string")
	if err != nil {
		return nil, err
	}
	n = &node{kind: kind, props: without(o, "type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size",
		"items", "values")}
	switch kind {
	case "record", "error", "enum", "fixed":
		err = p.named(n, o, namespace)
	case "array", "map":
		key := map[string]string{"array": "items", "map": "values"}[kind]
		elem, ok := o.Get(key)
		if !ok {
			return nil, fmt.Errorf("a schema of type %q requires the attribute %q", kind, key)
		}
		n.elem, err = p.parse(elem, namespace)
	default:
		if !isPrimitive(kind) {
			return p.lookup(kind, namespace)
		}
	}
	n.setLogical()
	n.setDeclared()
	return n, err
}

func required[T any](o serde.Object, key, what string) (T, error) {
	value, present := o.Get(key)
	v, ok := value.(T)
	switch {
	case !present:
		return v, fmt.Errorf("%q is missing", key)
	case !ok:
		return v, fmt.Errorf("the attribute %q must be %s, not %s", key, what, serde.Describe(value))
	}
	return v, nil
}

// optionalText returns a member if it is a string, and otherwise nil.
func optionalText(o serde.Object, key string) any {
	value, _ := o.Get(key)
	if _, ok := value.(string); ok {
		return value
	}
	return nil
}

func without(o serde.Object, keys ...string) (rest serde.Object) {
	for _, m := range o {
		if !slices.Contains(keys, m.Name) {
			rest = append(rest, m)
		}
	}
	return rest
}

func stringList(o serde.Object, key string) (texts []string, err error) {
	list, err := required[[]any](o, key, "an array of strings")
	for _, element := range list {
		text, ok := element.(string)
		if !ok {
			return nil, fmt.Errorf("the attribute %q must contain strings, not %s", key, serde.Describe(element))
		}
		texts = append(texts, text)
	}
	return texts, err
}

func aliasesOf(o serde.Object) ([]string, error) {
	if _, ok := o.Get("aliases"); !ok {
		return nil, nil
	}
	return stringList(o, "aliases")
}

func checkName(name string) error {
	valid := name != "" && len(name) <= nameBytesMax
	for i, r := range name {
		valid = valid && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	if !valid {
		return fmt.Errorf("invalid name %s: use up to %d letters, digits and underscores, and do not begin with a digit",
			serde.Describe(name), nameBytesMax)
	}
	return nil
}

// named parses a record, enum or fixed. A type that a reference defines may be defined again in the same way.
func (p *parser) named(n *node, o serde.Object, namespace string) error {
	if err := n.setName(o, namespace); err != nil {
		return err
	}
	if _, twice := p.defined[n.full]; twice {
		return fmt.Errorf("type %q is defined twice; after its definition, use only its name", n.full)
	}
	previous := p.names[n.full]
	p.names[n.full], p.defined[n.full], n.imported = n, previous, p.imported
	var err error
	switch n.kind {
	case "enum":
		err = n.setSymbols(o)
	case "fixed":
		value, _ := o.Get("size")
		size, ok := serde.Integer(value)
		if n.size = int(size); !ok || size < 0 || size > math.MaxInt32 {
			err = errors.New(`"size" must be a number of bytes`)
		}
	default:
		n.kind, n.isError = "record", n.kind == "error"
		if err = p.fields(n, o); errors.As(err, new(*serde.FieldError)) {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	if shallow := (printer{normalize: true, shallow: true}); previous != nil && shallow.text(previous) != shallow.text(n) {
		return fmt.Errorf("type %q is defined differently in a referenced schema", n.full)
	}
	return nil
}

func (n *node) setName(o serde.Object, namespace string) error {
	name, err := required[string](o, "name", "a string")
	if err != nil {
		return fmt.Errorf("%s: %w", n.kind, err)
	}
	if own, ok := optionalText(o, "namespace").(string); ok {
		namespace = own
	}
	n.full, n.doc = qualify(name, namespace), optionalText(o, "doc")
	n.namespace, n.name = split(n.full)
	switch {
	case len(n.full) > nameBytesMax:
		return fmt.Errorf("the name %s is longer than %d bytes", serde.Describe(n.full), nameBytesMax)
	case isPrimitive(n.full):
		return fmt.Errorf("a type cannot have the name of the primitive type %q", n.full)
	case strings.HasPrefix(n.full, "."):
		return fmt.Errorf("invalid name %q: a namespace cannot begin with a dot", n.full)
	}
	if n.aliases, err = aliasesOf(o); err != nil {
		return fmt.Errorf("%s: %w", n, err)
	}
	return checkName(n.name)
}

func (n *node) setSymbols(o serde.Object) (err error) {
	if n.symbols, err = stringList(o, "symbols"); err != nil {
		return err
	}
	n.index, n.props, n.fallback = map[string]int{}, without(n.props, "default"), optionalText(o, "default")
	for i, symbol := range n.symbols {
		if err := checkName(symbol); err != nil {
			return err
		}
		if _, repeated := n.index[symbol]; repeated {
			return fmt.Errorf("symbol %q appears twice", symbol)
		}
		n.index[symbol] = i
	}
	if symbol, ok := n.fallback.(string); ok && !slices.Contains(n.symbols, symbol) {
		return fmt.Errorf("the enum's default %s is not one of the symbols", serde.Describe(symbol))
	}
	return nil
}

func (p *parser) fields(n *node, o serde.Object) error {
	list, err := required[[]any](o, "fields", "an array")
	if err != nil {
		return err
	}
	n.index = make(map[string]int, len(list))
	for i, element := range list {
		definition, _ := element.(serde.Object)
		name, err := required[string](definition, "name", "a string")
		if err == nil {
			err = checkName(name)
		}
		if err != nil {
			return fmt.Errorf("field %d: %w", i+1, err)
		}
		if _, repeated := n.index[name]; repeated {
			return fmt.Errorf("field %q appears twice", name)
		}
		f, err := p.field(definition, n.namespace)
		if err != nil {
			return serde.InField(name, err)
		}
		f.name, n.index[name], n.fields = name, i, append(n.fields, f)
	}
	n.fieldNames = unique.Make(strings.Join(slices.Sorted(maps.Keys(n.index)), " "))
	return nil
}

func (p *parser) field(o serde.Object, namespace string) (f *field, err error) {
	f = &field{doc: optionalText(o, "doc"), props: without(o, "name", "type", "doc", "default", "order", "aliases")}
	f.value, f.hasDefault = o.Get("default")
	if order, ok := o.Get("order"); ok {
		text, _ := order.(string)
		if f.order = strings.ToLower(text); !slices.Contains([]string{"ascending", "descending", "ignore"}, f.order) {
			return nil, fmt.Errorf(`"order" must be ascending, descending or ignore, not %s`, serde.Describe(order))
		}
	}
	if f.aliases, err = aliasesOf(o); err != nil {
		return nil, err
	}
	typ, ok := o.Get("type")
	if !ok {
		return nil, errors.New(`"type" is missing`)
	}
	f.typ, err = p.parse(typ, namespace)
	return f, err
}

// setDeclared recognises the other logical types, and the names that Kafka Connect's converter adds.
func (n *node) setDeclared() {
	name, _ := optionalText(n.props, "logicalType").(string)
	connectName, _ := optionalText(n.props, "connect.name").(string)
	if n.kind != "enum" && n.kind != "fixed" && (n.kind != "string" || name == "uuid" || name == "") {
		n.declared = logical.Find(kindOf(n), name, connectName, n.full)
	}
}

// setLogical recognises the logical types that change how a value is shown. An invalid one is ignored, as the
// specification requires.
func (n *node) setLogical() {
	logical, _ := optionalText(n.props, "logicalType").(string)
	switch n.kind + " " + strings.TrimPrefix(logical, "local-") {
	case "long timestamp-millis", "long timestamp-micros", "long timestamp-nanos":
		n.logical = strings.TrimPrefix(logical, "local-")
	case "int date":
		n.logical = "date"
	case "fixed uuid":
		if n.size == 16 {
			n.logical = "uuid"
		}
	case "bytes decimal", "fixed decimal":
		number := func(key string) int64 {
			value, _ := n.props.Get(key)
			i, _ := serde.Integer(value)
			return i
		}
		precision, scale := number("precision"), number("scale")
		if precision > 0 && precision <= precisionMax && scale >= 0 && scale <= precision && n.size <= precisionMax {
			n.logical, n.precision, n.scale = "decimal", int(precision), int(scale)
		}
	}
}

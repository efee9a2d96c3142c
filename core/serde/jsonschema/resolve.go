package jsonschema

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"sluice/core/serde"
)

const (
	// rootURL is the base of a schema without an $id. It only serves to resolve relative references.
	rootURL = "schema:///"
	// urlBytesMax limits $id and $ref, which are resolved against each other many times.
	urlBytesMax = 2048
)

// scope is what a subschema inherits from those around it.
type scope struct {
	base  *url.URL
	draft int // 4, 6, 7, 2019 or 2020

	dynamic *dynamicScope // only while compiling
}

// located is a part of a document.
type located struct {
	value any
	scope scope
}

// identity distinguishes an object that is not empty from all others.
type identity = *serde.Member

// index finds the subschemas that $ref can name.
type index struct {
	byURL   map[string]located // documents, subschemas with an $id, and anchors
	byName  map[string]located // references
	scopes  map[identity]scope
	members map[identity]map[string]any

	dynamicAnchors map[*url.URL]map[string]located // by resource
}

func newIndex(document any, dependencies []serde.Dependency) (*index, scope, error) {
	x := &index{map[string]located{}, map[string]located{}, map[identity]scope{}, map[identity]map[string]any{},
		map[*url.URL]map[string]located{}}
	base, _ := url.Parse(rootURL)
	root, err := x.addDocument(document, scope{base: base, draft: 7})
	if err != nil {
		return nil, scope{}, err
	}
	texts := serde.ByName(dependencies)
	for _, d := range dependencies {
		if _, done := x.byName[d.Name]; done {
			continue
		}
		if x.byName[d.Name], err = x.addReference(d.Name, texts[d.Name], root.scope); err != nil {
			return nil, scope{}, fmt.Errorf("reference %q: %w", d.Name, err)
		}
	}
	return x, root.scope, nil
}

func (x *index) addReference(name, text string, root scope) (located, error) {
	document, err := serde.ParseJSON([]byte(text))
	if err != nil {
		return located{}, err
	}
	if base, err := root.resolve(name); err == nil { // otherwise it is found by its name alone
		root.base = base
	}
	return x.addDocument(document, root)
}

func (x *index) addDocument(document any, s scope) (located, error) {
	address := withoutFragment(s.base)
	err := x.walk(document, s)
	if o, _ := document.(serde.Object); len(o) > 0 {
		s = x.scopes[&o[0]]
	}
	x.add(address, located{document, s})
	return located{document, s}, err
}

func (x *index) add(address string, l located) {
	if _, taken := x.byURL[address]; !taken {
		x.byURL[address] = l
	}
}

func (s scope) resolve(reference string) (*url.URL, error) {
	u, err := url.Parse(reference)
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid URL", serde.Describe(reference))
	}
	if u = s.base.ResolveReference(u); len(u.String()) > urlBytesMax {
		return nil, fmt.Errorf("the URL %s is longer than %d bytes", serde.Describe(reference), urlBytesMax)
	}
	return u, nil
}

func withoutFragment(u *url.URL) string {
	address, _, _ := strings.Cut(u.String(), "#")
	return address
}

func draftOf(address string, inherited int) int {
	for marker, draft := range map[string]int{"/draft-04/": 4, "/draft-06/": 6, "/draft-07/": 7, "/2019-09/": 2019,
		"/2020-12/": 2020} {
		if strings.Contains(address, "json-schema.org"+marker) || strings.Contains(address, "json-schema.org/draft"+marker) {
			return draft
		}
	}
	return inherited
}

// walk records the scope of each subschema, and those that have a name.
func (x *index) walk(value any, s scope) (err error) {
	list, _ := value.([]any)
	if o, _ := value.(serde.Object); len(o) > 0 {
		if s, err = x.enter(o, s); err != nil {
			return err
		}
		list = subschemas(o)
	}
	for _, element := range list {
		if err := x.walk(element, s); err != nil {
			return err
		}
	}
	return nil
}

func subschemas(o serde.Object) (list []any) {
	for _, m := range o {
		switch m.Name {
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
			inner, _ := m.Value.(serde.Object)
			for _, named := range inner {
				list = append(list, named.Value)
			}
		case "allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items", "prefixItems", "additionalItems", "contains",
			"additionalProperties", "propertyNames", "unevaluatedItems", "unevaluatedProperties":
			list = append(list, m.Value)
		}
	}
	return list
}

func (x *index) enter(o serde.Object, s scope) (scope, error) {
	if address := textOf(o, "$schema"); address != "" {
		s.draft = draftOf(address, s.draft)
	}
	id := textOf(o, "$id")
	if s.draft == 4 {
		id = cmp.Or(id, textOf(o, "id"))
	}
	anchors := []string{textOf(o, "$anchor"), textOf(o, "$dynamicAnchor")}
	if id != "" && (s.draft > 7 || textOf(o, "$ref") == "" || len(x.scopes) == 0) {
		u, err := s.resolve(id)
		if err != nil {
			return s, fmt.Errorf("$id: %w", err)
		}
		if anchors = append(anchors, u.Fragment); id[0] != '#' {
			u.Fragment, u.RawFragment = "", ""
			s.base = u
			x.add(u.String(), located{o, s})
		}
	}
	for _, anchor := range slices.DeleteFunc(anchors, func(a string) bool { return a == "" }) {
		x.add(withoutFragment(s.base)+"#"+anchor, located{o, s})
	}
	x.addDynamicAnchors(o, s)
	x.scopes[&o[0]] = s
	return s, nil
}

// find returns what a $ref names.
func (x *index) find(reference string, s scope) (located, error) {
	u, err := s.resolve(reference)
	if err != nil {
		return located{}, err
	}
	name, _, _ := strings.Cut(reference, "#")
	l, ok := x.byURL[withoutFragment(u)]
	if !ok {
		l, ok = x.byName[name]
	}
	switch {
	case !ok && u.Host == "json-schema.org" && u.Fragment == "" && strings.HasSuffix(u.Path, "/schema"):
		return located{metaschema{}, s}, nil
	case !ok && u.Host == "json-schema.org":
		return located{true, s}, nil // a part of a metaschema is not checked
	case !ok:
		return l, fmt.Errorf("%s refers to an unknown schema; "+
			"register the referenced schema, and add a reference with the name %s",
			serde.Describe(reference), serde.Describe(name))
	case u.Fragment == "":
	case u.Fragment[0] == '/':
		l, ok = x.follow(l, u.Fragment)
	default:
		l, ok = x.byURL[withoutFragment(l.scope.base)+"#"+u.Fragment]
	}
	if !ok {
		return l, fmt.Errorf("the reference target %s does not exist", serde.Describe(reference))
	}
	return l, nil
}

// follow evaluates a JSON pointer.
func (x *index) follow(l located, pointer string) (_ located, ok bool) {
	for token := range strings.SplitSeq(pointer[1:], "/") {
		switch v := l.value.(type) {
		case serde.Object:
			l.value, ok = x.member(v, strings.ReplaceAll(strings.ReplaceAll(token, "~1", "/"), "~0", "~"))
		case []any:
			i, err := strconv.Atoi(token)
			if ok = err == nil && i >= 0 && i < len(v); ok {
				l.value = v[i]
			}
		default:
			ok = false
		}
		if !ok {
			return l, pointer == "/"
		}
	}
	return l, true
}

// member is Object.Get in constant time, for the thousands of definitions that a schema can have.
func (x *index) member(o serde.Object, name string) (any, bool) {
	if len(o) == 0 {
		return nil, false
	}
	if x.members[&o[0]] == nil {
		x.members[&o[0]] = make(map[string]any, len(o))
		for _, m := range o {
			x.members[&o[0]][m.Name] = m.Value
		}
	}
	value, ok := x.members[&o[0]][name]
	return value, ok
}

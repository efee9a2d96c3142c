package conf

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const (
	// nodesMax limits the values of a document after its aliases are expanded. A file of bytesMax without aliases has
	// fewer.
	nodesMax = bytesMax / 2
	// depthMax is far above the nesting of any configuration. An anchor that contains itself has no end.
	depthMax = 32
	// problemsMax limits the problems that one error lists.
	problemsMax = 10
)

var (
	durationType    = reflect.TypeFor[time.Duration]()
	unmarshalerType = reflect.TypeFor[yaml.Unmarshaler]()
)

// normalizer prepares a YAML tree for decoding into a Go type. It converts sizes, durations and single values for
// lists, and describes everything that does not fit the type in the terms of the file.
type normalizer struct {
	problems []string
	known    int // fields that exist in the type
	visited  int
	depth    int
}

func (z *normalizer) report(n *yaml.Node, format string, args ...any) {
	if len(z.problems) < problemsMax {
		z.problems = append(z.problems, fmt.Sprintf("line %d: ", n.Line)+fmt.Sprintf(format, args...))
	}
}

func (z *normalizer) mismatch(n *yaml.Node, path string, why error) {
	if path == "" {
		path = "the file"
	}
	if n.Kind == yaml.ScalarNode && !secretName.MatchString(path) {
		path += ": " + strconv.Quote(redactValue(path, n.Value))
	}
	z.report(n, "%s: %v", path, why)
}

// normalize returns a converted copy of n, which is the value of the setting at path.
func (z *normalizer) normalize(n *yaml.Node, t reflect.Type, path string) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if z.visited++; z.visited > nodesMax {
		return n
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	custom := reflect.PointerTo(t).Implements(unmarshalerType)
	switch {
	case n.ShortTag() == "!!null", t.Kind() == reflect.Interface, t == reflect.TypeFor[yaml.Node]():
		return n
	case custom && (t.Kind() != reflect.Struct || n.Kind != yaml.MappingNode):
		return n
	case t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time](), t.Kind() == reflect.Map:
		return z.mapping(n, t, path, custom)
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		items := n.Content
		if n.Kind != yaml.SequenceNode {
			items = []*yaml.Node{n}
		}
		list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Line: n.Line, Column: n.Column}
		for i, item := range items {
			list.Content = append(list.Content, z.normalize(item, t.Elem(), fmt.Sprintf("%s[%d]", path, i)))
		}
		return list
	}
	out, err := scalar(n, t, path)
	if err != nil {
		z.mismatch(n, path, err)
	}
	return out
}

// mapping normalizes the fields of a struct or the values of a map. A type with its own UnmarshalYAML decides itself
// about the fields that its struct does not have.
func (z *normalizer) mapping(n *yaml.Node, t reflect.Type, path string, custom bool) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	var fields map[string]reflect.Type
	var others reflect.Type // the type of all other keys
	if t.Kind() == reflect.Map {
		others = t.Elem()
	} else {
		fields, others = fieldsOf(t)
	}
	z.depth++
	defer func() { z.depth-- }()
	switch z.visited++; {
	case z.visited > nodesMax:
		return n
	case z.depth > depthMax:
		top, _, _ := strings.Cut(path, ".")
		z.mismatch(n, top, errors.New("is nested too deeply"))
		return n
	case n.Kind != yaml.MappingNode:
		z.mismatch(n, path, fmt.Errorf("must be a mapping (name: value)%s", known(" with any of these fields: ", fields)))
		return n
	}
	out := *n
	out.Content = slices.Clone(n.Content)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], &out.Content[i+1]
		within := strings.TrimPrefix(path+"."+key.Value, ".")
		switch field := fields[key.Value]; {
		case key.ShortTag() == "!!merge":
			sources := []*yaml.Node{*value}
			if (*value).Kind == yaml.SequenceNode {
				sources = slices.Clone((*value).Content)
			}
			for j, source := range sources {
				sources[j] = z.mapping(source, t, path, custom)
			}
			*value = &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: sources}
		case field != nil:
			z.known++
			*value = z.normalize(*value, field, within)
		case others != nil:
			*value = z.normalize(*value, others, within)
		case !custom:
			z.report(key, "unknown field %q (%s)", key.Value, known("known: ", fields))
		}
	}
	return &out
}

// known lists the names of fields after a prefix, or returns "" if there are none.
func known(prefix string, fields map[string]reflect.Type) string {
	if len(fields) == 0 {
		return ""
	}
	return prefix + strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
}

// scalar converts a duration or a size, and checks that any other value fits its type. An integer setting is a size if
// its name contains "bytes".
func scalar(n *yaml.Node, t reflect.Type, path string) (*yaml.Node, error) {
	out, zero := *n, reflect.Zero(t)
	integer := zero.CanInt() || zero.CanUint()
	size := integer && strings.Contains(strings.ToLower(path[strings.LastIndex(path, ".")+1:]), "bytes")
	switch {
	case t == durationType:
		d, err := ParseDuration(n.Value)
		out.Value, out.Tag = d.String(), "!!str"
		return &out, err
	case size && (n.ShortTag() == "!!str" || n.Kind != yaml.ScalarNode):
		bytes, err := ParseSize(n.Value)
		if err != nil {
			return n, err
		}
		out.Value, out.Tag, out.Style = strconv.FormatInt(bytes, 10), "!!int", 0
	}
	switch {
	case out.Decode(reflect.New(t).Interface()) == nil:
		return &out, nil
	case integer && out.ShortTag() == "!!int":
		return n, errors.New("is out of range")
	case integer:
		return n, errors.New("must be a whole number")
	case zero.CanFloat():
		return n, errors.New("must be a number")
	case t.Kind() == reflect.Bool:
		return n, errors.New("must be true or false")
	case n.Kind != yaml.ScalarNode:
		return n, errors.New("must be a single value; quote text that begins with { or [")
	}
	return n, errors.New("is not a valid value")
}

// fieldsOf returns the fields of a struct by their YAML names, and the element type of its inline map, if it has one.
func fieldsOf(t reflect.Type) (fields map[string]reflect.Type, others reflect.Type) {
	fields = map[string]reflect.Type{}
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		inline, inner := strings.Contains(options, "inline"), f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		switch {
		case !f.IsExported() && !f.Anonymous || name == "-":
		case inline && inner.Kind() == reflect.Map:
			others = inner.Elem()
		case inline:
			nested, rest := fieldsOf(inner)
			if maps.Copy(fields, nested); rest != nil {
				others = rest
			}
		case name == "":
			fields[strings.ToLower(f.Name)] = f.Type
		default:
			fields[name] = f.Type
		}
	}
	return fields, others
}

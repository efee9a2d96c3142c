package yamlfile

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

const (
	// nodesMax limits the values of a document after its aliases are expanded. A file of 4 MiB without aliases has
	// fewer.
	nodesMax = 2 << 20
	// depthMax is far above the nesting of any configuration. An anchor that contains itself has no end.
	depthMax = 32
	// problemsMax limits the problems that one error lists, and the warnings about one file.
	problemsMax = 10
)

var (
	durationType    = reflect.TypeFor[time.Duration]()
	unmarshalerType = reflect.TypeFor[yaml.Unmarshaler]()
	// secretName matches the settings whose values no message shows.
	secretName = regexp.MustCompile(
		`(?i)(password|passphrase|secret|token|credentials?|api-?key|authorization|cookie)$`)
)

// normalizer prepares a YAML tree for decoding into a Go value. It converts scalars and single values for lists, and
// describes everything that does not fit the type in the terms of the file.
type normalizer struct {
	Report
	source   []string
	redact   func(path, value string) string
	problems []string
	visited  int
	depth    int
}

func (z *normalizer) report(n *yaml.Node, format string, args ...any) {
	if len(z.problems) < problemsMax {
		z.problems = append(z.problems, fmt.Sprintf("line %d: ", n.Line)+fmt.Sprintf(format, args...))
	}
}

func (z *normalizer) mismatch(n *yaml.Node, path string, why error) {
	z.report(n, "%s: %v", z.describe(n, path), why)
}

// warn does nothing if why is empty. It omits the value, which may be a secret of any kind.
func (z *normalizer) warn(n *yaml.Node, path, why string) {
	if why != "" && len(z.Warnings) < problemsMax {
		z.Warnings = append(z.Warnings, fmt.Sprintf("line %d: %s: %s", n.Line, path, why))
	}
}

// describe names a setting and, unless it is secret, its value.
func (z *normalizer) describe(n *yaml.Node, path string) string {
	if path == "" {
		path = "the file"
	}
	switch {
	case n.Kind != yaml.ScalarNode || secretName.MatchString(path):
		return path
	case z.redact != nil:
		return path + ": " + strconv.Quote(z.redact(path, n.Value))
	}
	return path + ": " + strconv.Quote(n.Value)
}

func (z *normalizer) line(n *yaml.Node) string {
	if n.Line < 1 || n.Line > len(z.source) {
		return ""
	}
	return z.source[n.Line-1]
}

// normalize returns a converted copy of n, which is the value of the setting at path. v is the setting's default.
func (z *normalizer) normalize(n *yaml.Node, v reflect.Value, path string) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if z.visited++; z.visited > nodesMax {
		return n
	}
	v = indirect(v)
	t := v.Type()
	custom := reflect.PointerTo(t).Implements(unmarshalerType)
	switch tag := n.ShortTag(); {
	case !strings.HasPrefix(tag, "!!") && tag != "!": // the library would drop the tag, which is often the whole value
		z.report(n, "%s: YAML tags are not supported: quote a value that begins with !", path)
		return n
	case tag == "!!null":
		z.warn(n, path, emptyDoubt(n, v, z.line(n)))
		return n
	case t.Kind() == reflect.Interface, t == reflect.TypeFor[yaml.Node]():
		return n
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return z.list(n, t.Elem(), path)
	case custom && (t.Kind() != reflect.Struct || n.Kind != yaml.MappingNode):
		return n
	case t.Kind() == reflect.Struct && t != reflect.TypeFor[time.Time](), t.Kind() == reflect.Map:
		return z.mapping(n, v, path, custom)
	}
	out, err := scalar(n, t, path)
	if err != nil {
		z.mismatch(n, path, err)
	}
	z.warn(n, path, doubt(n, t, path, z.line(n)))
	return out
}

// indirect follows pointers. A nil pointer stands for the zero value.
func indirect(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		if v.IsNil() {
			v = reflect.New(v.Type().Elem())
		}
		v = v.Elem()
	}
	return v
}

// list normalizes the items of a list, or a single value in its place.
func (z *normalizer) list(n *yaml.Node, element reflect.Type, path string) *yaml.Node {
	items := n.Content
	if n.Kind != yaml.SequenceNode {
		items = []*yaml.Node{n}
	}
	if isCommaList(n) {
		z.warn(n, path, "is read as one value: write a list in brackets, such as [a, b], "+
			"or quote the value if the comma belongs to it")
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Line: n.Line, Column: n.Column}
	for _, item := range items {
		if item.ShortTag() == "!!null" && element.Kind() != reflect.Pointer { // the library would drop it
			z.warn(item, path, `an empty item is ignored: remove it, or quote a value such as "#" or "null"`)
			continue
		}
		within := fmt.Sprintf("%s[%d]", path, len(list.Content))
		z.Lines[within] = item.Line
		list.Content = append(list.Content, z.normalize(item, reflect.Zero(element), within))
	}
	return list
}

// mapping normalizes the fields of a struct or the values of a map. A type with its own UnmarshalYAML decides itself
// about the fields that its struct does not have.
func (z *normalizer) mapping(n *yaml.Node, v reflect.Value, path string, custom bool) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	var fields map[string]reflect.Value
	var others reflect.Type // the type of all other keys
	if v.Kind() == reflect.Map {
		others = v.Type().Elem()
	} else {
		fields, others = fieldsOf(v)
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
		names := known(" with any of these fields: ", fields)
		z.mismatch(n, path, fmt.Errorf("must be a mapping (name: value)%s", names))
		return n
	}
	out := *n
	out.Content = slices.Clone(n.Content)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], &out.Content[i+1]
		within := strings.TrimPrefix(path+"."+key.Value, ".")
		stray := n.Style&yaml.FlowStyle != 0 && (*value).ShortTag() == "!!null" && (*value).Value == ""
		switch field := fields[key.Value]; {
		case key.ShortTag() == "!!merge":
			sources := []*yaml.Node{*value}
			if (*value).Kind == yaml.SequenceNode {
				sources = slices.Clone((*value).Content)
			}
			for j, source := range sources {
				sources[j] = z.mapping(source, v, path, custom)
			}
			*value = &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq", Content: sources}
		case strings.HasPrefix(key.Value, "\u00a0"):
			z.report(key, "%v", errHardSpace)
		case field.IsValid():
			z.Fit++
			z.Lines[within] = key.Line
			*value = z.normalize(*value, field, within)
		case others != nil:
			if z.Lines[within] = key.Line; stray {
				z.warn(key, path, "an entry has no value: "+flowAdvice)
			}
			*value = z.normalize(*value, reflect.Zero(others), within)
		case custom:
		case stray:
			z.report(key, "unknown field %q: %s", key.Value, flowAdvice)
		case fields[strings.Split(key.Value, ".")[0]].IsValid():
			z.report(key, "unknown field %q: a dot in the manual stands for nesting, as in a: {b: 1}", key.Value)
		default:
			z.report(key, "unknown field %q (%s)", key.Value, known("known: ", fields))
		}
	}
	if hasEmptyFilters(n, path) {
		z.warn(n, path, "has no publish or subscribe filter, which does not deny access: "+
			"list the topics that it may use, or remove the user")
	}
	return &out
}

const flowAdvice = "within {}, a comma ends a value and a colon needs a space after it; " +
	"use a decimal point, and quote text with a comma"

// hasEmptyFilters reports whether a user has lists of permitted topics that are all empty, and so count as absent.
func hasEmptyFilters(n *yaml.Node, path string) (empty bool) {
	for i := 0; i+1 < len(n.Content) && strings.HasPrefix(path, "users["); i += 2 {
		if key, value := n.Content[i].Value, n.Content[i+1]; key == "publish" || key == "subscribe" {
			if empty = len(value.Content) == 0 && (value.Value == "" || value.ShortTag() == "!!null"); !empty {
				break
			}
		}
	}
	return empty
}

// known lists the names of fields after a prefix, or returns "" if there are none.
func known(prefix string, fields map[string]reflect.Value) string {
	if len(fields) == 0 {
		return ""
	}
	return prefix + strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
}

// fieldsOf returns the fields of a struct by their YAML names, and the element type of its inline map, if it has one.
func fieldsOf(v reflect.Value) (fields map[string]reflect.Value, others reflect.Type) {
	fields = map[string]reflect.Value{}
	for f, value := range v.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		inline := strings.Contains(options, "inline")
		switch {
		case !f.IsExported() && !f.Anonymous || name == "-":
		case inline && indirect(value).Kind() == reflect.Map:
			others = indirect(value).Type().Elem()
		case inline:
			nested, rest := fieldsOf(indirect(value))
			if maps.Copy(fields, nested); rest != nil {
				others = rest
			}
		case name == "":
			fields[strings.ToLower(f.Name)] = value
		default:
			fields[name] = value
		}
	}
	return fields, others
}

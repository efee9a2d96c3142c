// Package conf reads YAML configuration files over their defaults and validates them. An unknown setting is an error.
// Sizes and durations may have units (20GB, 7d), and a single value may stand for a list. It also prints
// configurations, with their secrets redacted.
//
// A file describes one process: any type with YAML tags and a Validate method.
package conf

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// bytesMax bounds a configuration file: routing rules of a large gateway take some hundred KB.
const bytesMax = 4 << 20

// Redacted stands for a secret in printed configuration.
const Redacted = "<redacted>"

// ErrInvalid is wrapped by every error about what a file says, as opposed to errors of reading it.
var ErrInvalid = errors.New("invalid configuration")

// Validator is a configuration that can tell what is wrong with it: an error that names field and value.
type Validator interface{ Validate() error }

// Load reads the file over what into already holds (its defaults) and validates the result.
// Every error begins with the file's name.
func Load(name string, into Validator) error {
	file, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, bytesMax+1))
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}
	if len(text) > bytesMax {
		return invalid(name, fmt.Sprintf("longer than %d bytes", bytesMax))
	}
	return Parse(name, text, into)
}

// Parse is Load with the file's text already read.
func Parse(name string, text []byte, into Validator) error {
	var document yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(&document); err != nil && !errors.Is(err, io.EOF) {
		return invalid(name, explain(err))
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return invalid(name, "has more than one YAML document")
	}
	for _, root := range document.Content {
		var z normalizer
		root = z.normalize(root, reflect.TypeOf(into), "")
		if z.visited > nodesMax {
			return invalid(name, "has too many values after its YAML aliases (*name) are expanded")
		}
		if len(z.problems) > 0 {
			return invalid(name, strings.Join(z.problems, "; "))
		}
		if err := root.Decode(into); err != nil {
			return invalid(name, explain(err))
		}
	}
	if err := into.Validate(); err != nil {
		return invalid(name, err.Error())
	}
	return nil
}

// problem is an error whose text is for the person who wrote the file.
type problem struct{ text string }

func (p problem) Error() string { return p.text }
func (p problem) Unwrap() error { return ErrInvalid }

func invalid(name, text string) error { return problem{name + ": " + text} }

var (
	unknownField = regexp.MustCompile(`field (\S+) not found in type \S+`)
	wrongType    = regexp.MustCompile("cannot unmarshal !!\\w+( `.*`)? into .+")
)

// explain removes Go's types from the errors that the normalizer leaves to the decoder: those of types with their own
// UnmarshalYAML.
func explain(err error) string {
	typed, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return strings.TrimPrefix(err.Error(), "yaml: ")
	}
	var lines []string
	for _, e := range typed.Errors {
		e = unknownField.ReplaceAllString(e, `unknown field "$1"`)
		lines = append(lines, wrongType.ReplaceAllString(e, "the value$1 has the wrong type"))
	}
	return strings.Join(lines, "; ")
}

// Names returns the top-level settings of a configuration, sorted.
func Names(v any) []string {
	fields, _ := fieldsOf(reflect.Indirect(reflect.ValueOf(v)).Type())
	return slices.Sorted(maps.Keys(fields))
}

// Fit returns how well a file fits a kind of configuration: its settings that exist there, at any depth, minus those
// that do not or that have the wrong type.
func Fit(text []byte, kind Validator) int {
	var document yaml.Node
	var z normalizer
	if yaml.Unmarshal(text, &document) == nil && len(document.Content) > 0 {
		z.normalize(document.Content[0], reflect.TypeOf(kind), "")
	}
	return z.known - len(z.problems)
}

// Print writes the configuration as YAML with its secrets redacted.
func Print(w io.Writer, v any) error {
	node, err := Node(v)
	if err != nil {
		return err
	}
	e := yaml.NewEncoder(w)
	e.SetIndent(2)
	if err := e.Encode(node); err != nil {
		return fmt.Errorf("print configuration: %w", err)
	}
	return e.Close()
}

// Node returns the configuration as a YAML tree with its secrets redacted.
func Node(v any) (*yaml.Node, error) {
	var node yaml.Node
	if err := node.Encode(v); err != nil {
		return nil, fmt.Errorf("print configuration: %w", err)
	}
	redact(&node)
	return &node, nil
}

// secretName matches the names of values that must not be shown. Names of files that hold secrets are shown.
var secretName = regexp.MustCompile(`(?i)(password|passphrase|secret|token|credentials?|api-?key|privatekey|authorization|cookie)$`)

// secretPlace stands in a template where a secret is put in, as in "Bearer {secret}".
const secretPlace = "{secret}"

// userinfo matches the password of a URL.
var userinfo = regexp.MustCompile(`(://[^/:@\s]*):[^/@\s]*@`)

func redact(n *yaml.Node) {
	if n.Kind == yaml.ScalarNode {
		n.Value = userinfo.ReplaceAllString(n.Value, "${1}:"+Redacted+"@")
	}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && secretName.MatchString(n.Content[i-1].Value) && child.Value != "" && !strings.Contains(child.Value, secretPlace) {
			*child = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: Redacted}
			continue
		}
		redact(child)
	}
}

// Secret returns the name of the first setting in a file's text that holds a secret, "" when there is none.
func Secret(text []byte) string {
	var document yaml.Node
	if yaml.Unmarshal(text, &document) != nil {
		return "" // whoever reads it will say what is wrong
	}
	return secretIn(&document, "")
}

func secretIn(n *yaml.Node, path string) string {
	if n.Kind == yaml.ScalarNode && userinfo.MatchString(n.Value) {
		return strings.TrimPrefix(path, ".")
	}
	for i, child := range n.Content {
		within := path
		if n.Kind == yaml.MappingNode {
			if i%2 == 0 {
				continue
			}
			name := n.Content[i-1].Value
			if within += "." + name; secretName.MatchString(name) && child.Value != "" {
				return strings.TrimPrefix(within, ".")
			}
		}
		if found := secretIn(child, within); found != "" {
			return found
		}
	}
	return ""
}

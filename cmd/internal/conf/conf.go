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
	if path := findSetting(text, func(_, value string) bool { return redactedPart.MatchString(value) }); path != "" {
		return invalid(name, path+": was redacted by `sluice config print`: set the real value")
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

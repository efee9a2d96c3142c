// Package yamlfile is the loader of all YAML files that people write. Packages outside core reach it through
// decode.YAML.
//
// A value means what was typed: numbers are decimal, whether or not they are quoted or have leading zeros, sizes and
// durations may have units, a single value may stand for a list, and ~/ in a file name is the home directory. What does
// not fit its setting is an error with the line and the fix. What is valid but probably not meant is a warning, because
// a file that an earlier release accepted must not keep a program from starting.
//
// The loader never repairs a file's syntax, so other readers of the same text see the same settings.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Report describes a decoded file. It is also filled, as far as possible, if the file has errors.
type Report struct {
	// Lines has the line of each known setting and list item by its path, such as routing[0].topic.
	Lines map[string]int
	// Fit is the number of fields that exist in the type, minus the number of problems.
	Fit int
	// Warnings describe values that are valid but probably not meant.
	Warnings []string
}

// Decode reads text over the defaults in the struct that into points to. redact, if not nil, returns a value without
// its secrets, for messages.
func Decode(text []byte, into any, redact func(path, value string) string) (Report, error) {
	root, err := parse(text)
	if err != nil || root == nil {
		return Report{}, err
	}
	z := normalizer{source: splitLines(text), redact: redact}
	z.Lines = map[string]int{}
	root = z.normalize(root, reflect.ValueOf(into), "")
	z.Fit -= len(z.problems)
	switch {
	case z.visited > nodesMax:
		return z.Report, errors.New("has too many values after its YAML aliases (*name) are expanded")
	case len(z.problems) > 0:
		return z.Report, errors.New(strings.Join(z.problems, "; "))
	}
	return z.Report, explain(root.Decode(into))
}

// Value converts the text of a flag or an environment variable by the rules for a setting of that name.
func Value(name, text string, into any) error {
	n, err := scalar(&yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}, reflect.TypeOf(into).Elem(), name)
	if err != nil {
		return err
	}
	return n.Decode(into)
}

// parse returns the root of the file's only document, or nil if it is empty.
func parse(text []byte) (*yaml.Node, error) {
	var first yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(text))
	err := d.Decode(&first)
	for err == nil {
		var next yaml.Node
		if err = d.Decode(&next); err == nil && next.Content[0].ShortTag() != "!!null" {
			return nil, fmt.Errorf("line %d: the file has more than one YAML document: "+
				"remove the line with ---, and merge the settings", next.Line)
		}
	}
	switch {
	case !errors.Is(err, io.EOF):
		return nil, explainSyntax(err, text)
	case len(first.Content) == 0:
		return nil, nil
	}
	return first.Content[0], nil
}

var (
	unknownField = regexp.MustCompile(`field (\S+) not found in type \S+`)
	wrongType    = regexp.MustCompile("cannot unmarshal !!\\w+( `.*`)? into .+")
)

// explain removes Go's types from the errors that the normalizer leaves to the decoder: those of types with their own
// UnmarshalYAML.
func explain(err error) error {
	typed, ok := errors.AsType[*yaml.TypeError](err)
	switch {
	case err == nil:
		return nil
	case !ok:
		return errors.New(strings.TrimPrefix(err.Error(), "yaml: "))
	}
	var lines []string
	for _, e := range typed.Errors {
		e = unknownField.ReplaceAllString(e, `unknown field "$1"`)
		lines = append(lines, wrongType.ReplaceAllString(e, "the value$1 has the wrong type"))
	}
	return errors.New(strings.Join(lines, "; "))
}

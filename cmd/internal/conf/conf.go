// Package conf reads configuration files over their defaults with decode.YAML, and validates them. It applies the same
// rules to flags, and prints configurations with their secrets redacted.
//
// A file describes one process: any type with YAML tags and a Validate method.
package conf

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"sluice/core/payload/decode"
)

// bytesMax bounds a configuration file: routing rules of a large gateway take some hundred KB.
// Limit: Size of a configuration file.
const bytesMax = 4 << 20

// Redacted stands for a secret in printed configuration.
const Redacted = "<redacted>"

// ErrInvalid is wrapped by every error about what a file says, as opposed to errors of reading it.
var ErrInvalid = errors.New("invalid configuration")

// Validator is a configuration that can tell what is wrong with it: an error that names field and value.
type Validator interface{ Validate() error }

// Load reads the file over what into already holds (its defaults) and validates the result.
// Every error begins with the file's name.
func Load(name string, into Validator) error { return LoadAndWarn(name, into, func(string) {}) }

// WarnTo returns a function that prints warnings.
func WarnTo(w io.Writer) func(string) {
	return func(warning string) { _, _ = fmt.Fprintln(w, "warning:", warning) }
}

// LoadAndWarn is Load that also reports the values that are valid but probably not meant.
func LoadAndWarn(name string, into Validator, warn func(string)) error {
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
	return ParseAndWarn(name, text, into, warn)
}

// Parse is Load with the file's text already read.
func Parse(name string, text []byte, into Validator) error {
	return ParseAndWarn(name, text, into, func(string) {})
}

// ParseAndWarn is LoadAndWarn with the file's text already read.
func ParseAndWarn(name string, text []byte, into Validator, warn func(string)) error {
	report, err := decode.YAML(text, into, redactValue)
	if err != nil {
		return invalid(name, err.Error())
	}
	for _, warning := range append(report.Warnings, secretFileWarnings(text)...) {
		warn(name + ": " + warning)
	}
	if err := into.Validate(); err != nil {
		return invalid(name, withLines(err.Error(), report.Lines))
	}
	if path := findSetting(text, func(_, value string) bool { return redactedPart.MatchString(value) }); path != "" {
		return invalid(name, path+": was redacted by `sluice config print`: set the real value")
	}
	return nil
}

// settingFirst matches an error of Validate, which begins with the path of a setting.
var settingFirst = regexp.MustCompile(`(?m)^([\w.\[\]]+):.*$`)

// withLines adds its line to each error about a setting that the file has.
func withLines(errs string, lines map[string]int) string {
	return settingFirst.ReplaceAllStringFunc(errs, func(one string) string {
		parts := strings.Split(one, ": ") // the key of a map may follow the path
		line := cmp.Or(lines[strings.Join(parts[:min(2, len(parts))], ".")], lines[parts[0]])
		if line > 0 && !strings.Contains(one, "line ") {
			return fmt.Sprintf("%s (line %d)", one, line)
		}
		return one
	})
}

// problem is an error whose text is for the person who wrote the file.
type problem struct{ text string }

func (p problem) Error() string { return p.text }
func (p problem) Unwrap() error { return ErrInvalid }

func invalid(name, text string) error { return problem{name + ": " + text} }

// Fit returns how well a file fits a kind of configuration: its settings that exist there, at any depth, minus those
// that do not or that have the wrong type. It overwrites kind.
func Fit(text []byte, kind any) int {
	report, _ := decode.YAML(text, kind, nil) // the problems are counted
	return report.Fit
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

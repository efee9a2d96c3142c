package yamlfile

import (
	"errors"
	"fmt"
	"math/big"
	"os"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

var (
	leadingZeros = regexp.MustCompile(`^([-+]?)0[0_]*(\d)`)
	// grouped matches digits in groups of three. A single point or comma could also be a decimal separator.
	grouped      = regexp.MustCompile(`^[-+]?[1-9]\d{0,2}([.,' \x{a0}\x{202f}]\d{3})+$`)
	decimalComma = regexp.MustCompile(`^[-+]?\d+,\d+$`)
	// fileSetting matches the settings and flags that name a file or a directory.
	fileSetting = regexp.MustCompile(`(?i)(^|[.-])(data|\w*dir|\w*file|\w*ca|cert|tls[.-]key|map|mappings|users|` +
		`devices|location|revocationList|keys|config|profiles?|scenario|sign|write-to)$`)
)

// scalar converts a value to the form in which the YAML library reads it as it was meant, and checks that it fits its
// type. An integer setting is a size if its name contains "bytes".
func scalar(n *yaml.Node, t reflect.Type, path string) (*yaml.Node, error) {
	out, zero := *n, reflect.Zero(t)
	var err error
	switch {
	case t == durationType:
		d, err := ParseDuration(n.Value)
		out.Value, out.Tag = d.String(), "!!str"
		return &out, err
	case zero.CanInt() || zero.CanUint():
		size := strings.Contains(strings.ToLower(path[strings.LastIndex(path, ".")+1:]), "bytes")
		if out, err = integer(n.Value, size); err == nil && out.Decode(reflect.New(t).Interface()) != nil {
			err = errors.New("is out of range")
		}
		return &out, err
	case zero.CanFloat():
		if out = number(n.Value); isNumber(&out) {
			return &out, nil
		} else if decimalComma.MatchString(out.Value) || grouped.MatchString(out.Value) {
			return n, errors.New("must be a number with a decimal point and no thousands separators, such as 1500.5")
		}
		return n, errors.New("must be a number")
	case t.Kind() == reflect.Bool:
		out = yaml.Node{Kind: yaml.ScalarNode, Value: strings.ToLower(strings.TrimSpace(n.Value))}
		if out.ShortTag() == "!!null" || out.Decode(new(bool)) != nil {
			return n, errors.New("must be true or false")
		}
	case n.Kind != yaml.ScalarNode:
		return n, errors.New("must be a single value; quote text that begins with { or [, " +
			"or that has a space after a colon")
	case t.Kind() == reflect.String && isHomePath(path, n.Value) && !exists(n.Value):
		home, err := os.UserHomeDir()
		if err != nil {
			return n, errors.New("there is no home directory for ~, because HOME is not set: write the full path")
		}
		out.Value = home + n.Value[1:]
	case out.Decode(reflect.New(t).Interface()) != nil:
		return n, errors.New("is not a valid value")
	}
	return &out, nil
}

// number returns a node for the text without its quotes and leading zeros. The YAML library reads 010 as octal.
func number(text string) yaml.Node {
	text = strings.Replace(strings.TrimSpace(text), "\u2212", "-", 1)
	return yaml.Node{Kind: yaml.ScalarNode, Value: leadingZeros.ReplaceAllString(text, "$1$2")}
}

func isNumber(n *yaml.Node) bool { return n.ShortTag() == "!!int" || n.ShortTag() == "!!float" }

// integer accepts whole numbers only. The YAML library would drop a fraction.
func integer(text string, size bool) (yaml.Node, error) {
	n := number(text)
	switch {
	case n.ShortTag() == "!!int":
	case grouped.MatchString(n.Value):
		return n, errors.New("must be a whole number without separators, such as 20000")
	case n.ShortTag() == "!!float":
		exact, ok := new(big.Rat).SetString(strings.ReplaceAll(n.Value, "_", ""))
		if !ok || !exact.IsInt() {
			return n, errors.New("must be a whole number")
		} else if !exact.Num().IsInt64() && !exact.Num().IsUint64() {
			return n, errors.New("is out of range")
		}
		n.Value = exact.Num().String()
	case size:
		bytes, err := ParseSize(n.Value)
		n.Value = strconv.FormatInt(bytes, 10)
		return n, err
	default:
		return n, errors.New("must be a whole number")
	}
	return n, nil
}

func isHomePath(path, value string) bool {
	return (value == "~" || strings.HasPrefix(value, "~/")) && fileSetting.MatchString(path)
}

// exists finds what an earlier release, which did not expand ~, has created in a directory of that name.
func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

var (
	typographicQuotes = regexp.MustCompile(`^[“”„‘’‚«].*[“”‘’»]$|^[“„‘«][^“”‘’»]*$`)
	invisibleEnd      = regexp.MustCompile(`^[\x{a0}\x{200b}\x{feff}]|[\x{a0}\x{200b}\x{feff}]$`)
	variable          = regexp.MustCompile(`\$\{[A-Z][A-Z0-9_]+(:-[^}]*)?\}|^\$[A-Z][A-Z0-9_]+$|^\$HOME/`)
	bitRate           = regexp.MustCompile(`^[\d. ]+[kKMG]b/s$`)
	// hashValue matches a line that ends in a word that begins with #, such as an MQTT filter or a Slack channel.
	hashValue = regexp.MustCompile(`\s#[^\s]*\s*$`)
	// numbered matches a line with a name such as Pump #3.
	numbered = regexp.MustCompile(`^[^#]*\S #\d`)
)

// doubt returns why a valid value is probably not what was meant, or "". line is the text of its line.
func doubt(n *yaml.Node, t reflect.Type, path, line string) string {
	plain := n.Style == 0
	switch {
	case t.Kind() != reflect.String:
		if bitRate.MatchString(n.Value) || strings.HasSuffix(path, "PerSecond") && bitRate.MatchString(n.Value+"/s") {
			return "is read as bytes per second, not bits: write it with B, and divide a rate in bits by 8"
		}
	case isHomePath(path, n.Value) && exists(n.Value):
		return `is read as a path below a directory named "~", because that path exists: write the full path`
	case variable.MatchString(n.Value) && n.Style&yaml.SingleQuotedStyle == 0:
		return "environment variables are not expanded: write the value itself, or use single quotes if this is it"
	case plain && typographicQuotes.MatchString(n.Value):
		return `the typographic quotes are part of the value: replace them with straight quotes (")`
	case plain && invisibleEnd.MatchString(n.Value):
		return "the value begins or ends with an invisible character: remove it"
	case plain && secretName.MatchString(path) && hashValue.MatchString(line),
		plain && numbered.MatchString(line) && strings.Contains(line, n.Value+" #"):
		return "the text from # on is a comment: quote the value if that text belongs to it"
	case secretName.MatchString(path) && n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 &&
		strings.HasSuffix(n.Value, "\n"):
		return "the value ends with a line break: write |- instead of |, or put the value on one line"
	}
	return ""
}

// emptyDoubt is doubt for a setting without a value, which keeps its default v.
func emptyDoubt(n *yaml.Node, v reflect.Value, line string) string {
	switch {
	case n.Value == "" && n.Anchor != "":
		return "has no value, because & begins a YAML anchor: quote a value that begins with &"
	case n.Value == "" && hashValue.MatchString(line) && v.Kind() != reflect.Struct:
		return "has no value, because # begins a comment: quote a value that begins with #"
	case v.Kind() == reflect.String && !v.IsZero():
		return fmt.Sprintf(`has no value, so %q applies: write "" for an empty value, or remove the line`, v.String())
	case v.Kind() == reflect.Slice && v.Len() > 0:
		return "has no value, so the list is empty: write [] if that is meant, or remove the line for the default"
	}
	return ""
}

// isCommaList reports whether a single value for a list looks like several. Distinguished names, mail addresses with
// names, and patterns contain commas of their own.
func isCommaList(n *yaml.Node) bool {
	return n.Kind == yaml.ScalarNode && n.Style == 0 && strings.Contains(n.Value, ",") &&
		!strings.ContainsAny(n.Value, "=<[{")
}

package yamlfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// splitLines returns the lines of a file as the parser counts them.
func splitLines(text []byte) []string {
	text, _, _ = transform.Bytes(utf.BOMOverride(transform.Nop), text) // invalid UTF-16 becomes U+FFFD
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
}

// explainSyntax adds the fix to an error of the parser, and the line where the parser gives none.
func explainSyntax(err error, text []byte) error {
	message, lines := strings.TrimPrefix(err.Error(), "yaml: "), splitLines(text)
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(message, part) })
	}
	line := func(match func(string) bool) int { return 1 + slices.IndexFunc(lines, match) }
	indentedWith := func(r rune) int {
		return line(func(s string) bool {
			rest := strings.TrimLeftFunc(s, unicode.IsSpace)
			return rest != "" && rest[0] != '#' && strings.ContainsRune(s[:len(s)-len(rest)], r)
		})
	}
	invalid := line(func(s string) bool { return !utf8.ValidString(s) })
	control := line(func(s string) bool {
		return strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) && r != '\t' })
	})
	hardSpace := cmp.Or(indentedWith('\u00a0'), line(func(s string) bool { return strings.Contains(s, ":\u00a0") }))
	switch tab := indentedWith('\t'); {
	case bytes.IndexByte(text[:min(len(text), 2)], 0) >= 0:
		return errors.New("the file is UTF-16 without a byte order mark: save it as UTF-8")
	case invalid > 0 && has("UTF-8", "Unicode", "control characters"):
		return fmt.Errorf("line %d: the text is not UTF-8: save the file as UTF-8", invalid)
	case control > 0 && has("control characters"):
		return fmt.Errorf("line %d: the line contains a control character: remove it", control)
	case tab > 0 && has("cannot start any token", "tab character"):
		return fmt.Errorf("line %d: the line is indented with a tab: indent with spaces", tab)
	case hardSpace > 0:
		return fmt.Errorf("line %d: %w", hardSpace, errHardSpace)
	case strings.HasPrefix(lines[0], "```"):
		return errors.New("line 1: the file begins with a Markdown code fence: remove the lines with ```")
	case has("unknown anchor"):
		_, name, _ := strings.Cut(message, "'")
		name, _, _ = strings.Cut(name, "'")
		return fmt.Errorf("line %d: %s: quote values that begin with *",
			max(1, line(func(s string) bool { return strings.Contains(s, "*"+name) })), message)
	case !strings.HasPrefix(message, "line "):
		message = "line 1: " + message // the parser omits the first line's number
	}
	if has("escape", "hexdecimal") {
		return errors.New(message + ": put a value that contains a backslash in single quotes")
	}
	return errors.New(message +
		": check the indentation, and quote values that contain ${…}, #, *, %, @ or a colon followed by a space")
}

var errHardSpace = errors.New("the line has non-breaking spaces: replace them with ordinary spaces")

package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/reporter"

	"sluice/core/serde"
)

// lineBytes is the length after which a line is broken. For each comment and reserved name, the compiler counts the
// columns from the start of the line, which takes minutes for a large file on a single line.
const lineBytes = 200

// source is .proto text that is prepared for the compiler.
type source struct {
	original, text string
	breaks         []int // the offsets in text that follow an inserted line break
}

// newSource rejects deep nesting and long names, for which the compiler has no limits, and breaks long lines.
func newSource(text string) (s source, _ error) {
	var out strings.Builder
	depth, dots, word, lineStart, copied := 0, 0, 0, 0, 0
	for i := 0; i < len(text); i++ {
		word++
		mayBreak := text[i] == ';' || text[i] == ','
		switch c := text[i]; {
		case c == '"' || c == '\'':
			for i++; i < len(text) && text[i] != c && text[i] != '\n'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			word = 0
		case strings.HasPrefix(text[i:], "//"):
			comment, _, _ := strings.Cut(text[i:], "\n")
			i, word, lineStart = i+len(comment), 0, i+len(comment)
		case strings.HasPrefix(text[i:], "/*"):
			comment, _, _ := strings.Cut(text[i+2:], "*/")
			i, word, mayBreak = i+len(comment)+3, 0, true
		case c == '{' || c == '[' || c == '<':
			depth, dots, word = depth+1, 0, 0
		case c == '}' || c == ']' || c == '>':
			depth, dots, word = max(depth-1, 0), 0, 0
		case c == ';' || c == ',' || c == '=' || c == ':':
			dots, word = 0, 0
		case c == '.':
			dots++
		case c == '\n':
			word, lineStart = 0, i
		case c <= ' ':
			word = 0
		}
		if depth > serde.DepthMax || dots > serde.DepthMax {
			return s, serde.ErrTooDeep
		}
		if word > nameBytesMax {
			return s, fmt.Errorf("the name %s is longer than %d bytes", serde.Describe(text[i+1-word:i]), nameBytesMax)
		}
		if mayBreak && i-lineStart > lineBytes && i < len(text) {
			out.WriteString(text[copied:i+1] + "\n")
			s.breaks, lineStart, copied = append(s.breaks, out.Len()), i, i+1
		}
	}
	s.original, s.text = text, out.String()+text[copied:]
	return s, nil
}

// located rewrites an error of the compiler so that it gives the position in the original text, without the file's
// made-up name.
func (s source) located(err error) error {
	at, ok := errors.AsType[reporter.ErrorWithPos](err)
	if !ok {
		return err
	}
	p := at.GetPosition()
	if p.Line == 0 {
		return at.Unwrap()
	}
	if inserted, _ := slices.BinarySearch(s.breaks, p.Offset+1); inserted > 0 {
		before := s.original[:min(p.Offset-inserted, len(s.original))]
		p.Line, p.Col = p.Line-inserted, len(before)-strings.LastIndexByte(before, '\n')
	}
	return fmt.Errorf("line %d, column %d: %w", p.Line, p.Col, at.Unwrap())
}

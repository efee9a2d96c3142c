// Package diff formats the text of a schema for people, and compares two texts line by line.
package diff

import (
	"bytes"
	"encoding/json"
	"strings"
)

const (
	// cellsMax limits the table of one comparison to 16 MiB, enough for 2,000 changed lines on each side. Beyond it, the
	// whole changed region is shown as removed and added.
	cellsMax = 4 << 20
	// indentedBytesMax limits the growth of a deeply nested text. Beyond it, the text stays as it is.
	indentedBytesMax = 16 << 20
)

// The kinds of lines.
const (
	Same    = " "
	Removed = "-"
	Added   = "+"
)

// Line is a line of a comparison.
type Line struct {
	Kind string `json:"kind"`
	Text string `json:"text"`
}

// Indent indents a JSON text, and returns any other unchanged. The result has no final newline.
func Indent(text string) string {
	var out bytes.Buffer
	if indentFits(text) && json.Indent(&out, []byte(text), "", "  ") == nil {
		text = out.String()
	}
	return strings.TrimRight(text, "\n")
}

// indentFits estimates the size of an indented JSON text without building it.
func indentFits(text string) bool {
	size, depth, quoted := len(text), 0, false
	for i := 0; i < len(text) && size <= indentedBytesMax; i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			size += 2 + 4*depth // the first and the last line
		case c == '}' || c == ']':
			depth--
		case c == ',':
			size += 1 + 2*depth
		}
	}
	return size <= indentedBytesMax
}

// Lines returns all lines of two indented texts, with the fewest removals and additions.
func Lines(older, newer string) []Line {
	a, b := strings.Split(Indent(older), "\n"), strings.Split(Indent(newer), "\n")
	head, tail := 0, 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	lines := appendLines(nil, Same, a[:head])
	lines = appendChanges(lines, a[head:len(a)-tail], b[head:len(b)-tail])
	return appendLines(lines, Same, a[len(a)-tail:])
}

func appendLines(lines []Line, kind string, texts []string) []Line {
	for _, text := range texts {
		lines = append(lines, Line{kind, text})
	}
	return lines
}

func appendChanges(lines []Line, a, b []string) []Line {
	i, j, width := 0, 0, len(b)+1
	if len(a)+1 <= cellsMax/width {
		common := make([]int32, (len(a)+1)*width) // the length of the longest common subsequence of a[i:] and b[j:]
		for i := len(a) - 1; i >= 0; i-- {
			for j := len(b) - 1; j >= 0; j-- {
				if common[i*width+j] = max(common[(i+1)*width+j], common[i*width+j+1]); a[i] == b[j] {
					common[i*width+j] = common[(i+1)*width+j+1] + 1
				}
			}
		}
		for i < len(a) && j < len(b) {
			switch {
			case a[i] == b[j]:
				lines, i, j = append(lines, Line{Same, a[i]}), i+1, j+1
			case common[(i+1)*width+j] >= common[i*width+j+1]:
				lines, i = append(lines, Line{Removed, a[i]}), i+1
			default:
				lines, j = append(lines, Line{Added, b[j]}), j+1
			}
		}
	}
	return appendLines(appendLines(lines, Removed, a[i:]), Added, b[j:])
}

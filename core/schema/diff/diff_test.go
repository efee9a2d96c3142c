package diff

import (
	"strings"
	"testing"
)

func TestLines(t *testing.T) {
	for _, c := range []struct{ older, newer, want string }{
		{"a\nb\n", "a\nb", " a| b"},
		{"a\nb\nc\nd", "a\nx\nc\ny\nd", " a|-b|+x| c|+y| d"},
		{"a\na", "a", " a|-a"},
		{`{"a":1,"b":2}`, `{"a": 1, "b": 3}`, ` {|   "a": 1,|-  "b": 2|+  "b": 3| }`},
	} {
		var got []string
		for _, l := range Lines(c.older, c.newer) {
			got = append(got, l.Kind+l.Text)
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%q to %q: got %q, want %q", c.older, c.newer, got, c.want)
		}
	}
	if n := len(Lines(strings.Repeat("a\n", 100_000), strings.Repeat("b\n", 100_000))); n != 200_000 {
		t.Errorf("two large texts give %d lines", n)
	}
}

func TestIndentLeavesADeepAndLongTextAlone(t *testing.T) {
	deep := strings.Repeat("[", 190) + strings.Repeat("1,", 100_000) + "1" + strings.Repeat("]", 190)
	if got := Indent(deep); got != deep {
		t.Errorf("%d bytes became %d", len(deep), len(got))
	}
	if got := Indent(`["\"` + deep + `"]`); got != "[\n  \"\\\""+deep+"\"\n]" {
		t.Errorf("brackets in a string count as nesting: %.20q", got)
	}
}

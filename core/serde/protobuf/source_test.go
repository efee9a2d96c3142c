package protobuf

import (
	"fmt"
	"strings"
	"testing"
)

func TestLongLinesAreBroken(t *testing.T) {
	for _, part := range []string{"/**/", `"a",`, `import "a";`} {
		s, err := newSource(strings.Repeat(part, 1000))
		if err != nil || strings.ReplaceAll(s.text, "\n", "") != s.original {
			t.Fatal(part, err)
		}
		for line := range strings.Lines(s.text) {
			if len(line) > lineBytes+2*len(part) {
				t.Fatalf("%s: a line has %d bytes", part, len(line))
			}
		}
	}
}

func TestStringsAndCommentsAreNotBroken(t *testing.T) {
	long := strings.Repeat("a;", 1000)
	for _, text := range []string{`"` + long + `"`, "//" + long, "/*" + long} {
		if s, err := newSource(text); err != nil || s.text != text {
			t.Errorf("%.5s: %v", text, err)
		}
	}
}

func TestErrorsHaveThePositionBeforeLinesWereBroken(t *testing.T) {
	long := strings.Repeat("/**/", 250)
	for text, want := range map[string]string{
		"\n" + long + "?":                     "line 2, column 1001: ",
		long + "\nmessage M{optional X x=1;}": "line 2, column 20: ",
	} {
		if _, err := Parse(text, nil); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

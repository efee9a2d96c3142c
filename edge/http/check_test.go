package http

import (
	"bytes"
	"testing"
)

func FuzzElements(f *testing.F) {
	for _, seed := range []string{`1,2]`, `{"a":nan,"b":"],\""},'x,']`, `]`, `"\`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, rest []byte) {
		parts, err := elements(append([]byte{'['}, rest...))
		for _, part := range parts {
			if err == nil && (len(part) == 0 || !bytes.Contains(rest, part)) {
				t.Fatalf("%q gave the element %q", rest, part)
			}
		}
	})
}

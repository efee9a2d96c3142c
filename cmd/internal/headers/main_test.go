package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestOnlyNewSideEffectsAreReported(t *testing.T) {
	const source = `package p
func f() {
	if old++; old > 1 {}
	if n := g(); n > 1 {}
	if n, err = g(); err != nil {}
	if n += 2; n > 1 {}
	switch g(); n {}
	if n = g(); other {}
}`
	const diff = "+++ b/p.go\n@@ -3,0 +4,4 @@ func f() {\n+...\n@@ -5 +8 @@\n+...\n"
	found, err := check(strings.NewReader(diff), func(string) ([]byte, error) { return []byte(source), nil })
	if got := fmt.Sprint(found, err); got != "[p.go:6:2 p.go:7:2 p.go:8:2] <nil>" {
		t.Errorf("found %s", got)
	}
}

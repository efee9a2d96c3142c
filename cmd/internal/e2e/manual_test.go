//go:build e2e

package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// An example of the manual is a heading, a program, and what it prints.
var example = regexp.MustCompile("(?s)\n### ([^\n]+)\n[^#]*?```python\n(.*?)```\n\n```text\n(.*?)```")

// Each example of docs/data/client-examples.md prints what the page says.
func TestExamplesOfTheManual(t *testing.T) {
	python := filepath.Join(root(t), ".data", "python", "bin", "python3")
	if _, err := os.Stat(python); err != nil {
		t.Fatalf("no Python with kafka-python here: make e2e makes one: %v", err)
	}
	text, err := os.ReadFile(filepath.Join(root(t), "docs", "data", "client-examples.md"))
	if err != nil {
		t.Fatal(err)
	}
	examples := example.FindAllStringSubmatch(string(text), -1)
	if programs := strings.Count(string(text), "```python"); len(examples) != programs || programs < 6 {
		t.Fatalf("%d of the page's %d programs have a heading and an output", len(examples), programs)
	}
	startDev(t, t.TempDir())
	here := strings.NewReplacer("localhost:9092", port(9092), "localhost:8080", port(8080))
	for _, e := range examples {
		t.Run(e[1], func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
			defer cancel()
			program := exec.CommandContext(ctx, python, "-c", here.Replace(e[2]))
			var errs strings.Builder
			program.Stderr = &errs
			out, err := program.Output()
			if err != nil || string(out) != e[3] {
				t.Errorf("%v; it printed\n%s\nthe page says\n%s\n%s", err, out, e[3], errs.String())
			}
		})
	}
}

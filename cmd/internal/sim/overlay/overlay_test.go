package overlay

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A patch that no longer applies would go unnoticed until the next `make simulate-bugs`.
func TestBugPatchesApply(t *testing.T) {
	module, err := filepath.Abs("../../../..")
	if err != nil {
		t.Fatal(err)
	}
	patches, _ := filepath.Glob("../[bw]*/*.patch") // bugs and without
	if len(patches) < 10 {
		t.Errorf("found %d bug patches, want at least 10", len(patches))
	}
	for _, name := range patches {
		patch, err := os.ReadFile(name)
		if err == nil {
			err = New("", module).Apply(string(patch))
		}
		if err != nil {
			t.Errorf("adapt %s to the changed code: %v", filepath.Base(name), err)
		}
	}
}

func TestApply(t *testing.T) {
	const header = "Text.\n\ndiff --git a/f.go b/f.go\n--- a/f.go\n+++ b/f.go\n@@ -70,2 +70,2 @@\n"
	for _, c := range []struct{ name, patch, want, err string }{
		{name: "first line", patch: header + "-a\n+A\n b\n", want: "A\nb\n\nab\nb\n"},
		{name: "two hunks", patch: header + "\n+c\n@@ -1 +1 @@\n ab\n-b\n", want: "a\nb\n\nc\nab\n"},
		{name: "ambiguous", patch: header + "-b\n", err: "these lines match 2 times"},
		{name: "outdated", patch: header + " a\n-c\n", err: "these lines match 0 times"},
		{name: "no diff", patch: "Text.\n", err: "the patch changes nothing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			module := t.TempDir()
			source := filepath.Join(module, "f.go")
			if err := os.WriteFile(source, []byte("a\nb\n\nab\nb\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			o := New("", module)
			if err := o.Apply(c.patch); (err != nil) != (c.err != "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Fatalf("got error %v, want %q", err, c.err)
			} else if err != nil {
				return
			}
			name, err := o.Write(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			var written struct{ Replace map[string]string }
			if err := json.Unmarshal(read(t, name), &written); err != nil {
				t.Fatal(err)
			}
			if got := string(read(t, written.Replace[source])); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

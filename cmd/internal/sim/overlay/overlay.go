// Package overlay turns patches into an overlay for `go build -overlay`, so that the simulator can be built with a
// changed Go runtime, or with a bug put back, while all source files stay as they are.
//
// A patch is a unified diff of existing files, after any introductory text. Line numbers are ignored: the context of a
// hunk must occur exactly once. Paths that begin with src/ are below GOROOT, and all others are below the module.
package overlay

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Runtime is the patch of the Go runtime that every simulation needs.
//
//go:embed runtime.patch
var Runtime string

// Overlay holds the patched files.
type Overlay struct {
	goroot, module string
	files          map[string]string // contents by absolute path
}

// New returns an overlay without changes. Both directories are absolute paths.
func New(goroot, module string) *Overlay {
	return &Overlay{goroot: goroot, module: module, files: map[string]string{}}
}

// hunk replaces whole lines of a file.
type hunk struct{ file, before, after string }

func parse(patch string) (hunks []hunk) {
	file, inHunk := "", false
	for line := range strings.Lines(patch) {
		switch {
		case strings.HasPrefix(line, "--- a/"), strings.HasPrefix(line, "diff "):
			inHunk = false
		case strings.HasPrefix(line, "+++ b/"):
			file = strings.TrimSpace(strings.TrimPrefix(line, "+++ b/"))
		case strings.HasPrefix(line, "@@") && file != "":
			hunks, inHunk = append(hunks, hunk{file: file, before: "\n", after: "\n"}), true
		case inHunk:
			if line == "\n" { // an editor has removed the space of an empty context line
				line = " \n"
			}
			h := &hunks[len(hunks)-1]
			if line[0] == ' ' || line[0] == '-' {
				h.before += line[1:]
			}
			if line[0] == ' ' || line[0] == '+' {
				h.after += line[1:]
			}
		}
	}
	return hunks
}

// Apply adds a patch to those applied before.
func (o *Overlay) Apply(patch string) error {
	hunks := parse(patch)
	if len(hunks) == 0 {
		return errors.New("the patch changes nothing: it must be a unified diff, as `git diff` writes it")
	}
	for _, h := range hunks {
		path := filepath.Join(o.module, h.file)
		if strings.HasPrefix(h.file, "src/") {
			path = filepath.Join(o.goroot, h.file)
		}
		text, ok := o.files[path]
		if !ok {
			data, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			text = "\n" + string(data) // so that the first line begins like all others
		}
		if n := strings.Count(text, h.before); n != 1 {
			return fmt.Errorf("the patch does not apply to %s: a hunk must match exactly once, "+
				"but these lines match %d times:%s", path, n, h.before)
		}
		o.files[path] = strings.Replace(text, h.before, h.after, 1)
	}
	return nil
}

// Write stores the overlay in dir, and returns the argument for -overlay.
func (o *Overlay) Write(dir string) (string, error) {
	replace := map[string]string{}
	for path, text := range o.files {
		replace[path] = filepath.Join(dir, strconv.Itoa(len(replace))+"-"+filepath.Base(path))
		if err := os.WriteFile(replace[path], []byte(text[1:]), 0o600); err != nil {
			return "", err
		}
	}
	data, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, data, 0o600)
}

//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A release's configuration files mean the same: the defaults that it prints, and files that set everything that it
// knows. These are testdata/RELEASE/KIND*.yaml, together with the files of the releases before it.
func TestConfigurationFiles(t *testing.T) {
	now := current(t)
	eachRelease(t, func(t *testing.T, old release) {
		for _, kind := range configKinds(t, old) {
			compare := func(file string) map[string]string {
				was, is := printed(t, old, kind, file), printed(t, now, kind, file)
				for _, path := range slices.Sorted(maps.Keys(was)) {
					if got, ok := is[path]; !ok {
						t.Errorf("%s: %s is gone", file, path)
					} else if !samePrinted(got, was[path]) && newDefaults[path+" "+was[path]] != got {
						t.Errorf("%s: %s is %q, and was %q", file, path, got, was[path])
					}
				}
				return was
			}
			file := filepath.Join(t.TempDir(), kind+".yaml")
			text := run(t, old.program("sluice"), "config", "print", "--kind", kind)
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			defaults := compare(file)
			var files []map[string]string
			for _, file := range configFiles(t, old, kind) {
				files = append(files, compare(file))
			}
			for _, path := range unchanged(defaults, files) {
				t.Errorf("no file testdata/%s/%s*.yaml sets %s", old.name, kind, path)
			}
		}
	})
}

// samePrinted allows for the path of a URL that this release hides, because it can hold a key.
func samePrinted(is, was string) bool {
	origin, hidden := strings.CutSuffix(is, "/<redacted>")
	return is == was || hidden && strings.HasPrefix(was, origin+"/")
}

// newDefaults maps a setting and its earlier default to the current one. docs/operate/upgrade.md must explain each.
var newDefaults = map[string]string{".uplink.linger 50ms": "0s"}

var kindFlag = regexp.MustCompile(`--kind string +(?:file type: )?([a-z, ]+?)(?:;| \()`)

// configKinds returns the kinds of configuration file that a release lists in its help text.
func configKinds(t *testing.T, r release) []string {
	t.Helper()
	text := run(t, r.program("sluice"), "config", "print", "--help")
	m := kindFlag.FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no list of kinds in\n%s", text)
	}
	return strings.Split(strings.Replace(m[1], " or ", ", ", 1), ", ")
}

// configFiles returns the test files of a release and of the releases before it.
func configFiles(t *testing.T, r release, kind string) (files []string) {
	t.Helper()
	names := releaseNames(t)
	for _, name := range names[:slices.Index(names, r.name)+1] {
		found, err := filepath.Glob(filepath.Join("testdata", name, kind+"*.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, found...)
	}
	return files
}

var (
	listIndex  = regexp.MustCompile(`\[\d+\]`)
	zeroValues = []string{"", "0", "0s", "false", "[]", "{}", "<nil>"}
)

// unchanged returns the settings that have their default value in every file. The defaults do not show the fields of
// list elements, so those are taken from the files, and must differ from the zero value in at least one element.
func unchanged(defaults map[string]string, files []map[string]string) (paths []string) {
	changed := map[string]bool{}
	for _, file := range append([]map[string]string{defaults}, files...) {
		for path, value := range file {
			setting := listIndex.ReplaceAllString(path, "")
			standard, ok := defaults[path]
			differs := ok && value != standard || !ok && !slices.Contains(zeroValues, value)
			changed[setting] = changed[setting] || differs
			for ; differs && setting != ""; setting = setting[:strings.LastIndex(setting, ".")] {
				changed[setting] = true // the enclosing list, map or optional section is set too
			}
		}
	}
	maps.DeleteFunc(changed, func(_ string, differs bool) bool { return differs })
	return slices.Sorted(maps.Keys(changed))
}

// printed is the configuration in force with a file: a value for each path.
func printed(t *testing.T, r release, kind, file string) map[string]string {
	t.Helper()
	out := run(t, r.program("sluice"), "config", "print", "--kind", kind, "-o", "json", file)
	return leaves(t, []byte(out))
}

// leaves flattens JSON: a value for each path.
func leaves(t *testing.T, text []byte) map[string]string {
	t.Helper()
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		t.Fatalf("%v in %.300s", err, text)
	}
	out := map[string]string{}
	var flatten func(path string, v any)
	flatten = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for k, v := range v {
				flatten(path+"."+k, v)
			}
			if len(v) == 0 {
				out[path] = "{}"
			}
		case []any:
			for i, v := range v {
				flatten(fmt.Sprintf("%s[%d]", path, i), v)
			}
			if len(v) == 0 {
				out[path] = "[]"
			}
		default:
			out[path] = fmt.Sprint(v)
		}
	}
	flatten("", tree)
	return out
}

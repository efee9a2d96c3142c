package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	configcmd "sluice/cmd/internal/cli/config"
	"sluice/cmd/internal/conf"
)

const repository = "../.."

// documents are all pages of the repository, by their path in it.
func documents(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	err := filepath.WalkDir(repository, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != repository && (strings.HasPrefix(d.Name(), ".") || d.Name() == "bin") {
			return fs.SkipDir
		}
		if path.Ext(name) != ".md" {
			return nil
		}
		text, err := os.ReadFile(name)
		rel, _ := filepath.Rel(repository, name)
		pages[filepath.ToSlash(rel)] = string(text)
		return err
	})
	if err != nil || len(pages) < 10 {
		t.Fatalf("%d documents: %v", len(pages), err)
	}
	return pages
}

// sources is the text of all Go files that are no tests, and of the scripts.
func sources(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(repository, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && name != repository && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		if (path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go")) && path.Ext(name) != ".sh" && d.Name() != "Makefile" {
			return nil
		}
		text, err := os.ReadFile(name)
		all.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// The example at the top of each page of settings is a valid file.
func TestConfigurationsOfTheManual(t *testing.T) {
	pages := documents(t)
	for kind, page := range settingsPages {
		_, text, _ := strings.Cut(pages["docs/reference/"+page], "```yaml\n")
		text, _, ok := strings.Cut(text, "```")
		if !ok {
			t.Fatalf("%s has no example", page)
		}
		if err := conf.Parse(page, []byte(text), configcmd.FileKinds[kind]()); err != nil &&
			!strings.Contains(err.Error(), "users.yaml") {
			t.Error(err)
		}
		if err := validate(t, kind, text); err != nil {
			t.Errorf("%s: %v", page, err)
		}
	}
}

var (
	metricName  = regexp.MustCompile(`\bsluice_[a-z0-9_]*[a-z0-9]\b`)
	variable    = regexp.MustCompile(`\bSLUICE_[A-Z_]+\b`)
	makeTarget  = regexp.MustCompile("(?:^|[\n`(])[ ]*(?:sudo )?make ([a-z0-9][a-z0-9-]*)\\b[^/]")
	pageLink    = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	sourcePath  = regexp.MustCompile("`((?:core|edge|bridge|cmd|deploy|docs|firmware-sim|loadtest)/[A-Za-z0-9_./-]*[A-Za-z0-9_])`")
	commandLine = regexp.MustCompile("(?:^|[\n`|&(;])[ ]*(?:sudo )?(?:bin/)?(firmware-sim|loadtest) ([^\n`|#]*)")
)

// sourceFunction is a file with functions that are in it: `core/partition/producer.go` (`check`).
var sourceFunction = regexp.MustCompile("`([a-z][a-z0-9/_-]*\\.go)` \\((`[A-Za-z]+`(?:, `[A-Za-z]+`)*)\\)")

var (
	pageHeading = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// anchors are the names by which links find the headings of a page.
func anchors(page string) (names []string) {
	for _, heading := range pageHeading.FindAllStringSubmatch(linesWith(page, "# "), -1) {
		name := notInAnchor.ReplaceAllString(strings.ToLower(heading[1]), "")
		names = append(names, strings.ReplaceAll(name, " ", "-"))
	}
	return names
}

// What a page names exists: metrics, variables, targets of make, files and their functions, headings and flags.
func TestDocumentsNameWhatExists(t *testing.T) {
	code, pages := sources(t), documents(t)
	prefixed := linesWith(code, "sluice_", "SLUICE_")
	makefile, err := os.ReadFile(filepath.Join(repository, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	anchorsOf := map[string][]string{}
	for name, text := range pages {
		anchorsOf[name] = anchors(text)
	}
	for name, text := range pages {
		for _, m := range metricName.FindAllString(linesWith(text, "sluice_"), -1) {
			if !metricExists(code, prefixed, m) {
				t.Errorf("%s: there is no metric %s", name, m)
			}
		}
		for _, v := range variable.FindAllString(linesWith(text, "SLUICE_"), -1) {
			if !strings.Contains(prefixed, v) {
				t.Errorf("%s: nothing reads %s", name, v)
			}
		}
		for _, m := range makeTarget.FindAllStringSubmatch(linesWith(text, "make "), -1) {
			if !strings.Contains(string(makefile), "\n"+m[1]+":") {
				t.Errorf("%s: make has no target %s", name, m[1])
			}
		}
		for _, m := range pageLink.FindAllStringSubmatch(text, -1) {
			page := path.Join(path.Dir(name), m[1])
			if m[1] == "" {
				page = name
			}
			if _, err := os.Stat(filepath.Join(repository, page)); err != nil {
				t.Errorf("%s: the link leads nowhere: %v", name, err)
			}
			if m[2] != "" && !slices.Contains(anchorsOf[page], m[2]) {
				t.Errorf("%s: %s has no heading #%s", name, page, m[2])
			}
		}
		for _, m := range sourceFunction.FindAllStringSubmatch(text, -1) {
			source, err := os.ReadFile(filepath.Join(repository, m[1]))
			for _, function := range strings.Split(m[2], ", ") {
				if err != nil || !regexp.MustCompile(`(?m)^func (\([^)]*\) )?`+strings.Trim(function, "`")+`[\[(]`).Match(source) {
					t.Errorf("%s: %s has no function %s (%v)", name, m[1], function, err)
				}
			}
		}
		for _, m := range sourcePath.FindAllStringSubmatch(text, -1) {
			// bridge/bridge is a principal.
			if _, err := os.Stat(filepath.Join(repository, m[1])); err != nil && m[1] != "bridge/bridge" {
				t.Errorf("%s: there is no %s", name, m[1])
			}
		}
		for _, m := range commandLine.FindAllStringSubmatch(linesWith(text, "firmware-sim ", "loadtest "), -1) {
			if err := flagsExist(code, strings.Fields(m[2])); err != nil {
				t.Errorf("%s: %s %s: %v", name, m[1], m[2], err)
			}
		}
	}
}

// linesWith returns the lines that contain one of the parts. Searching only those saves seconds.
func linesWith(text string, parts ...string) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		if slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(line, part) }) {
			found.WriteString(line)
		}
	}
	return found.String()
}

// metricExists finds a name in the code, where some are put together from a component's beginning and an end.
// prefixed is the part of the code that has "sluice_".
func metricExists(code, prefixed, name string) bool {
	for _, ending := range []string{"", "_total", "_bucket", "_sum", "_count"} {
		name, ok := strings.CutSuffix(name, ending)
		if !ok {
			continue
		}
		if strings.Contains(prefixed, name) {
			return true
		}
		for i := len("sluice_"); i < len(name); i++ {
			if name[i] == '_' && strings.Contains(prefixed, name[:i+1]+"%s") && strings.Contains(code, `"`+name[i+1:]) {
				return true
			}
		}
	}
	return false
}

// flagsExist looks for the flags of a tool in the code.
func flagsExist(code string, words []string) error {
	var flags []string
	for _, w := range words {
		if name, ok := strings.CutPrefix(w, "--"); ok && name != "" {
			name, _, _ = strings.Cut(name, "=")
			flags = append(flags, strings.Trim(name, ",.;:)…'\""))
		}
	}
	for _, f := range flags {
		if !strings.Contains(code, `"`+f+`"`) {
			return fmt.Errorf("there is no flag --%s", f)
		}
	}
	return nil
}

func TestMetricExists(t *testing.T) {
	code := `s.NewCounter("sluice_a_b_total") ; x("sluice_shard_%s{shard", "serving")`
	for name, want := range map[string]bool{"sluice_a_b_total": true, "sluice_shard_serving": true, "sluice_a_c_total": false, "sluice_shard_gone": false, "sluice_a_b_total_sum": true} {
		if got := metricExists(code, code, name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

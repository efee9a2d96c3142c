package wording

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// pageReference matches the name of a page with its anchor, or with a quoted heading before or after it. Pages of
	// the manual have lower-case names, unlike README.md and DESIGN.md.
	pageReference = regexp.MustCompile(`(?:"([^"\\\n]+)\\?" in )?` +
		`\b(docs/(?:[a-z]+/)?)?([a-z][a-z0-9-]*\.md)\b(?:#([\w-]+)|, \\?"([A-Z][^"\\\n]+)\\?")?`)
	heading     = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN _-]`)
)

// A manual maps the path of each page to its text.
type manual map[string]string

func readManual(t *testing.T) manual {
	t.Helper()
	m := manual{}
	for _, name := range files(t, "docs", []string{"*.md"}) {
		m[name] = read(t, name)
	}
	return m
}

func anchor(title string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// find returns the text of a page. Without a folder, it is searched in all of them.
func (m manual) find(folder, name string) (string, bool) {
	for page, text := range m {
		if page == folder+name || folder == "" && path.Base(page) == name {
			return text, true
		}
	}
	return "", false
}

// missing returns the pages and headings that text names and that the manual lacks.
func (m manual) missing(text string) (found []string) {
	for _, r := range pageReference.FindAllStringSubmatch(text, -1) {
		if r[3] == "fr.md" { // the end of README.fr.md
			continue
		}
		page, ok := m.find(r[2], r[3])
		if !ok {
			found = append(found, "there is no page "+r[2]+r[3])
			continue
		}
		headings := heading.FindAllStringSubmatch(page, -1)
		for _, title := range []string{r[1], r[4], r[5]} {
			matches := func(h []string) bool { return anchor(h[1]) == anchor(title) }
			if title != "" && !slices.ContainsFunc(headings, matches) {
				found = append(found, fmt.Sprintf("%s has no heading %q", r[3], title))
			}
		}
	}
	return found
}

// Messages, help texts, comments, alert rules and deployment files name only pages and headings that exist.
func TestNamedPagesExist(t *testing.T) {
	m, references := readManual(t), 0
	for _, root := range []string{"Makefile", "bridge", "cmd", "core", "deploy", "edge", "firmware-sim"} {
		for _, name := range files(t, root, []string{"*"}) {
			if path.Ext(name) == ".md" || strings.Contains(name, "/testdata/") {
				continue
			}
			for line := range strings.Lines(read(t, name)) {
				if !strings.Contains(line, ".md") {
					continue
				}
				references++
				for _, problem := range m.missing(line) {
					t.Errorf("%s: %s", name, problem)
				}
			}
		}
	}
	if references == 0 {
		t.Error("no file names a page")
	}
}

func TestMissingPages(t *testing.T) {
	m := manual{"docs/operate/core.md": "# Cluster\n\n## Replace a lost node\n"}
	for text, want := range map[string]string{
		`see docs/operate/core.md#replace-a-lost-node, core.md and DESIGN.md`: "",
		`(docs/operate/core.md, "Replace a lost node")`:                       "",
		`log("see", "docs/operate/core.md", "node", 1)`:                       "",
		`see docs/core.md`:                         "there is no page docs/core.md",
		`see gone.md in the manual`:                "there is no page gone.md",
		`see docs/operate/core.md#drain`:           `core.md has no heading "drain"`,
		`(docs/operate/core.md, "Drain")`:          `core.md has no heading "Drain"`,
		`"see \"Drain\" in docs/operate/core.md."`: `core.md has no heading "Drain"`,
	} {
		if got := strings.Join(m.missing(text), "; "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// Released programs name pages without their folder, so the index links to every page and no two share a name.
func TestIndexListsEveryPage(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	index, seen := read(t, "docs/README.md"), map[string]string{}
	for _, page := range pages {
		if !strings.Contains(index, "]("+strings.TrimPrefix(page, "docs/")+")") {
			t.Errorf("docs/README.md has no link to %s", page)
		}
		if other, ok := seen[path.Base(page)]; ok {
			t.Errorf("%s and %s have the same name", other, page)
		}
		seen[path.Base(page)] = page
	}
}

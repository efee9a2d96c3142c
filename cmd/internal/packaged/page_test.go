//go:build packaged

package packaged

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// page is docs/start/install.md followed by docs/operate/upgrade.md: the tests run what they say.
type page struct {
	t        *testing.T
	commands []string
	files    []string // of configuration, in the order of the page
}

var (
	commandOfPage = regexp.MustCompile(`(?m)^ {4,}(.*?)(?:  +#.*)?$`)
	fileOfPage    = regexp.MustCompile("(?s)```yaml\n(.*?)```")
	listIndent    = regexp.MustCompile(`(?m)^   `)
)

func readPage(t *testing.T) *page {
	t.Helper()
	text, err := os.ReadFile("../../../docs/start/install.md")
	must(t, err)
	upgrade, err := os.ReadFile("../../../docs/operate/upgrade.md")
	must(t, err)
	text = append(text, upgrade...)
	p := &page{t: t}
	for _, m := range commandOfPage.FindAllStringSubmatch(string(text), -1) {
		p.commands = append(p.commands, strings.ReplaceAll(m[1], "sudo ", ""))
	}
	for _, m := range fileOfPage.FindAllStringSubmatch(string(text), -1) {
		p.files = append(p.files, listIndent.ReplaceAllString(m[1], ""))
	}
	return p
}

// command returns the first one that begins so. The tests are root and need no sudo.
func (p *page) command(beginning string) string {
	p.t.Helper()
	for _, c := range p.commands {
		if strings.HasPrefix(c, beginning) {
			return c
		}
	}
	p.t.Fatalf("install.md and upgrade.md have no command %q", beginning)
	return ""
}

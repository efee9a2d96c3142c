package site

import (
	"fmt"
	"regexp"
	"strings"
)

// Tiles names a server of raster map tiles.
type Tiles struct {
	// URL template of a tile server, such as `https://tiles.example.org/{z}/{x}/{y}.png`. Browsers load the map's
	// background from it. If empty, they load nothing from other servers.
	URL string `yaml:"url" json:"url,omitempty"`
	// Copyright notice that the map shows, as plain text.
	Attribution string `yaml:"attribution" json:"attribution,omitempty"`
}

var (
	tileOrigin      = regexp.MustCompile(`^(https?://(?:\{s\}\.)?[A-Za-z0-9.-]+(?::\d+)?)/\S*$`)
	tilePlaceholder = strings.NewReplacer("{s}", "", "{z}", "", "{x}", "", "{y}", "", "{-y}", "", "{r}", "")
)

// Validate checks the URL.
func (t Tiles) Validate() error {
	has := func(part string) bool { return strings.Contains(t.URL, part) }
	if t.URL != "" && (t.Origin() == "" || !has("{z}") || !has("{x}") || !has("{y}") && !has("{-y}") ||
		strings.ContainsAny(tilePlaceholder.Replace(t.URL), "{}")) {
		return fmt.Errorf("dashboard.tiles.url: %q: must be like https://tiles.example.org/{z}/{x}/{y}.png", t.URL)
	}
	return nil
}

// Origin returns the server as a source of a content security policy, or "" if there is none.
func (t Tiles) Origin() string {
	if m := tileOrigin.FindStringSubmatch(t.URL); m != nil {
		return strings.Replace(m[1], "{s}", "*", 1)
	}
	return ""
}

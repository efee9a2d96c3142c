package config

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/edge"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/connectors"
	"sluice/cmd/internal/coreconf"
)

// FileKinds returns the defaults of each kind of configuration file.
var FileKinds = map[string]func() conf.Validator{
	"core":    func() conf.Validator { c := coreconf.DefaultCore(); return &c },
	"edge":    func() conf.Validator { c := edge.DefaultEdgeFile(); return &c },
	"bridge":  func() conf.Validator { c := bridge.Default(); return &c },
	"alerts":  func() conf.Validator { return &bridge.AlertRules{} },
	"connect": func() conf.Validator { c := connectors.Default(); return &c },
}

const kindNames = "core, edge, bridge, alerts or connect"

func defaultsOf(c *cobra.Command, kind string) (conf.Validator, error) {
	if FileKinds[kind] == nil {
		return nil, cli.Usage(c, fmt.Errorf("--kind %q: must be "+kindNames, kind))
	}
	return FileKinds[kind](), nil
}

// load reads a file. If kind is empty, it is detected.
func load(c *cobra.Command, kind, name string) (_ string, config conf.Validator, err error) {
	if kind == "" {
		if kind, err = GuessKind(name); err != nil {
			return "", nil, err
		}
	}
	if config, err = defaultsOf(c, kind); err != nil {
		return "", nil, err
	}
	return kind, config, cli.ConfigHint(conf.LoadAndWarn(name, config, conf.WarnTo(c.ErrOrStderr())))
}

// GuessKind detects the kind of a file. A standard name such as edge.yaml decides, because a mistyped gateway file can
// be a valid core file. Otherwise the kind that fits best is chosen. In a tie a kind in the file's name wins, then
// core.
func GuessKind(name string) (string, error) {
	text, err := os.ReadFile(name)
	if err != nil {
		return "", fmt.Errorf("read configuration: %w", err)
	}
	base := strings.TrimSuffix(filepath.Base(name), filepath.Ext(name))
	if base = strings.ReplaceAll(base, "gateway", "edge"); FileKinds[base] != nil {
		return base, nil
	}
	scores := map[string]int{"core": 1}
	for kind, defaults := range FileKinds {
		scores[kind] += 4 * conf.Fit(text, defaults())
		if strings.Contains(base, kind) {
			scores[kind] += 2
		}
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(scores)), func(a, b string) int { return scores[a] - scores[b] }), nil
}

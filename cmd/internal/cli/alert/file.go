package alert

import (
	"github.com/spf13/cobra"

	"sluice/cmd/internal/bridge"
	configcmd "sluice/cmd/internal/cli/config"
	"sluice/cmd/internal/conf"
)

// loadFile reads an alerts file or a bridge's configuration. Only the latter can name a mappings file.
func loadFile(c *cobra.Command, name string) (alerts bridge.AlertRules, mappings string, err error) {
	kind, err := configcmd.GuessKind(name)
	if err != nil {
		return alerts, "", err
	}
	warn := conf.WarnTo(c.ErrOrStderr())
	if kind != "bridge" {
		err = conf.LoadAndWarn(name, &alerts, warn)
		return alerts, "", err
	}
	config := bridge.Default()
	if err := conf.LoadAndWarn(name, &config, warn); err != nil {
		return alerts, "", err
	}
	err = config.Alerts.LoadAndWarn(warn)
	return config.Alerts.Set, config.Mappings, err
}

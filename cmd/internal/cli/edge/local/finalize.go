package local

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/core/vfs"
)

func finalizeCommand(usage Usage) *cobra.Command {
	var file, data string
	c := &cobra.Command{
		Use:   "finalize",
		Args:  noArguments(usage),
		Short: "Finalize an upgrade now, which prevents a rollback",
		Long: "Finalize a gateway upgrade: switch the data directory to this release's file formats now.\n" +
			"Without this command, an upgraded gateway switches to the new file formats after a day of stable " +
			"operation.\n" +
			"After an upgrade is finalized, the previous release can no longer open the data directory.\n" +
			"You can finalize an upgrade while the gateway is running.",
	}
	c.Flags().StringVarP(&file, "config", "c", "", toolConfigUsage)
	c.Flags().StringVar(&data, "data", gateway.Default().DataDir, "the gateway's data directory")
	c.RunE = func(c *cobra.Command, _ []string) error {
		config := gateway.Default()
		file = cmp.Or(file, findPackaged(c))
		if file != "" {
			if err := conf.Load(file, &config); err != nil {
				return err
			}
		}
		if file == "" || c.Flags().Changed("data") {
			config.DataDir = data
		}
		if err := gateway.Finalize(c.Context(), vfs.OS, config.DataDir); err != nil {
			return err
		}
		_, err := fmt.Fprintf(c.OutOrStdout(), "the data directory %s now uses the file formats of this release\n",
			config.DataDir)
		return err
	}
	return c
}

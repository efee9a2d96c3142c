// Package connect implements `sluice connect`.
package connect

import (
	"errors"
	"fmt"
	"net"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/connectors"
)

// Command returns `sluice connect`.
func Command() *cobra.Command {
	return cli.Parent("connect", "Run sink and source connectors for databases, files and HTTP services", &cobra.Command{
		Use: "run FILE", Short: "Run the connectors in a configuration file", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Run the connectors that a configuration file defines.\n" +
			"Sink connectors write the records of topics to PostgreSQL, InfluxDB, Iceberg, files or an HTTP service.\n" +
			"Source connectors copy the rows of a PostgreSQL, MySQL or MariaDB table to a topic.",
		Example: "  sluice connect run connect.yaml", RunE: run,
	}, deadLettersCommand())
}

func run(c *cobra.Command, files []string) error {
	config := connectors.Default()
	if err := conf.LoadAndWarn(files[0], &config, conf.WarnTo(c.ErrOrStderr())); err != nil {
		return cli.ConfigHint(err)
	}
	if len(config.Connectors) == 0 {
		return cli.Usage(c, errors.New("connectors: at least one connector is required"))
	}
	return connectors.Run(c.Context(), config, config.Log.Logger(c.ErrOrStderr()), func(http net.Addr) {
		line := fmt.Sprintf("sluice connect runs %d connectors", len(config.Connectors))
		if http != nil {
			line += ", http http://" + http.String()
		}
		fmt.Fprintln(c.OutOrStdout(), line)
	})
}

package quota

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func setCommand() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "set NAME=VALUE...", Short: "Set client quotas", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Set client quotas. Each broker enforces a quota separately.\n\n" +
			"  producer_byte_rate        bytes produced per second\n" +
			"  consumer_byte_rate        bytes fetched per second\n" +
			"  request_percentage        request processing time, in percent of one CPU\n" +
			"  controller_mutation_rate  partitions and ACLs created or deleted per second\n" +
			"  connection_creation_rate  new connections per second from an IP address",
		Example: "  sluice quota set --user alice producer_byte_rate=1000000 request_percentage=50\n" +
			"  sluice quota set --client-id-default consumer_byte_rate=5000000\n" +
			"  sluice quota set --ip 10.0.0.7 connection_creation_rate=10",
	}
	conn.AddFlags(c)
	addEntityFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		entity, err := entityOf(c, true)
		if err != nil {
			return err
		}
		values, err := cli.Pairs(c, "quota", args)
		if err != nil {
			return err
		}
		change := admin.QuotaChange{Entity: entity, Set: make(map[string]float64)}
		for name, text := range values {
			if change.Set[name], err = strconv.ParseFloat(text, 64); err != nil {
				return cli.Usagef(c, "invalid %s %q: must be a number", name, text)
			}
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			return apply(ctx, c, client, "set", change)
		})
	}
	return c
}

package quota

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
)

func removeCommand() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "remove [NAME...]", Short: "Remove the given quotas of a client, or all its quotas if you name none",
		Args: cli.Args(cobra.ArbitraryArgs), Example: "  sluice quota remove --user alice producer_byte_rate",
	}
	conn.AddFlags(c)
	addEntityFlags(c)
	c.RunE = func(c *cobra.Command, names []string) error {
		entity, err := entityOf(c, true)
		if err != nil {
			return err
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			current, err := client.ListQuotas(ctx, entity, true)
			if err != nil {
				return err
			}
			if len(current) == 0 {
				return hint.With(fmt.Errorf("%s has no quotas", entity), "list the quotas with `sluice quota list`")
			}
			if len(names) == 0 {
				names = slices.Sorted(maps.Keys(current[0].Quotas))
			}
			return apply(ctx, c, client, "removed", admin.QuotaChange{Entity: entity, Remove: names})
		})
	}
	return c
}

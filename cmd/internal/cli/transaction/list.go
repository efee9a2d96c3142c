package transaction

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func listCommand() *cobra.Command {
	var conn cli.Connection
	var filter admin.TransactionFilter
	c := &cobra.Command{Use: "list", Short: "List transactional ids and their state", Args: cli.Args(cobra.NoArgs)}
	conn.AddFlags(c)
	c.Flags().StringSliceVar(&filter.States, "state", nil,
		"list only transactional ids in these states, such as Ongoing or Empty")
	c.Flags().DurationVar(&filter.OpenFor, "open-for", 0, "list only transactions that have been open at least this long")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			list, err := client.ListTransactions(ctx, filter)
			if _, ok := errors.AsType[admin.InvalidError](err); ok {
				return cli.Usage(c, err)
			} else if err != nil {
				return err
			}
			return cli.Print(c, list, func(out *cli.Table) {
				out.Row("ID", "STATE", "PRODUCER", "COORDINATOR")
				for _, t := range list {
					out.Values(t.ID, t.State, t.Producer, t.Coordinator)
				}
			})
		})
	}
	return c
}

package transaction

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func describeCommand() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "describe ID...", Short: "Show the producer and the open transaction of each given transactional id",
		Args: cli.Args(cobra.MinimumNArgs(1)),
	}
	conn.AddFlags(c)
	c.RunE = func(c *cobra.Command, ids []string) error {
		return conn.Run(c, func(ctx context.Context, client *admin.Client) (err error) {
			list := make([]admin.DescribedTransaction, len(ids))
			for i, id := range ids {
				if list[i], err = client.DescribeTransaction(ctx, id); err != nil {
					return err
				}
			}
			return cli.Print(c, list, func(out *cli.Table) {
				for _, t := range list {
					printTransaction(out, t)
				}
			})
		})
	}
	return c
}

func printTransaction(out *cli.Table, t admin.DescribedTransaction) {
	age := ""
	if t.Began != nil {
		age = "  open for " + time.Since(*t.Began).Round(time.Second).String()
	}
	out.Linef("transactional id %s  state %s  producer %d  epoch %d  timeout %gs  coordinator %d%s",
		t.ID, t.State, t.Producer, t.Epoch, t.TimeoutSeconds, t.Coordinator, age)
	for _, p := range t.Partitions {
		out.Linef("  %s-%d", p.Topic, p.Partition)
	}
}

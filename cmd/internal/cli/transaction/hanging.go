package transaction

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func hangingCommand() *cobra.Command {
	var conn cli.Connection
	var topics []string
	var idle time.Duration
	c := &cobra.Command{
		Use:   "hanging",
		Short: "Find hanging transactions: open transactions that no coordinator will ever commit or abort",
		Args:  cli.Args(cobra.NoArgs),
	}
	conn.AddFlags(c)
	c.Flags().StringSliceVarP(&topics, "topic", "t", nil, "search only these topics for hanging transactions")
	c.Flags().DurationVar(&idle, "silent-for", 15*time.Minute,
		"list only transactions whose last record is at least this old")
	c.RunE = func(c *cobra.Command, _ []string) error {
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			list, err := client.FindHanging(ctx, topics, idle)
			if err != nil {
				return err
			}
			return cli.Print(c, list, func(out *cli.Table) {
				out.Row("TOPIC", "PARTITION", "PRODUCER", "EPOCH", "START OFFSET", "LAST WRITE")
				for _, h := range list {
					out.Values(h.Topic, h.Partition, h.Producer, h.Epoch, h.StartOffset, h.LastWrite.Format(time.RFC3339))
				}
			})
		})
	}
	return c
}

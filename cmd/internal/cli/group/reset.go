package group

import (
	"context"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func resetCommand() *cobra.Command {
	var conn cli.Connection
	var reset admin.OffsetReset
	var topics []string
	var to string
	c := &cobra.Command{
		Use: "reset-offsets GROUP", Short: "Reset the committed offsets of a group that has no members",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Reset the committed offsets of a group. Stop its consumers first.\n\n" +
			"The --to flag specifies the group's new position in each partition.\n" + admin.PositionHelp,
		Example: "  sluice group reset-offsets billing --topic readings --to earliest\n" +
			"  sluice group reset-offsets billing --topic readings:0,2 --to 2026-01-31T12:00:00Z --dry-run",
	}
	conn.AddFlags(c)
	c.Flags().StringArrayVarP(&topics, "topic", "t", nil,
		"partitions to reset, as TOPIC or TOPIC:PARTITION,... (repeatable; default all partitions with a committed offset)")
	c.Flags().StringVar(&to, "to", "",
		"position to reset the offsets to, such as earliest, an offset or a time (required)")
	c.Flags().BoolVar(&reset.DryRun, "dry-run", false, "show the new offsets without committing them")
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if to == "" {
			return cli.Usagef(c, "--to is required")
		}
		if reset.To, err = admin.ParsePosition(to); err != nil {
			return cli.Usagef(c, "invalid --to %w", err)
		}
		if reset.Topics, err = admin.ParseTopicPartitions(topics); err != nil {
			return cli.Usage(c, err)
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			offsets, err := client.ResetOffsets(ctx, args[0], reset)
			if err != nil {
				return err
			}
			return cli.Print(c, offsets, func(out *cli.Table) {
				out.Row("TOPIC", "PARTITION", "OFFSET")
				for _, o := range offsets {
					out.Values(o.Topic, o.Partition, o.Offset)
				}
			})
		})
	}
	return c
}

package topic

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/wait"
)

func moveCommand() *cobra.Command {
	var conn cli.Connection
	var move admin.TopicMoveBody
	var await bool
	c := &cobra.Command{
		Use: "move TOPIC", Short: "Reassign a topic's partitions, or change its replication factor",
		Args: cli.Args(cobra.ExactArgs(1)),
		Example: "  sluice topic move readings --to 2,3,4 --wait  # move the replicas to nodes 2, 3 and 4\n" +
			"  sluice topic move readings --replication-factor 3 --throttle 10000000 --wait\n" +
			"  sluice topic move readings --cancel",
	}
	conn.AddFlags(c)
	f := c.Flags()
	f.Int32SliceVarP(&move.Partitions, "partitions", "p", nil, "partitions to move; all if omitted")
	f.Int32SliceVar(&move.To, "to", nil,
		"ids of the nodes to move the replicas to; preferred leaders are spread over these nodes round-robin")
	f.IntVarP(&move.Factor, "replication-factor", "r", 0, "new replication factor")
	f.BoolVar(&move.Cancel, "cancel", false, "cancel reassignments that are in progress")
	f.Int64Var(&move.Throttle, "throttle", 0,
		"replication throttle for the move, in bytes per second per node; "+
			"the throttle remains after the move unless you pass --wait")
	f.BoolVarP(&await, "wait", "w", false, "show progress and wait for completion")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := move.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			moved, err := client.MoveTopic(ctx, args[0], move)
			if err != nil {
				return err
			}
			verb := "moving"
			if await {
				if err := awaitMove(c, client, moved, move.Throttle != 0); err != nil {
					return fmt.Errorf("move topic %s: %w", moved.Topic, err)
				}
				verb = "moved"
			}
			if move.Cancel {
				verb = "cancelled the move of"
			}
			if slices.ContainsFunc(moved.Partitions, func(p admin.MovedPartition) bool { return len(p.Replicas) == 2 }) {
				c.PrintErrln(twoReplicasNote)
			}
			return cli.Printf(c, moved, "%s %d partitions of %s", verb, len(moved.Partitions), moved.Topic)
		})
	}
	return c
}

// awaitMove is not limited by --timeout. Interrupting it does not cancel the reassignment.
func awaitMove(c *cobra.Command, client *admin.Client, moved admin.MovedTopic, throttled bool) error {
	ctx, last := c.Context(), ""
	for {
		p, err := client.MoveProgress(ctx, moved)
		switch {
		case err != nil:
			return err
		case p.Remaining == 0 && throttled:
			return client.RemoveThrottle(ctx)
		case p.Remaining == 0:
			return nil
		}
		line := fmt.Sprintf("%d of %d partitions moved", len(moved.Partitions)-p.Remaining, len(moved.Partitions))
		if p.TotalBytes > 0 {
			line += fmt.Sprintf(", %d of %d bytes copied for the remaining partitions", p.CopiedBytes, p.TotalBytes)
		}
		if line != last {
			c.PrintErrln(line)
			last = line
		}
		if !wait.Sleep(ctx, cli.PollInterval) {
			return ctx.Err()
		}
	}
}

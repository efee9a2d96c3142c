package topic

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func describeCommand() *cobra.Command {
	var conn cli.Connection
	var all bool
	c := &cobra.Command{
		Use: "describe TOPIC...", Short: "Show the partitions, offsets and settings of topics",
		Args: cli.Args(cobra.MinimumNArgs(1)),
	}
	conn.AddFlags(c)
	c.Flags().BoolVarP(&all, "all", "a", false, "include settings that have their default value")
	c.RunE = func(c *cobra.Command, names []string) error {
		return conn.Run(c, func(ctx context.Context, client *admin.Client) (err error) {
			topics := make([]admin.DescribedTopic, len(names))
			for i, name := range names {
				if topics[i], err = client.DescribeTopic(ctx, name, all); err != nil {
					return err
				}
				client.AddOffsets(ctx, name, topics[i].Partitions)
				client.AddTiers(ctx, &topics[i])
			}
			client.AddProblems(ctx, topics)
			return cli.Print(c, topics, func(out *cli.Table) {
				for _, t := range topics {
					printTopic(out, t)
				}
			})
		})
	}
	return c
}

func printTopic(out *cli.Table, t admin.DescribedTopic) {
	out.Linef("topic %s  id %s  partitions %d", t.Topic, t.ID, len(t.Partitions))
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		note := ""
		if stored, ok := t.Stored[name]; ok {
			note = fmt.Sprintf("  (the stored value %s is invalid in this release and is not in effect)", stored)
		}
		out.Linef("  %s=%s%s", name, t.Configs[name], note)
	}
	titles := []string{"  PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END"}
	if slices.ContainsFunc(t.Partitions, func(p admin.DescribedPartition) bool { return p.Tiers != nil }) {
		titles = append(titles, "LOCAL START", "LOCAL", "REMOTE")
	}
	if t.Tiers != nil {
		out.Linef("  local %s  remote %s", fleet.Bytes(t.Tiers.Local), fleet.Bytes(t.Tiers.Remote))
	}
	out.Row(titles...)
	for _, p := range t.Partitions {
		row := []any{fmt.Sprint("  ", p.Partition), p.Leader, p.LeaderEpoch,
			admin.JoinInts(p.Replicas), admin.JoinInts(p.ISR), p.Start, p.End}
		if p.Tiers != nil {
			row = append(row, p.Tiers.LocalStart, fleet.Bytes(p.Tiers.Local), fleet.Bytes(p.Tiers.Remote))
		}
		out.Values(row...)
	}
	for _, p := range t.Partitions {
		if len(p.Problems) > 0 {
			out.Linef("  partition %d: %s", p.Partition, strings.Join(p.Problems, "; "))
		}
	}
}

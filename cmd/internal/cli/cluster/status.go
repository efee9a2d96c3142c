package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/meta"
	"sluice/core/replica"
)

func statusCommand() *cobra.Command {
	var client cli.HTTPClient
	c := &cobra.Command{
		Use:     "status",
		Short:   "Show the nodes, the shards (Raft groups of partitions) and the progress of replica moves",
		Args:    cli.Args(cobra.NoArgs),
		Example: "  sluice cluster status --http 10.0.0.1:9644,10.0.0.2:9644",
	}
	client.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		o, err := overview(c, &client)
		switch {
		case o == nil || err != nil && len(o.Nodes) == 0:
			return err
		case cli.WantsJSON(c):
			return cmp.Or(cli.PrintJSON(c, o), err)
		}
		return cmp.Or(printOverview(c, o), err)
	}
	return c
}

func printOverview(c *cobra.Command, o *replica.Overview) error {
	out := c.OutOrStdout()
	fmt.Fprintf(out, "cluster %s: %s, %s, automatic balancing: %s, %s\n\n",
		o.Cluster, movingText(o), balancingText(o), yesNo(o.AutoBalance), levelText(o))
	nodes := cli.NewTable(c,
		"NODE", "STATE", "ADDRESS", "KAFKA", "RACK", "METADATA", "REPLICAS", "LEADERS", "DISK FREE", "VERSION")
	for _, n := range o.Nodes {
		free := "?"
		if n.DiskFreeBytes != nil {
			free = byteText(int64(*n.DiskFreeBytes))
		}
		nodes.Values(n.ID, stateText(&n), n.Addr, n.Kafka, dash(n.Rack), n.Metadata,
			n.Replicas, n.Leaders, free, dash(n.Version))
	}
	if err := nodes.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(out)
	shards := cli.NewTable(c, "SHARD", "PARTITIONS", "LEADER", "REPLICAS", "IN SYNC", "MOVES")
	for _, s := range o.Shards {
		shards.Values(s.ID, s.Partitions, leaderText(&s), joinNodes(s.Replicas), joinNodes(s.InSync), movesText(&s))
	}
	if err := shards.Flush(); err != nil {
		return err
	}
	for _, text := range []string{faultsText(o), blockedText(o), unrepairableText(o)} {
		if text != "" {
			fmt.Fprintf(out, "\n%s\n", text)
		}
	}
	return nil
}

func id(n meta.NodeID) string { return strconv.Itoa(int(n)) }

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func balancingText(o *replica.Overview) string {
	if o.Balancing {
		return "balancing"
	}
	return "not balancing"
}

func stateText(n *replica.NodeOverview) string {
	if n.Draining {
		return n.State + ", draining"
	}
	return n.State
}

func dash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

func leaderText(s *replica.ShardOverview) string {
	switch {
	case s.Lost:
		return "lost"
	case s.Leader == meta.NoNode:
		return "none"
	}
	return id(s.Leader)
}

func joinNodes(list []meta.NodeID) string {
	ints := make([]int32, len(list))
	for i, n := range list {
		ints[i] = int32(n)
	}
	return dash(admin.JoinInts(ints))
}

// movesText lists added and removed replicas, and how far each copy lags.
func movesText(s *replica.ShardOverview) string {
	var parts []string
	if len(s.Adding) > 0 {
		parts = append(parts, "+"+joinNodes(s.Adding))
	}
	if len(s.Removing) > 0 {
		parts = append(parts, "-"+joinNodes(s.Removing))
	}
	for _, n := range s.Empty {
		parts = append(parts, fmt.Sprintf("%d: empty", n))
	}
	for _, x := range s.Copies {
		switch {
		case x.BytesLeft > 0:
			parts = append(parts,
				fmt.Sprintf("%d: %s left at %s/s", x.Node, byteText(x.BytesLeft), byteText(x.BytesPerSecond)))
		case x.EntriesLeft > 0:
			parts = append(parts, fmt.Sprintf("%d: %d entries behind", x.Node, x.EntriesLeft))
		}
	}
	return dash(strings.Join(parts, " "))
}

// faultsText lists the stopped replicas, and the Raft groups that lack a majority.
func faultsText(o *replica.Overview) string {
	var lines []string
	if text := outageText(o.MetadataOutage); text != "" {
		lines = append(lines, "the metadata "+text)
	}
	for _, s := range o.Shards {
		for _, x := range s.Stopped {
			lines = append(lines,
				fmt.Sprintf("shard %d: the replica on node %d has stopped: %s", s.ID, x.Node, x.Cause))
		}
		if len(s.WritesWaitFor) > 0 {
			lines = append(lines, fmt.Sprintf("shard %d rejects writes until its segments are copied to node %s, "+
				"or the other replicas are back", s.ID, joinNodes(s.WritesWaitFor)))
		}
		if text := outageText(s.Outage); text != "" {
			lines = append(lines, fmt.Sprintf("shard %d %s", s.ID, text))
		}
	}
	return strings.Join(lines, "\n")
}

func outageText(x *replica.Outage) string {
	switch {
	case x == nil || !x.NeedsNodes:
		return ""
	case x.NeedsRescue:
		return fmt.Sprintf("has lost its majority with the former disks of nodes %s; "+
			"`sluice doctor` shows the rescue command for node %d", joinNodes(x.Replaced), x.Survivor)
	}
	return fmt.Sprintf("has no majority without nodes %s; start them, or run `sluice doctor` if their disks are lost",
		joinNodes(x.Down))
}

// blockedText lists the nodes that cannot be drained.
func blockedText(o *replica.Overview) string {
	shards := make(map[meta.NodeID][]int32)
	noSpace := make(map[meta.NodeID]bool)
	var nodes []meta.NodeID
	for _, b := range o.Blocked {
		noSpace[b.Node] = noSpace[b.Node] || b.NoSpace
		if !slices.Contains(nodes, b.Node) {
			nodes = append(nodes, b.Node)
		}
		shards[b.Node] = append(shards[b.Node], int32(b.Shard))
	}
	var lines []string
	for _, n := range nodes {
		advice := "add a node"
		if noSpace[n] {
			advice = "the other nodes lack disk space: free some, or add a node"
		}
		lines = append(lines, fmt.Sprintf(
			"node %d cannot be drained: no other node can take its replicas of shards %s; %s",
			n, admin.JoinInts(shards[n]), advice))
	}
	return strings.Join(lines, "\n")
}

// unrepairableText lists the corrupt segments that no replica can repair.
func unrepairableText(o *replica.Overview) string {
	var lines []string
	for _, s := range o.Shards {
		for _, x := range s.Hopeless {
			lines = append(lines, fmt.Sprintf("shard %d: the replica on node %d has missing or corrupt data in %s, "+
				"and no other replica has an intact copy; see that node's log and /status endpoint",
				s.ID, x.Node, segmentsText(x.Segments)))
		}
	}
	return strings.Join(lines, "\n")
}

func segmentsText(n int) string {
	if n == 1 {
		return "1 segment"
	}
	return fmt.Sprintf("%d segments", n)
}

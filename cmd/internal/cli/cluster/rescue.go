package cluster

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/node"
	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/vfs"
)

func rescueCommand() *cobra.Command {
	var data string
	var lost []int32
	var begin bool
	c := &cobra.Command{
		Use:   "rescue --data DIR --lost ID,...",
		Short: "Rebuild the cluster from the surviving nodes after a majority of disks is lost",
		Args:  cli.Args(cobra.NoArgs),
		Long: "Recover the shards (Raft groups of partitions) that have permanently lost a majority of " +
			"their replicas.\n" +
			"The rescue runs on one stopped node, and restarts replication from that node's replicas.\n" +
			"Acknowledged records are lost if they had not been replicated to the node on which you run " +
			"the rescue.\n\n" +
			"Without --begin, the command changes nothing and only shows the last Raft log entry of each replica.\n" +
			"First run the command without --begin on every surviving node, " +
			"to find the node with the newest Raft log entries.\n" +
			"Then run the command with --begin on the node that has the newest Raft log entries.\n" +
			"If several nodes survived, follow the procedure in docs/operate/backup.md to rescue their shards too.\n" +
			"Finish all rescues before you replace the lost nodes, because a later rescue would also declare " +
			"the replacements lost.\n" +
			"After a rescue, never restart a node listed in --lost with its old data directory.",
		Example: "  sluice cluster rescue --data /var/lib/sluice --lost 2,3  # dry run, " +
			"after the loss of nodes 2 and 3\n" +
			"  sluice cluster rescue --data /var/lib/sluice --lost 2,3 --begin  # recover from the loss of " +
			"nodes 2 and 3",
	}
	c.Flags().StringVar(&data, "data", "data", "data directory of the stopped node")
	c.Flags().Int32SliceVar(&lost, "lost", nil, "ids of the nodes whose disks are permanently lost")
	c.Flags().BoolVar(&begin, "begin", false,
		"perform the recovery instead of a dry run: partitions that lost their quorum continue from this node's "+
			"replica alone (loses data)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if len(lost) == 0 {
			return cli.Usage(c, errors.New("--lost is required: list the nodes whose disks are lost"))
		}
		var nodes []meta.NodeID
		for _, id := range lost {
			nodes = append(nodes, meta.NodeID(id))
		}
		self, found, err := controller.Survivors(vfs.OS, data, nodes, begin)
		if err != nil {
			return node.StartHint(fmt.Errorf("rescue the shards in the data directory %s: %w", data, err))
		}
		return printSurvivors(c, self, found, begin)
	}
	return c
}

func printSurvivors(c *cobra.Command, self meta.NodeID, found []shard.Survivor, begun bool) error {
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, map[string]any{"node": self, "shards": found, "begun": begun})
	}
	if len(found) == 0 {
		return cli.Printf(c, nil, "node %d: nothing to do: all its shards have a majority without the lost nodes", self)
	}
	t := cli.NewTable(c, "SHARD", "MEMBERS", "LAST ENTRY", "WRITTEN")
	for _, s := range found {
		name, written := fmt.Sprint(s.Shard), "unknown (compacted into a Raft snapshot)"
		if s.Shard == meta.MetadataShard {
			name = "metadata"
		}
		if !s.Written.IsZero() {
			written = s.Written.UTC().Format(time.RFC3339)
		}
		var members []string
		for _, m := range s.Members {
			members = append(members, fmt.Sprint(m.Node))
		}
		t.Row(name, strings.Join(members, ","), fmt.Sprint(s.Index), written)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	const loss = "Records that were acknowledged after the times above"
	if !begun {
		return cli.Printf(c, nil, "dry run: nothing was changed. With --begin, each shard above continues from "+
			"this node's replica alone. %s are then lost.\n"+
			"Do not pass --begin if you have already replaced a node listed in --lost: "+
			"the rescue would shut the replacement down.", loss)
	}
	return cli.Printf(c, nil, "node %d now has the only replica of each shard above. %s are lost.\n"+
		"1. Start this node.\n"+
		"2. If other nodes survived, rescue their shards too, as described in docs/operate/backup.md.\n"+
		"3. Start each lost node with an empty data directory and the flags --join and --replace.", self, loss)
}

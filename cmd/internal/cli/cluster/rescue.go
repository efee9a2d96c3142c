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
		Use: "rescue --data DIR --lost ID,...", Short: "Recover from one surviving node after a majority of disks is lost",
		Args: cli.Args(cobra.NoArgs),
		Long: "Recover the shards that have permanently lost a majority of their replicas, " +
			"using the replicas on one stopped node.\n" +
			"Acknowledged records that had not reached this node's replicas are lost.\n\n" +
			"Without --begin the command changes nothing and shows each replica's last Raft entry. Run it on every surviving\n" +
			"node, then use --begin on the node with the newest entries.\n" +
			"Never restart a lost node with its old data directory.",
		Example: "  sluice cluster rescue --data /var/lib/sluice --lost 2,3\n" +
			"  sluice cluster rescue --data /var/lib/sluice --lost 2,3 --begin",
	}
	c.Flags().StringVar(&data, "data", "data", "data directory of the stopped node")
	c.Flags().Int32SliceVar(&lost, "lost", nil, "ids of the nodes whose disks are permanently lost")
	c.Flags().BoolVar(&begin, "begin", false,
		"perform the rescue: each shard without a majority continues with only this node's replica (loses data)")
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
		name, written := fmt.Sprint(s.Shard), "before the checkpoint"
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
		return cli.Printf(c, nil, "nothing was changed. --begin makes these replicas the only ones. %s are then lost.", loss)
	}
	return cli.Printf(c, nil, "node %d now has the only replicas. Start it, then start the lost nodes with empty data "+
		"directories, --join and --replace. %s are lost.", self, loss)
}

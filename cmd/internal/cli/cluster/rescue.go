package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/node"
	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/tlsfile"
	"sluice/core/vfs"
)

func rescueCommand() *cobra.Command {
	var data, file string
	var lost []int32
	o := controller.RescueOptions{FS: vfs.OS}
	c := &cobra.Command{
		Use:   "rescue --data DIR --lost ID,...",
		Short: "Rebuild the cluster from the surviving nodes after a majority of disks is lost",
		Args:  cli.Args(cobra.NoArgs),
		Long: "Recover the shards (Raft groups of partitions) that have permanently lost a majority of " +
			"their replicas.\n" +
			"The rescue runs on one stopped node, and restarts replication from that node's replicas.\n" +
			"Acknowledged records are lost if they had not been replicated to the node on which you run " +
			"the rescue.\n\n" +
			"The command first contacts the other nodes. It fails if a node listed in --lost responds, " +
			"unless that node is the replacement of a lost replica.\n" +
			"It skips the shards for which a running node is the leader or has newer Raft log entries.\n" +
			"If several nodes survived, keep the others running, and rescue one node at a time.\n" +
			"If the nodes use TLS, pass the node's configuration file with --config.\n\n" +
			"Without --begin, the command changes nothing and only shows the last Raft log entry of each replica.\n" +
			"After a rescue, never restart a node listed in --lost with its old data directory.",
		Example: "  sluice cluster rescue --data /var/lib/sluice --lost 2,3  # dry run, " +
			"after the loss of nodes 2 and 3\n" +
			"  sluice cluster rescue -c /etc/sluice/core.yaml --lost 2,3 --begin  # recover from the loss of " +
			"nodes 2 and 3",
	}
	c.Flags().StringVarP(&file, "config", "c", "",
		"configuration file of the stopped node, for data, join and tls.node")
	c.Flags().StringVar(&data, "data", "data", "data directory of the stopped node")
	c.Flags().Int32SliceVar(&lost, "lost", nil, "ids of the nodes whose disks are permanently lost")
	c.Flags().BoolVar(&o.Begin, "begin", false,
		"perform the recovery instead of a dry run: partitions that lost their quorum continue from this node's "+
			"replica alone (loses data)")
	c.Flags().BoolVar(&o.Force, "force", false,
		"continue even if an unidentified program accepts connections at the address of a lost node")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if len(lost) == 0 {
			return cli.Usage(c, errors.New("--lost is required: list the nodes whose disks are lost"))
		}
		for _, id := range lost {
			o.Lost = append(o.Lost, meta.NodeID(id))
		}
		if err := loadNode(c, file, data, &o); err != nil {
			return err
		}
		rescued, err := controller.Rescue(c.Context(), o)
		if err != nil {
			return node.StartHint(fmt.Errorf("rescue the shards in the data directory %s: %w", o.DataDir, err))
		}
		return printRescued(c, rescued, o.Begin)
	}
	return c
}

// loadNode sets the options that come from the node's configuration.
func loadNode(c *cobra.Command, file, data string, o *controller.RescueOptions) error {
	if o.DataDir = data; file == "" {
		return nil
	}
	config := coreconf.DefaultCore()
	if err := cli.LoadConfig(c, file, &config, func() { cli.Override(c, "data", &config.Data, data) }); err != nil {
		return err
	}
	o.DataDir, o.Join = config.Data, config.Join
	if config.TLS.Node.Cert == "" {
		return nil
	}
	source, err := tlsfile.Open(tlsfile.Files(config.TLS.Node), slog.New(slog.DiscardHandler))
	if err != nil {
		return fmt.Errorf("load tls.node: %w", err)
	}
	o.TLSClient = source.ClientOf
	return nil
}

func printRescued(c *cobra.Command, r controller.Rescued, begun bool) error {
	self, found := r.Node, r.Shards
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, map[string]any{"node": self, "shards": found, "begun": begun, "notes": r.Notes})
	}
	for _, note := range r.Notes {
		if err := cli.Printf(c, nil, "%s", note); err != nil {
			return err
		}
	}
	switch {
	case len(found) == 0 && len(r.Notes) > 0:
		return cli.Printf(c, nil, "node %d: no shard to rescue on this node; nothing was changed", self)
	case len(found) == 0:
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
			"this node's replica alone. %s are then lost.", loss)
	}
	return cli.Printf(c, nil, "node %d now has the only replica of each shard above. %s are lost.\n"+
		"1. Start this node.\n"+
		"2. Unless it is already replaced, start each lost node with an empty data directory, --join and --replace.\n"+
		"3. Run `sluice doctor`, which lists the shards that still need a rescue on another node.", self, loss)
}

package cluster

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/replica"
)

func drainCommand() *cobra.Command {
	var client cli.HTTPClient
	var wait bool
	c := &cobra.Command{
		Use: "drain NODE", Short: "Move all replicas and leaders off a node, before decommissioning it",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Drain a node: move its replicas and leader roles to other nodes, and show the progress.\n" +
			"If the drained node is a voter in the metadata quorum, another node takes over that role.\n" +
			"Draining continues if you interrupt this command. To cancel the drain, run `sluice cluster undrain`.",
	}
	client.AddFlags(c)
	c.Flags().BoolVar(&wait, "wait", true, "wait until the node has no replicas left")
	c.RunE = func(c *cobra.Command, list []string) error {
		node, err := nodeArg(c, list[0])
		if err != nil {
			return err
		}
		if err := client.Call(c, http.MethodPost, "/cluster/drain", admin.DrainBody{Node: node}, nil); err != nil {
			return fmt.Errorf("drain node %d: %w", node, err)
		}
		if wait {
			progress := func(o *replica.Overview) (string, bool) { return drainText(o, node) }
			if err := poll(c, &client, progress); err != nil {
				return err
			}
		}
		return printNodeChange(c, node, map[bool]string{true: "empty", false: "draining"}[wait])
	}
	return c
}

// drainText describes the progress of a drain.
func drainText(o *replica.Overview, node int32) (text string, done bool) {
	n := findNode(o, node)
	switch {
	case n == nil:
		return fmt.Sprintf("node %d is no longer in the cluster", node), true
	case n.Replicas == 0 && n.Metadata == "follower":
		return "", true
	case n.State == "dead" && n.Replicas == n.Deleting:
		return fmt.Sprintf("node %d is down, and other nodes have taken over its replicas; "+
			"remove it with `sluice cluster remove %d --force`", node, node), true
	case n.Replicas == 0:
		return fmt.Sprintf("node %d: no replicas left, transferring its voter role in the metadata quorum",
			node), false
	}
	text = fmt.Sprintf("node %d: %d replicas left, including %d leader(s); %s",
		node, n.Replicas, n.Leaders, movingText(o))
	text += waitsText(o, func(s *replica.ShardOverview) bool {
		return isMoving(s) || slices.Contains(s.Replicas, n.ID)
	})
	for _, b := range o.Blocked {
		if int32(b.Node) == node {
			return text + "\n" + blockedText(o), false
		}
	}
	return text, false
}

func undrainCommand() *cobra.Command {
	var client cli.HTTPClient
	c := &cobra.Command{
		Use:   "undrain NODE",
		Short: "Undo 'sluice cluster drain', so that the node can hold replicas again",
		Args:  cli.Args(cobra.ExactArgs(1)),
	}
	client.AddFlags(c)
	c.RunE = func(c *cobra.Command, list []string) error {
		node, err := nodeArg(c, list[0])
		if err != nil {
			return err
		}
		body := admin.DrainBody{Node: node, Off: true}
		if err := client.Call(c, http.MethodPost, "/cluster/drain", body, nil); err != nil {
			return fmt.Errorf("undrain node %d: %w", node, err)
		}
		return printNodeChange(c, node, "in use")
	}
	return c
}

// ChangedNode is what commands about one node print with -o json.
type ChangedNode struct {
	Node  int32  `json:"node"`
	State string `json:"state"`
}

func printNodeChange(c *cobra.Command, node int32, state string) error {
	return cli.Printf(c, ChangedNode{node, state}, "node %d: %s", node, state)
}

package cluster

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
)

func removeCommand() *cobra.Command {
	var client cli.HTTPClient
	var body admin.RemoveBody
	c := &cobra.Command{
		Use: "remove NODE", Short: "Remove a drained or dead node from the cluster", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Remove a node from the cluster. A running node exits when it is removed.\n" +
			"Before you remove a running node, move its replicas away with `sluice cluster drain`.\n\n" +
			"--force removes a dead node that still has replicas, and reassigns those replicas to other nodes.\n" +
			"If no other node can take a dead node's replicas, " +
			"the affected partitions continue with fewer replicas.\n" +
			"A removed node cannot rejoin the cluster with its old data directory.",
	}
	client.AddFlags(c)
	c.Flags().BoolVar(&body.Force, "force", false, "remove a dead node even if replicas are still assigned to it")
	c.Flags().BoolVar(&body.LoseData, "lose-data", false,
		"with --force, remove the node even if it has the only replica of some partitions (loses data)")
	c.RunE = func(c *cobra.Command, list []string) error {
		node, err := nodeArg(c, list[0])
		if err != nil {
			return err
		}
		if body.LoseData && !body.Force {
			return cli.Usage(c, errors.New("--lose-data requires --force"))
		}
		body.Node = node
		if err := client.Call(c, http.MethodPost, "/cluster/remove", body, nil); err != nil {
			return hintRemove(fmt.Errorf("remove node %d: %w", node, err), node, body.Force)
		}
		return printNodeChange(c, node, "removed")
	}
	return c
}

func hintRemove(err error, node int32, force bool) error {
	var rejected cli.RejectedError
	if !errors.As(err, &rejected) || force {
		return err
	}
	return hint.With(err,
		fmt.Sprintf("run `sluice cluster drain %d` first, or use --force if the node is permanently lost", node))
}

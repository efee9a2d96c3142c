package cluster

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/replica"
)

func balanceCommand() *cobra.Command {
	var client cli.HTTPClient
	var wait bool
	c := &cobra.Command{
		Use: "balance", Short: "Balance replicas and leaders across the nodes", Args: cli.Args(cobra.NoArgs),
		Long: "Spread replicas evenly across racks and nodes, and leaders evenly across nodes, " +
			"with as few moves as possible.\n" +
			"The cluster also balances itself when a node joins, or rejoins with an empty data directory.\n" +
			"Automatic balancing is controlled by the setting auto.balance.enable, which is on by default.",
	}
	client.AddFlags(c)
	c.Flags().BoolVar(&wait, "wait", true, "wait for completion")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := client.Call(c, http.MethodPost, "/cluster/balance", struct{}{}, nil); err != nil {
			return fmt.Errorf("balance the cluster: %w", err)
		}
		if wait {
			if err := poll(c, &client, balanceText); err != nil {
				return err
			}
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, map[string]bool{"balanced": wait})
		}
		_, err := fmt.Fprintln(c.OutOrStdout(), map[bool]string{true: "balanced", false: "balancing"}[wait])
		return err
	}
	return c
}

func balanceText(o *replica.Overview) (text string, done bool) {
	shards, _, _ := moving(o)
	if !o.Balancing && shards == 0 {
		return "", true
	}
	return movingText(o) + waitsText(o, isMoving), false
}

package gateways

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
)

func forgetCommand() *cobra.Command {
	var o Options
	c := &cobra.Command{
		Use: "forget NAME/ID", Short: "Remove a decommissioned gateway from the list",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Remove a decommissioned gateway from the output of `sluice gateways list`.\n" +
			"A gateway that is still running is listed again when it sends its next status report.",
	}
	o.flags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		all, err := o.Read(c)
		if err != nil {
			return err
		}
		found, err := find(all, args[0])
		if err != nil {
			return err
		}
		if len(found) > 1 {
			return cli.Usage(c, fmt.Errorf("%d gateways are named %q: select one as NAME/ID", len(found), args[0]))
		}
		return session(c, &o.Connection, func(ctx context.Context, s *fleet.Session) error {
			return fleet.Forget(ctx, s, o.Topic, found[0].Key())
		})
	}
	return c
}

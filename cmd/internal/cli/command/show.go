package command

import (
	"context"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
)

func showCommand() *cobra.Command {
	var o follower
	c := &cobra.Command{
		Use:   "show ID",
		Short: "Show the state of a command sent to a device, and the device's response",
		Args:  cli.Args(cobra.ExactArgs(1)),
	}
	o.addFlags(c, ambiguousUsage,
		"wait for the outcome, and exit with code 1 if the command to the device did not succeed")
	c.RunE = func(c *cobra.Command, args []string) error {
		return o.follow(c, func(ctx context.Context, client *admin.Client) (*admin.FollowedCommand, error) {
			return client.FindCommand(ctx, args[0], o.gateway)
		}, (*admin.Command).OK)
	}
	return c
}

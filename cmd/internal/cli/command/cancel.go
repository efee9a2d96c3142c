package command

import (
	"context"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/devicemsg"
)

func cancelCommand() *cobra.Command {
	var o follower
	c := &cobra.Command{
		Use: "cancel ID", Short: "Cancel a command that has not been delivered", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Ask the gateway not to deliver a command to its device. " +
			"If the command was already sent, cancelling only stops retries.",
	}
	o.addFlags(c, ambiguousUsage,
		"wait for the outcome, and exit with code 1 if the command to the device was not cancelled")
	c.RunE = func(c *cobra.Command, args []string) error {
		return o.follow(c, func(ctx context.Context, client *admin.Client) (*admin.FollowedCommand, error) {
			f, err := client.FindCommand(ctx, args[0], o.gateway)
			if err != nil {
				return nil, err
			}
			return f, f.Cancel(ctx, cli.LocalUser())
		}, func(v *admin.Command) bool { return v.State == string(devicemsg.Cancelled) })
	}
	return c
}

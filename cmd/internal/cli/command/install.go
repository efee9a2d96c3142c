package command

import (
	"context"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/devicemsg"
)

// InstallFirmware returns `sluice artifact install`.
func InstallFirmware() *cobra.Command {
	var o follower
	var install devicemsg.Install
	c := &cobra.Command{
		Use: "install DEVICE NAME@VERSION", Short: "Install firmware on a device", Args: cli.Args(cobra.ExactArgs(2)),
		Long: "Send a command that makes the device's gateway download the artifact and start the installation.\n" +
			"`sluice command show` and `sluice command cancel` accept its id.",
		Example: "  sluice artifact install plug-3 tasmota@14.1.0 --firmware-profile tasmota --wait",
	}
	o.addFlags(c, "gateway of the device (default: the gateway to which it is or was last connected)", installWaitUsage)
	c.Flags().StringVar(&install.Profile, "firmware-profile", devicemsg.ProfileStandard,
		"how the device installs firmware: standard, tasmota, shelly, zigbee2mqtt or hawkbit")
	c.Flags().StringVar(&install.Target, "target", "",
		"MQTT topic of the device, such as zigbee2mqtt/lamp (default: the name of its connection)")
	send := o.installer(c)
	c.RunE = func(_ *cobra.Command, args []string) error {
		install.Artifact = args[1]
		return send(args[0], install)
	}
	return c
}

// UpdateGateway returns `sluice gateways update`.
func UpdateGateway() *cobra.Command {
	var o follower
	c := &cobra.Command{
		Use: "update GATEWAY NAME@VERSION", Short: "Update a gateway's program", Args: cli.Args(cobra.ExactArgs(2)),
		Long: "Send a command that makes the gateway download a signed program and restart with it.\n" +
			"The gateway rolls back if the program does not start, crashes, or cannot reach the cluster.",
		Example: "  sluice gateways update pump-7 sluice-edge-arm64@0.2.0 --wait",
	}
	o.AddFlags(c)
	c.Flags().BoolVarP(&o.wait, "wait", "w", false, installWaitUsage)
	send := o.installer(c)
	c.RunE = func(_ *cobra.Command, args []string) error {
		o.gateway = args[0]
		return send(devicemsg.GatewayDevice, devicemsg.Install{Artifact: args[1], Profile: devicemsg.ProfileGateway})
	}
	return c
}

const installWaitUsage = "wait for the outcome, and exit with code 1 if the installation did not succeed"

// installer defines the flags that all installs share, and returns a function that sends one.
func (o *follower) installer(c *cobra.Command) func(device string, install devicemsg.Install) error {
	f := c.Flags()
	id := f.String("id", "", "id to give the command; if you retry with the same id, the command is sent only once")
	ttl := f.String("ttl", "", "time within which the installation must start, such as 90m or 7d (default 2d)")
	timeout := f.String("install-timeout", "", "time that the installation may take once it has started (default 2h)")
	return func(device string, install devicemsg.Install) error {
		n := admin.NewCommand{
			Device: device, Gateway: o.gateway, ID: *id, Install: &install, TTL: jsonText(*ttl), Timeout: jsonText(*timeout),
		}
		if err := n.Check(); err != nil {
			return cli.Usage(c, err)
		}
		return o.follow(c, func(ctx context.Context, client *admin.Client) (*admin.FollowedCommand, error) {
			return client.SendCommand(ctx, n, cli.LocalUser())
		}, (*admin.Command).OK)
	}
}

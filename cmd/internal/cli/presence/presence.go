// Package presence implements `sluice presence`, which shows whether devices are online.
package presence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
	"sluice/core/systopic"
)

// Command returns `sluice presence`.
func Command() *cobra.Command {
	var conn cli.Connection
	c := &cobra.Command{
		Use: "presence [DEVICE...]", Short: "List devices as online, offline or unknown, with their gateways",
		Long: "List devices as online, offline or unknown, with their gateways.\n" +
			"A device is listed as unknown if its gateway stopped sending heartbeats while the device was online.",
		Example: "  sluice presence --state offline\n  sluice presence street-light-1 -o json",
		Args:    cobra.ArbitraryArgs,
	}
	conn.AddFlags(c)
	gateway := c.Flags().StringP("gateway", "g", "", "list only the devices of this gateway")
	state := c.Flags().String("state", "", "list only the devices in this state: online, offline or unknown")
	c.RunE = func(c *cobra.Command, names []string) error {
		if *state != "" && !slices.Contains(admin.PresenceStates, *state) {
			return cli.Usagef(c, "invalid --state %q: use online, offline or unknown", *state)
		}
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			log, err := client.ReadPresence(ctx)
			if err != nil {
				return err
			}
			now := time.Now()
			if err := checkReported(log, *gateway, now); err != nil {
				return err
			}
			if n := log.Invalid(); n > 0 {
				_, _ = fmt.Fprintf(c.ErrOrStderr(), "note: skipped %d records in topic %s that are not presence records\n",
					n, systopic.Presence)
			}
			if len(names) == 0 || meansList(log, names, now) {
				return printDevices(c, log.Devices(*gateway, *state, now))
			}
			found, err := find(ctx, client, log, names)
			if err != nil {
				return err
			}
			return printDevices(c, slices.DeleteFunc(found, func(p admin.DevicePresence) bool {
				return *gateway != "" && p.Gateway != *gateway || *state != "" && p.State != *state
			}))
		})
	}
	return c
}

// meansList reports whether the arguments are the usual subcommand for a list, and not the name of a device.
func meansList(log *admin.PresenceLog, names []string, now time.Time) bool {
	_, isDevice := log.Device(names[0], now)
	return len(names) == 1 && (names[0] == "list" || names[0] == "ls") && !isDevice
}

// checkReported keeps an empty list from looking like "no device is offline".
func checkReported(log *admin.PresenceLog, gateway string, now time.Time) error {
	const enable = "set presence.enabled or commands.enabled in the gateway's configuration"
	switch gateways := log.Gateways(now); {
	case len(gateways) == 0:
		return hint.With(admin.NotFoundError("no gateway reports presence"), enable)
	case gateway != "" && gateways[gateway] == "":
		return hint.With(fmt.Errorf("the gateway %q does not report which devices are online", gateway),
			"check the name, or "+enable)
	}
	return nil
}

// find returns the connections of devices by name. It reads the registry only for a name that is not in presence.
func find(
	ctx context.Context, client *admin.Client, log *admin.PresenceLog, names []string,
) (found []admin.DevicePresence, err error) {
	for _, name := range names {
		p, ok := log.Device(name, time.Now())
		if !ok {
			p, err = client.FindPresence(ctx, name)
		}
		if errors.As(err, new(admin.NotFoundError)) {
			return nil, hint.With(fmt.Errorf("no gateway has reported the device %q", name),
				"specify a name that `sluice device list` shows, or the device's user name or MQTT client id")
		} else if err != nil {
			return nil, err
		}
		found = append(found, p)
	}
	compare := func(a, b admin.DevicePresence) int {
		return cmp.Or(strings.Compare(a.Device, b.Device), strings.Compare(a.Gateway, b.Gateway))
	}
	slices.SortFunc(found, compare)
	return slices.CompactFunc(found, func(a, b admin.DevicePresence) bool { return compare(a, b) == 0 }), nil
}

func printDevices(c *cobra.Command, found []admin.DevicePresence) error {
	return cli.Print(c, found, func(t *cli.Table) {
		t.Row("DEVICE", "STATE", "GATEWAY", "SINCE", "PROTOCOL", "CLIENT", "REASON")
		for _, p := range found {
			gateways := strings.Join(append([]string{p.Gateway}, p.AlsoAt...), ",")
			t.Row(p.Device, p.State, gateways, p.Since.Format(time.RFC3339), p.Protocol, p.Client, p.Reason)
		}
	})
}

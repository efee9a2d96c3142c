package local

import (
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/edge/device"
)

func deviceEnrol(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "enrol",
		Short: "Create a claim token for provisioning new devices",
		Args:  noArguments(usage),
		Long: "Create and print a claim token, with which a new device can request its client certificate.\n" +
			"To get its certificate, a device sends the token and a CSR to /v1/enrol on the gateway's HTTPS port.\n" +
			"The common name (CN) in the certificate signing request becomes the device's name.",
		Example: "  sluice-edge device enrol --uses 20 --for 8h --names 'pump-*'  # a token for 20 devices, " +
			"valid for 8 hours",
	}
	d := newDeviceFlags(c, usage)
	d.settings.show("core")
	c.Flags().BoolVar(&d.fleet, "fleet", false,
		"make the token valid at all gateways that use the shared device list, once they have fetched the updated list")
	var permissions permissionFlags
	permissions.flags(c)
	uses := c.Flags().Int("uses", 1, "number of devices that may use the token to get a certificate")
	lifetime := c.Flags().Duration("for", 24*time.Hour, "how long the token is valid")
	names := c.Flags().String("names", "",
		"pattern that the names of the new devices must match, such as 'pump-*' (default: any unused name)")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if *uses < 1 || *lifetime <= 0 {
			return usage(c, errors.New("--uses and --for must be greater than 0"))
		}
		_, store, err := d.store(c)
		if err != nil {
			return err
		}
		permissions.warn(c)
		until := time.Now().Add(*lifetime)
		token, err := store.NewClaim(device.Claim{Names: *names, Left: *uses, UntilMs: until.UnixMilli(),
			Rights: permissions.Rights, Limits: permissions.Limits})
		if err != nil {
			return err
		}
		return d.output.print(c, map[string]any{"token": token, "until": until.UTC().Truncate(time.Second),
			"uses": *uses}, func(w io.Writer) { fmt.Fprintln(w, token) })
	}
	return c
}

func deviceClaims(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "claims",
		Short: "List or revoke claim tokens (device provisioning tokens)",
		Args:  noArguments(usage),
		Long: "List the valid claim tokens. A new device uses a claim token to request its certificate.\n" +
			"To revoke claim tokens, pass their ids to --end.\n" +
			"Revoking a token does not affect certificates that were already issued.",
		Example: "  sluice-edge device claims\n  sluice-edge device claims --end 1f2e3d4c  # revoke the token with this id",
	}
	d := newDeviceFlags(c, usage)
	d.settings.show("core")
	c.Flags().BoolVar(&d.fleet, "fleet", false,
		"list or revoke the claim tokens that all gateways share, "+
			"which you create with 'sluice-edge device enrol --fleet'")
	end := c.Flags().StringSlice("end", nil, "revoke the claim tokens (device provisioning tokens) that have these ids")
	c.RunE = func(c *cobra.Command, _ []string) error {
		config, store, err := d.store(c)
		if err != nil {
			return err
		}
		if len(*end) > 0 {
			if err := store.EndClaims(*end); err != nil {
				return err
			}
			defer d.backUp(c, config)
			return d.output.print(c, map[string]any{"ended": *end}, func(w io.Writer) {
				for _, id := range *end {
					fmt.Fprintln(w, id+": ended")
				}
			})
		}
		list, err := store.Claims()
		if err != nil {
			return err
		}
		return d.output.print(c, list, func(w io.Writer) { writeClaims(w, list) })
	}
	return c
}

func writeClaims(w io.Writer, list []device.Claimed) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no claim tokens")
		return
	}
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "ID\tALLOWED NAMES\tUSES LEFT\tEXPIRES")
	for _, one := range list {
		names := one.Names
		if names == "" {
			names = "any"
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\n", one.ID, fleet.Plain(names), one.Left, one.Until.Format(time.RFC3339))
	}
	_ = t.Flush() // w is a buffer
}

func deviceAuthority(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "authority",
		Short: "Print the CA certificate for this gateway's devices",
		Args:  noArguments(usage),
		Long: "Print the certificate of the CA that signs this gateway's device certificates.\n" +
			"To make another gateway accept the same devices, " +
			"add this CA certificate to its setting mqtt.tls.clientCA.",
	}
	d := newDeviceFlags(c, usage)
	c.RunE = func(c *cobra.Command, _ []string) error {
		_, store, err := d.open(c)
		if err != nil {
			return err
		}
		text, err := store.Authority()
		if err != nil {
			return err
		}
		return d.output.print(c, map[string]string{"certificate": string(text)},
			func(w io.Writer) { _, _ = w.Write(text) })
	}
	return c
}

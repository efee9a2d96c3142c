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
		Long: "Prints a claim token. A new device sends it with a certificate signing request to /v1/enrol on " +
			"the\ngateway's HTTPS port, and receives its certificate. " +
			"The request's common name becomes the device's name.",
		Example: "  sluice-edge device enrol --uses 20 --for 8h --names 'pump-*'",
	}
	d := newDeviceFlags(c, usage)
	c.Flags().BoolVar(&d.fleet, "fleet", false,
		"create a token that works at all gateways that share the device list, once they have read it from the core")
	var permissions permissionFlags
	permissions.flags(c)
	uses := c.Flags().Int("uses", 1, "number of devices that may enrol with the token")
	lifetime := c.Flags().Duration("for", 24*time.Hour, "lifetime of the token")
	names := c.Flags().String("names", "",
		"pattern of allowed device names, such as 'pump-*' (default: any unused name)")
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
		Use:     "claims",
		Short:   "List or revoke claim tokens",
		Args:    noArguments(usage),
		Long:    "Lists the valid claim tokens. --end revokes tokens; devices that have already enrolled are not affected.",
		Example: "  sluice-edge device claims\n  sluice-edge device claims --end 1f2e3d4c",
	}
	d := newDeviceFlags(c, usage)
	c.Flags().BoolVar(&d.fleet, "fleet", false,
		"manage the claim tokens that all gateways share (created with enrol --fleet)")
	end := c.Flags().StringSlice("end", nil, "ids of claim tokens to revoke")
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
	fmt.Fprintln(t, "ID\tNAMES\tDEVICES LEFT\tUNTIL")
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
		Long: "Prints the certificate of the CA that signs this gateway's device certificates.\nAdd it to " +
			"mqtt.tls.clientCA on another gateway to accept the same devices there.",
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

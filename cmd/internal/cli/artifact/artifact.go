// Package artifact implements `sluice artifact`, which signs, stores and installs firmware and gateway programs.
package artifact

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/command"
	"sluice/cmd/internal/cli/gateways"
	"sluice/core/artifact"
	"sluice/core/leader"
)

// Command returns `sluice artifact`.
func Command() *cobra.Command {
	return cli.Parent("artifact", "Sign, upload and install firmware and gateway programs",
		keyCommand(), uploadCommand(), listCommand(), deleteCommand(), command.InstallFirmware())
}

func keyCommand() *cobra.Command {
	return &cobra.Command{
		Use: "key FILE", Short: "Create a key that signs artifacts, or print its public key",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Create a private key in FILE, unless the file exists, and print the public key.\n" +
			"Add that to updates.firmwareKeys or updates.programKeys in each gateway's configuration file.\n" +
			"Keep the private key secret: it decides what code runs on the devices or gateways that trust it.",
		RunE: func(c *cobra.Command, args []string) error {
			public, err := gateways.PublicKey(args[0])
			if err != nil {
				return err
			}
			return cli.Print(c, map[string]string{"publicKey": public}, func(t *cli.Table) { t.Row(public) })
		},
	}
}

func listCommand() *cobra.Command {
	var o cli.Connection
	c := &cobra.Command{Use: "list", Short: "List the artifacts in the cluster", Args: cli.Args(cobra.NoArgs)}
	o.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		return o.WithClient(c, func(ctx context.Context, kafka *kgo.Client) error {
			return leader.Retry(ctx, func() error {
				list, err := artifact.List(ctx, kafka)
				if err != nil {
					return err
				}
				return printArtifacts(c, list, list...)
			})
		})
	}
	return c
}

func printArtifacts(c *cobra.Command, asJSON any, list ...artifact.Manifest) error {
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, asJSON)
	}
	t := cli.NewTable(c, "ARTIFACT", "KIND", "HARDWARE", "SIZE", "UPLOADED", "SHA-256")
	for _, m := range list {
		t.Row(m.Ref(), m.Kind, cmp.Or(m.Hardware, "-"), fleet.Bytes(m.Size), m.Uploaded.Format(time.RFC3339), m.SHA256)
	}
	return t.Flush()
}

func deleteCommand() *cobra.Command {
	var o cli.Connection
	c := &cobra.Command{
		Use: "delete NAME@VERSION", Short: "Delete an artifact from the cluster", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Delete an artifact. Gateways that have downloaded it still install it, unless you cancel their commands.",
	}
	o.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		return o.WithClient(c, func(ctx context.Context, kafka *kgo.Client) error {
			var m artifact.Manifest
			if err := leader.Retry(ctx, func() (err error) {
				m, err = artifact.Find(ctx, kafka, args[0])
				return err
			}); err != nil {
				return err
			}
			if err := artifact.Delete(ctx, kafka, m); err != nil {
				return err
			}
			return cli.Print(c, m, func(t *cli.Table) { t.Row("Deleted " + m.Ref()) })
		})
	}
	return c
}

// Package profile implements `sluice profile`.
package profile

import (
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// Command returns `sluice profile`.
func Command() *cobra.Command {
	c := cli.Parent("profile", "Save the addresses and credentials of a site as a connection profile",
		listCommand(), showCommand(), useCommand(), addCommand(), importCommand(), removeCommand())
	c.Long = "A connection profile stores the addresses of a cluster and its bridge, TLS settings and credentials.\n" +
		"For the profiles that decode a vendor's payloads, see `sluice readings`.\n" +
		"CLI commands use the current connection profile, " +
		"unless a flag or an environment variable gives a cluster address.\n" +
		"To use another connection profile, pass --profile or set SLUICE_PROFILE. " +
		"Flags override that profile's values.\n\n" +
		"Profiles are stored in ~/.config/sluice/profiles.yaml, or in the file that SLUICE_PROFILES names.\n" +
		"A connection profile contains the paths of key files and password files, never the secrets themselves."
	return c
}

// update changes the user's profiles, saves them, and reports the result.
func update(c *cobra.Command, change func(*cli.Profiles) (done string, err error)) error {
	var result *cli.Profiles
	var done string
	err := cli.UpdateUserProfiles(func(profiles *cli.Profiles) (err error) {
		result = profiles
		done, err = change(profiles)
		return err
	})
	if err != nil {
		return err
	}
	noteOverride(c, result)
	return cli.Printf(c, result, "%s", done)
}

func noteOverride(c *cobra.Command, profiles *cli.Profiles) {
	if name := os.Getenv("SLUICE_PROFILE"); name != "" && name != profiles.Current {
		c.PrintErrf("note: SLUICE_PROFILE=%s overrides the current profile\n", name)
	}
}

func listCommand() *cobra.Command {
	c := &cobra.Command{Use: "list", Short: "List connection profiles", Args: cli.Args(cobra.NoArgs)}
	c.RunE = func(c *cobra.Command, _ []string) error {
		profiles, err := cli.UserProfiles()
		if err != nil {
			return err
		}
		noteOverride(c, profiles)
		return cli.Print(c, profiles, func(out *cli.Table) {
			out.Row("CURRENT", "NAME", "BOOTSTRAP")
			for _, name := range slices.Sorted(maps.Keys(profiles.Profiles)) {
				current := ""
				if name == profiles.Current {
					current = "*"
				}
				out.Row(current, name, strings.Join(profiles.Profiles[name].Bootstrap, ","))
			}
		})
	}
	return c
}

func showCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "show [NAME]", Short: "Print a connection profile (by default the current one) as command-line flags",
		Args: cli.Args(cobra.MaximumNArgs(1)),
	}
	c.ValidArgsFunction = cli.CompleteProfile
	c.RunE = func(c *cobra.Command, args []string) error {
		profiles, err := cli.UserProfiles()
		if err != nil {
			return err
		}
		p, err := profiles.Get(append(args, profiles.Current)[0])
		if err != nil {
			return err
		}
		return cli.Print(c, p, func(out *cli.Table) {
			flags := p.Flags()
			for _, name := range slices.Sorted(maps.Keys(flags)) {
				out.Linef("--%s=%s", name, flags[name])
			}
		})
	}
	return c
}

func useCommand() *cobra.Command {
	c := &cobra.Command{Use: "use NAME", Short: "Set the current profile", Args: cli.Args(cobra.ExactArgs(1))}
	c.ValidArgsFunction = cli.CompleteProfile
	c.RunE = func(c *cobra.Command, args []string) error {
		return update(c, func(profiles *cli.Profiles) (string, error) {
			_, err := profiles.Get(args[0])
			profiles.Current = args[0]
			return "the current profile is " + args[0], err
		})
	}
	return c
}

func removeCommand() *cobra.Command {
	c := &cobra.Command{Use: "remove NAME", Short: "Remove a profile", Args: cli.Args(cobra.ExactArgs(1))}
	c.ValidArgsFunction = cli.CompleteProfile
	c.RunE = func(c *cobra.Command, args []string) error {
		return update(c, func(profiles *cli.Profiles) (string, error) {
			_, err := profiles.Get(args[0])
			if delete(profiles.Profiles, args[0]); profiles.Current == args[0] {
				profiles.Current = ""
			}
			return "removed profile " + args[0], err
		})
	}
	return c
}

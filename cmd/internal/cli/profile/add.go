package profile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

const replaceUsage = "overwrite an existing profile of the same name"

func addCommand() *cobra.Command {
	var p cli.Profile
	var replace bool
	c := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a connection profile and make it the current one", Args: cli.Args(cobra.ExactArgs(1)),
		Example: "  sluice profile add plant -b core-1:9094 --http core-1:9644 --tls-ca cluster.pem --sasl-user alice",
	}
	p.AddFlags(c)
	c.Flags().BoolVar(&replace, "replace", false, replaceUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := p.Resolve("."); err != nil {
			return err
		}
		added := &cli.Profiles{Current: args[0], Profiles: map[string]cli.Profile{args[0]: p}}
		if err := added.Validate(); err != nil {
			return cli.Usage(c, err)
		}
		return merge(c, added, replace)
	}
	return c
}

func importCommand() *cobra.Command {
	var replace bool
	c := &cobra.Command{
		Use: "import FILE", Short: "Import the profiles of a file, such as the one that `sluice init` writes",
		Long: "Import the connection profiles in a file, and switch to the profile that the file marks as current.\n" +
			"Certificates and keys are not copied: the profiles refer to the original files.",
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	c.Flags().BoolVar(&replace, "replace", false, replaceUsage)
	c.RunE = func(c *cobra.Command, args []string) error {
		imported, err := cli.LoadProfiles(args[0])
		if err != nil {
			return err
		}
		if len(imported.Profiles) == 0 {
			return fmt.Errorf("%s contains no profile", args[0])
		}
		return merge(c, imported, replace)
	}
	return c
}

func merge(c *cobra.Command, from *cli.Profiles, replace bool) error {
	return update(c, func(profiles *cli.Profiles) (string, error) {
		names := slices.Sorted(maps.Keys(from.Profiles))
		for _, name := range names {
			p := from.Profiles[name]
			if old, ok := profiles.Profiles[name]; ok && !replace && !maps.Equal(old.Flags(), p.Flags()) {
				return "", hint.With(fmt.Errorf("profile %s already exists", name), "use --replace to overwrite it")
			}
			profiles.Profiles[name] = p
		}
		profiles.Current = cmp.Or(from.Current, names[0])
		return fmt.Sprintf("added %s; the current profile is %s", strings.Join(names, ", "), profiles.Current), nil
	})
}

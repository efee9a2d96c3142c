package config

import (
	"errors"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
)

func printCommand() *cobra.Command {
	var kind string
	c := &cobra.Command{
		Use: "print [FILE]", Short: "Print the effective configuration, with defaults filled in and secrets hidden",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		Example: "  sluice config print core.yaml\n  sluice config print --kind core",
	}
	c.Flags().StringVar(&kind, "kind", "", "file type: "+kindNames+" (default: detected from the file)")
	c.RunE = func(c *cobra.Command, files []string) (err error) {
		var config conf.Validator
		switch {
		case len(files) == 1:
			_, config, err = load(c, kind, files[0])
		case kind != "":
			config, err = defaultsOf(c, kind)
		default:
			err = cli.Usage(c, errors.New("specify a configuration file, or use --kind to print the defaults of "+
				kindNames))
		}
		if err != nil {
			return err
		}
		if !cli.WantsJSON(c) {
			return conf.Print(c.OutOrStdout(), config)
		}
		tree, err := treeOf(config)
		if err != nil {
			return err
		}
		return cli.PrintJSON(c, tree)
	}
	return c
}

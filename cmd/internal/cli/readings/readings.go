// Package readings implements `sluice readings`.
package readings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/payload/decode"
)

// Command returns `sluice readings`.
func Command() *cobra.Command {
	return cli.Parent("readings",
		"Test how device messages are decoded, show the built-in decoding rules, and rebuild the sensor history",
		testCommand(), profilesCommand(), rebuildCommand())
}

func profilesCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "profiles [NAME]",
		Short: "List the built-in decoding rules for device families such as Tasmota, " +
			"or print one family's rules as YAML",
		Example: "  sluice readings profiles tasmota > mappings.yaml  # save the built-in decoding rules for " +
			"Tasmota devices",
		Args: cli.Args(cobra.MaximumNArgs(1)),
	}
	c.RunE = func(c *cobra.Command, name []string) error {
		var names []string
		for _, p := range decode.Profiles() {
			names = append(names, p.Name)
		}
		var shown any = names
		text := strings.Join(names, "\n") + "\n"
		if len(name) == 1 {
			i := slices.Index(names, strings.ToLower(name[0]))
			if i < 0 {
				return cli.Usage(c, fmt.Errorf("unknown decoding profile %q: the profiles are %s",
					name[0], strings.Join(names, ", ")))
			}
			text = decode.Profiles()[i].Text
			shown = map[string]string{"name": names[i], "text": text}
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, shown)
		}
		_, err := fmt.Fprint(c.OutOrStdout(), text)
		return err
	}
	return c
}

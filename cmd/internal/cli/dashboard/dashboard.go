// Package dashboard implements `sluice dashboard`, which keeps what people edit on the dashboard in a file. It uses the
// routes of the pages, so it has their permissions, checks and audit trail.
package dashboard

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"sluice/cmd/internal/cli"
)

// Command returns the command group.
func Command() *cobra.Command {
	return cli.Parent("dashboard", "List, export and apply the dashboard's rules, views, recipients and roles",
		listCommand(), exportCommand(), applyCommand())
}

var kindsHelp = "A KIND is one of " + strings.Join(kindNames(), ", ") + ". The default is all."

// entries returns the stored entries of the kinds with some names, or of all, in the order of their keys.
func entries(c *cobra.Command, bridge *cli.Bridge, names []string) ([]kind, map[string][]object, error) {
	if len(names) == 0 {
		names = kindNames()
	}
	chosen, err := kindsOf(names)
	if err != nil {
		return nil, nil, cli.Usage(c, err)
	}
	all := map[string][]object{}
	for _, k := range chosen {
		rows, err := k.rows(c, bridge)
		if err != nil {
			return nil, nil, err
		}
		all[k.name] = []object{}
		for _, key := range slices.Sorted(maps.Keys(rows)) {
			all[k.name] = append(all[k.name], k.entryOf(rows[key]))
		}
	}
	return chosen, all, nil
}

func listCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "list [KIND...]", Short: "List what is stored", Long: "List what is stored.\n" + kindsHelp,
		RunE: func(c *cobra.Command, args []string) error {
			chosen, all, err := entries(c, &bridge, args)
			if err != nil {
				return err
			}
			return cli.Print(c, all, func(t *cli.Table) {
				t.Row("KIND", "KEY", "NAME")
				for _, k := range chosen {
					for _, entry := range all[k.name] {
						name, _ := entry["name"].(string)
						t.Row(k.name, k.keyOf(entry), name)
					}
				}
			})
		},
	}
	bridge.AddFlags(c)
	return c
}

func exportCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "export [KIND...]", Short: "Print what is stored as YAML, without secrets",
		Long:    "Print what is stored as YAML, in a stable order, without secrets, versions and authors.\n" + kindsHelp,
		Example: "  sluice dashboard export > site.yaml\n  sluice dashboard export rules views",
		RunE: func(c *cobra.Command, args []string) error {
			_, all, err := entries(c, &bridge, args)
			if err != nil {
				return err
			}
			if cli.WantsJSON(c) {
				return cli.PrintJSON(c, all)
			}
			var document yaml.Node
			if err := document.Encode(all); err != nil {
				return err
			}
			namesFirst(&document)
			encoder := yaml.NewEncoder(c.OutOrStdout())
			encoder.SetIndent(2)
			if err := encoder.Encode(&document); err != nil {
				return err
			}
			return encoder.Close()
		},
	}
	bridge.AddFlags(c)
	return c
}

// namesFirst moves the fields that identify an entry before its others, which are sorted.
func namesFirst(n *yaml.Node) {
	for _, child := range n.Content {
		namesFirst(child)
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	pairs := slices.Collect(slices.Chunk(n.Content, 2))
	rank := func(pair []*yaml.Node) int {
		return slices.Index([]string{"name", "subject", "model", "id"}, pair[0].Value)
	}
	slices.SortStableFunc(pairs, func(a, b []*yaml.Node) int { return rank(b) - rank(a) })
	n.Content = slices.Concat(pairs...)
}

package device

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/inventory"
)

// reasons has a text for each value of inventory.Duplicate.Reason.
var reasons = map[string]string{
	"expected": "one is expected under a matching name",
	"zone":     "same name, different zones",
	"name":     "same topic, different names",
	"history":  "one has only history from before the registry",
}

func duplicatesCommand() *cobra.Command {
	c := &cobra.Command{Use: "duplicates [SELECTOR...]", Short: "List pairs of entries that may be one device"}
	return selecting(c, func(c *cobra.Command, registry *inventory.Registry, selector *inventory.Selector) error {
		found := selectDuplicates(registry, selector)
		return cli.Print(c, found, func(t *cli.Table) {
			if len(found) == 0 {
				t.Linef("No possible duplicates.")
				return
			}
			t.Row("DEVICE", "NAME", "PLACE", "INTO", "NAME", "PLACE", "REASON")
			for _, d := range found {
				t.Row(d.Device.ID, d.Device.Name, d.Device.Location(), d.Into.ID, d.Into.Name, d.Into.Location(),
					reasons[d.Reason])
			}
			t.Linef("Merge them with `sluice device merge --duplicates [SELECTOR]`, " +
				"or dismiss a pair with `sluice device distinguish DEVICE INTO`.")
		})
	})
}

// selectDuplicates returns the pairs of which either device matches.
func selectDuplicates(registry *inventory.Registry, selector *inventory.Selector) []inventory.Duplicate {
	return slices.DeleteFunc(registry.Duplicates(), func(d inventory.Duplicate) bool {
		return !selector.Matches(&d.Device) && !selector.Matches(&d.Into)
	})
}

func mergeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:     "merge DEVICE INTO",
		Short:   "Declare that two entries are one device, with the name and attributes of INTO",
		Example: "  sluice device merge wm-7 water/wm-7\n  sluice device merge --duplicates place=north --dry-run",
	}
	listed := c.Flags().Bool("duplicates", false,
		"merge the pairs that the command duplicates lists; the arguments are then a selector")
	c.Args = cli.Args(func(c *cobra.Command, args []string) error {
		if *listed {
			return nil
		}
		return cobra.ExactArgs(2)(c, args)
	})
	return editing(c, "Their history is shown together. `sluice device split DEVICE` undoes it.\n"+namesHelp,
		func(c *cobra.Command, args []string, registry *inventory.Registry) ([]inventory.Edit, error) {
			if *listed {
				return mergeDuplicates(registry, joinTerms(args))
			}
			return []inventory.Edit{{Device: args[0], Action: inventory.ActionMerge, Into: args[1]}}, nil
		})
}

// mergeDuplicates fails if a device is in several pairs, because at most one of those may be right.
func mergeDuplicates(registry *inventory.Registry, text string) (edits []inventory.Edit, err error) {
	selector, err := inventory.ParseSelector(text)
	if err != nil {
		return nil, err
	}
	taken := map[string]bool{}
	for _, pair := range selectDuplicates(registry, selector) {
		for _, d := range []inventory.Device{pair.Device, pair.Into} {
			if taken[d.ID] {
				return nil, fmt.Errorf("device %q (id %s) resembles several others: narrow the selector, "+
					"or first run `sluice device merge` or `sluice device distinguish` for its pairs", d.Name, d.ID)
			}
			taken[d.ID] = true
		}
		edits = append(edits, pair.Edits...)
	}
	if len(edits) == 0 {
		return nil, errors.New("there are no possible duplicates to merge")
	}
	return edits, nil
}

func distinguishCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "distinguish DEVICE OTHER", Short: "Declare that two possible duplicates are different devices",
		Args: cli.Args(cobra.ExactArgs(2)),
	}
	return editing(c, namesHelp,
		func(_ *cobra.Command, args []string, _ *inventory.Registry) ([]inventory.Edit, error) {
			return []inventory.Edit{{Device: args[0], Action: inventory.ActionDistinguish, Into: args[1]}}, nil
		})
}

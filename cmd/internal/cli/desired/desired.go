// Package desired implements `sluice desired`, which calls the bridge's API.
package desired

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/command"
	"sluice/core/devicemsg"
)

// Command returns the command group.
func Command() *cobra.Command {
	return cli.Parent("desired", "Set the values that devices should have, and list the devices that differ",
		setCommand(), unsetCommand(), showCommand(), listCommand(), diffCommand(), resumeCommand())
}

// setting and device are as the bridge's API has them.
type setting struct {
	ID      string           `json:"id"`
	Version int64            `json:"version"`
	Select  string           `json:"select,omitempty"`
	Values  devicemsg.Values `json:"values"`
	Author  string           `json:"author,omitempty"`
	Edited  time.Time        `json:"edited,omitzero"`
	Paused  bool             `json:"paused,omitempty"`
}

type device struct {
	ID       string           `json:"id"`
	Name     string           `json:"name"`
	Place    string           `json:"place,omitempty"`
	State    string           `json:"state,omitempty"`
	Reason   string           `json:"reason,omitempty"`
	Desired  devicemsg.Values `json:"desired,omitempty"`
	Reported devicemsg.Values `json:"reported,omitempty"`
	Delta    devicemsg.Values `json:"delta,omitempty"`
	Version  int64            `json:"shadow_version,omitempty"`
	Attempts int              `json:"attempts,omitempty"`
	Own      *setting         `json:"own,omitempty"`
	Problem  string           `json:"problem,omitempty"`
}

func (d *device) stateText() string {
	if d.Reason != "" {
		return d.State + ": " + command.SkipReason(d.Reason)
	}
	return cmp.Or(d.State, "no desired values")
}

func text(value any) string {
	if value == nil {
		return "-"
	}
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return string(encoded)
}

// target has the flags that say whose values change.
type target struct {
	cli.Bridge
	device, selector, id string
}

func (t *target) addFlags(c *cobra.Command) {
	t.AddFlags(c)
	c.Flags().StringVar(&t.device, "device", "", "name or id of a device")
	c.Flags().StringVar(&t.selector, "select", "", "selector of devices, which also applies to later ones")
	c.Flags().StringVar(&t.id, "id", "", "id from the list of selectors, to change another user's selector")
}

func (t *target) post(c *cobra.Command, request map[string]any) error {
	given := slices.DeleteFunc([]string{t.device, t.selector, t.id}, func(s string) bool { return s == "" })
	if len(given) != 1 {
		return cli.Usagef(c, "give exactly one of --device, --select and --id")
	}
	request["device"], request["select"], request["id"] = t.device, t.selector, t.id
	var saved setting
	if err := t.Post(c, "desired", request, &saved); err != nil {
		return err
	}
	notePause(c, saved.Paused)
	return cli.Printf(c, saved, "the desired values of %s are now %s", given[0], text(saved.Values))
}

func setCommand() *cobra.Command {
	var t target
	c := &cobra.Command{
		Use: "set NAME=VALUE...", Short: "Set desired values for a device or a selector",
		Long: "Set desired values for a device or a selector. Its other values stay. A value is JSON, or else a string.",
		Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  sluice desired set --device lamp-7 on=true brightness=80\n" +
			"  sluice desired set --select 'model=valve place=north' mode=eco --devices 40",
	}
	t.addFlags(c)
	devices := c.Flags().Int("devices", 0, "confirm that the selector now matches exactly this many devices")
	c.RunE = func(c *cobra.Command, args []string) error {
		pairs, err := cli.Pairs(c, "value", args)
		if err != nil {
			return err
		}
		values := map[string]any{}
		for name, value := range pairs {
			if values[name] = value; json.Valid([]byte(value)) {
				values[name] = json.RawMessage(value)
			}
		}
		if t.selector != "" && t.device == "" && !c.Flags().Changed("devices") {
			var preview struct{ Devices int }
			if err := t.Get(c, "desired/preview", url.Values{"select": {t.selector}}, &preview); err != nil {
				return err
			}
			return cli.Usagef(c, "nothing was changed: confirm the number of devices with --devices %d", preview.Devices)
		}
		return t.post(c, map[string]any{"values": values, "devices": *devices})
	}
	return c
}

func unsetCommand() *cobra.Command {
	var t target
	c := &cobra.Command{
		Use: "unset [NAME...]", Short: "Remove some or all desired values of a device or a selector",
		Example: "  sluice desired unset --device lamp-7 brightness",
	}
	t.addFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		values := map[string]any{}
		for _, name := range args {
			values[name] = nil
		}
		return t.post(c, map[string]any{"values": values, "replace": len(args) == 0})
	}
	return c
}

func showCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "show DEVICE", Short: "Show a device's desired and reported values", Args: cli.Args(cobra.ExactArgs(1)),
	}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var d device
		if err := bridge.Get(c, "desired/device", url.Values{"device": {args[0]}}, &d); err != nil {
			return err
		}
		notePause(c, d.Own != nil && d.Own.Paused)
		return cmp.Or(cli.Print(c, d, func(t *cli.Table) {
			t.Linef("%s: %s", d.Name, d.stateText())
			t.Row("NAME", "DESIRED", "REPORTED")
			for _, name := range slices.Sorted(maps.Keys(d.Reported.Merge(d.Desired))) {
				t.Row(name, text(d.Desired[name]), text(d.Reported[name]))
			}
		}), outdated(d.Problem))
	}
	return c
}

func outdated(problem string) error {
	if problem == "" {
		return nil
	}
	return fmt.Errorf("the result may be out of date: %s", problem)
}

func listCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "list", Short: "List the selectors with desired values; a later one overrides an earlier one",
		Args: cli.Args(cobra.NoArgs),
	}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		var list struct{ Selections []setting }
		if err := bridge.Get(c, "desired", nil, &list); err != nil {
			return err
		}
		return cli.Print(c, list.Selections, func(t *cli.Table) {
			t.Row("ID", "SELECTOR", "VALUES", "AUTHOR")
			for _, s := range list.Selections {
				t.Row(s.ID, s.Select, text(s.Values), s.Author)
			}
		})
	}
	return c
}

func diffCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: "diff [SELECTOR]", Short: "List the devices that differ from their desired values"}
	bridge.AddFlags(c)
	state := c.Flags().String("state", "", "list only the devices in this state, such as failed or in-sync")
	c.RunE = func(c *cobra.Command, args []string) error {
		all, problem, paused := []device{}, "", false
		for more := true; more; {
			var page struct {
				Devices []device
				Total   int
				Problem string
				Paused  bool
			}
			query := url.Values{"select": {strings.Join(args, " ")}, "state": {*state}, "offset": {strconv.Itoa(len(all))}}
			if err := bridge.Get(c, "desired/devices", query, &page); err != nil {
				return err
			}
			all, problem, paused = append(all, page.Devices...), page.Problem, page.Paused
			more = len(page.Devices) > 0 && len(all) < page.Total
		}
		notePause(c, paused)
		return cmp.Or(cli.Print(c, all, func(t *cli.Table) {
			t.Row("DEVICE", "PLACE", "STATE", "DIFFERENCE")
			for _, d := range all {
				t.Row(d.Name, d.Place, d.stateText(), text(d.Delta.Merge(nil)))
			}
		}), outdated(problem))
	}
	return c
}

func notePause(c *cobra.Command, paused bool) {
	if paused {
		c.PrintErrln("note: a restore has paused the desired values, so none is sent before `sluice desired resume`")
	}
}

func resumeCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "resume", Short: "Send desired values again, after a restore has paused them", Args: cli.Args(cobra.NoArgs),
	}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := bridge.Post(c, "desired/resume", struct{}{}, &struct{}{}); err != nil {
			return err
		}
		return cli.Printf(c, map[string]bool{"paused": false}, "the desired values are resumed")
	}
	return c
}

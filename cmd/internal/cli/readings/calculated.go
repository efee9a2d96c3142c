package readings

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
)

// calculation is a calculated measure in the dashboard's API.
type calculation struct {
	Definition definition `json:"definition"`
	Version    int64      `json:"version"`
	Preview    bool       `json:"preview,omitempty"`
	Inputs     []struct {
		Devices  int `json:"devices"`
		Unsuited int `json:"unsuited"`
	} `json:"inputs,omitempty"`
}

type definition struct {
	Name     string           `json:"name"`
	Measure  string           `json:"measure"`
	Place    string           `json:"place"`
	Terms    []calculatedTerm `json:"terms"`
	Of       string           `json:"of"`
	Unit     string           `json:"unit"`
	Interval string           `json:"interval"`
	Coverage float64          `json:"coverage"`
}

type calculatedTerm struct {
	Weight  float64 `json:"weight"`
	Measure string  `json:"measure"`
	Select  string  `json:"select"`
}

func (t calculatedTerm) String() string {
	return strings.TrimSpace(fmt.Sprintf("%+g*%s %s", t.Weight, t.Measure, t.Select))
}

// parseTerm reads [WEIGHT*]MEASURE [SELECTOR].
func parseTerm(text string, sign float64) (calculatedTerm, error) {
	measure, selector, _ := strings.Cut(strings.TrimSpace(text), " ")
	t := calculatedTerm{Weight: sign, Measure: measure, Select: strings.TrimSpace(selector)}
	if weight, rest, found := strings.Cut(measure, "*"); found {
		factor, err := strconv.ParseFloat(weight, 64)
		if err != nil {
			return t, fmt.Errorf("invalid term %q: the weight before * must be a number, such as 0.5", text)
		}
		t.Weight, t.Measure = sign*factor, rest
	}
	if t.Measure == "" || strings.Contains(t.Measure, "=") {
		return t, fmt.Errorf("invalid term %q: begin with the measure, as in 'water_total tag.role=inflow'", text)
	}
	return t, nil
}

func calculatedCommand() *cobra.Command {
	return cli.Parent("calculated", "Define calculated measures, such as a water balance",
		listCalculatedCommand(), setCalculatedCommand(), deleteCalculatedCommand())
}

func getCalculations(c *cobra.Command, bridge *cli.Bridge, name string) ([]calculation, error) {
	var list struct{ Calculated []calculation }
	err := bridge.Get(c, "calculated", url.Values{"name": {name}}, &list)
	return list.Calculated, err
}

func listCalculatedCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{Use: "list", Short: "List the calculated measures", Args: cli.Args(cobra.NoArgs)}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		all, err := getCalculations(c, &bridge, "")
		if err != nil {
			return err
		}
		return cli.Print(c, all, func(t *cli.Table) {
			t.Row("NAME", "MEASURE", "PLACE", "OF", "UNIT", "TERMS")
			for _, one := range all {
				d, terms := one.Definition, []string{}
				for _, each := range d.Terms {
					terms = append(terms, each.String())
				}
				t.Row(d.Name, d.Measure, d.Place, d.Of, d.Unit, strings.Join(terms, "; "))
			}
		})
	}
	return c
}

type calculationFlags struct {
	bridge        cli.Bridge
	edit          calculation
	add, subtract []string
}

func setCalculatedCommand() *cobra.Command {
	var o calculationFlags
	c := &cobra.Command{
		Use: "set NAME", Short: "Create or replace a calculated measure", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Create or replace a calculated measure: a weighted sum of the measures of devices in one place.\n" +
			"A term is [WEIGHT*]MEASURE [SELECTOR], and adds up all devices that it selects.",
		Example: "  sluice history calculated set north-balance --measure water_loss --place north \\\n" +
			"    --add 'water_total tag.role=inflow' --subtract 'water_total tag.role=customer'",
		RunE: o.run,
	}
	f, d := c.Flags(), &o.edit.Definition
	f.StringVar(&d.Measure, "measure", "", "name of the result, such as water_loss (required)")
	f.StringVar(&d.Place, "place", "", "place to whose devices the terms are limited (default: the whole site)")
	f.StringArrayVar(&o.add, "add", nil, "term to add; repeat the flag for several")
	f.StringArrayVar(&o.subtract, "subtract", nil, "term to subtract; repeat the flag for several")
	f.StringVar(&d.Of, "of", "", "what to add up: consumption or average (default: what suits the first term)")
	f.StringVar(&d.Unit, "unit", "", "unit of the result (default: that of the first term)")
	f.StringVar(&d.Interval, "interval", "hour", "interval whose value alert rules get: minute, hour, day or month")
	f.Float64Var(&d.Coverage, "coverage", 0.95, "share of an interval that must be measured for alert rules to get it")
	f.BoolVar(&o.edit.Preview, "dry-run", false, "show the devices that each term selects, and save nothing")
	o.bridge.AddFlags(c)
	return c
}

func (o *calculationFlags) run(c *cobra.Command, args []string) error {
	d := &o.edit.Definition
	d.Name = args[0]
	for i, text := range append(o.add, o.subtract...) {
		sign := 1.0
		if i >= len(o.add) {
			sign = -1
		}
		t, err := parseTerm(text, sign)
		if err != nil {
			return cli.Usage(c, err)
		}
		d.Terms = append(d.Terms, t)
	}
	if d.Measure == "" || len(d.Terms) == 0 {
		return cli.Usagef(c, "--measure and at least one --add or --subtract are required")
	}
	old, err := getCalculations(c, &o.bridge, d.Name)
	if failed, _ := errors.AsType[cli.BridgeError](err); err != nil && failed.Status != http.StatusNotFound {
		return err
	} else if len(old) == 1 {
		o.edit.Version = old[0].Version
	}
	var saved calculation
	if err := o.bridge.Post(c, "calculated", o.edit, &saved); err != nil {
		return err
	}
	return cli.Print(c, saved, func(t *cli.Table) {
		t.Row("TERM", "DEVICES", "WARNING")
		for i, input := range saved.Inputs {
			warning := ""
			if input.Devices == 0 {
				warning = "without a device, the measure has no values"
			} else if input.Unsuited > 0 {
				warning = fmt.Sprintf("%d add nothing, because of their unit or kind", input.Unsuited)
			}
			t.Values(saved.Definition.Terms[i], input.Devices, warning)
		}
		verb := "saved"
		if o.edit.Preview {
			verb = "would save"
		}
		t.Linef("%s %s: %s, %s in %q", verb, d.Name, d.Measure, saved.Definition.Of, saved.Definition.Unit)
	})
}

func deleteCalculatedCommand() *cobra.Command {
	var bridge cli.Bridge
	c := &cobra.Command{
		Use: "delete NAME", Short: "Delete a calculated measure; no readings are lost",
		Args: cli.Args(cobra.ExactArgs(1)),
	}
	bridge.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		old, err := getCalculations(c, &bridge, args[0])
		if err != nil {
			return err
		} else if args[0] == "" {
			return cli.Usagef(c, "the name must not be empty")
		}
		request := map[string]any{"name": args[0], "version": old[0].Version}
		if err := bridge.Post(c, "calculated/delete", request, &struct{}{}); err != nil {
			return err
		}
		return cli.Printf(c, old[0], "deleted the calculated measure %s\n", args[0])
	}
	return c
}

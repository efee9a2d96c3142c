package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/core/payload/canonical"
	"sluice/core/payload/decode"
)

func readingsCommand() *cobra.Command {
	return parent("readings", "Test how messages are decoded, show the built-in profiles, and rebuild the history",
		readingsTestCommand(),
		readingsProfilesCommand(),
		readingsRebuildCommand(),
	)
}

func readingsProfilesCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "profiles [NAME]", Short: "List the built-in device profiles, or print one as a mappings file",
		Example: "  sluice readings profiles tasmota > mappings.yaml", Args: args(cobra.MaximumNArgs(1)),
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
				return usage(c, fmt.Errorf("unknown profile %q: the profiles are %s",
					name[0], strings.Join(names, ", ")))
			}
			text = decode.Profiles()[i].Text
			shown = map[string]string{"name": names[i], "text": text}
		}
		if wantsJSON(c) {
			return printJSON(c, shown)
		}
		_, err := fmt.Fprint(c.OutOrStdout(), text)
		return err
	}
	return c
}

// decodedMessage is the JSON form of a decode.Result.
type decodedMessage struct {
	Format   string            `json:"format,omitempty"`
	Mapping  string            `json:"mapping,omitempty"`
	Readings []json.RawMessage `json:"readings"` // in the canonical format
	Warnings []string          `json:"warnings,omitempty"`
	Ignored  bool              `json:"ignored,omitempty"`
	Error    string            `json:"error,omitempty"`
}

func decodedOf(r *decode.Result) decodedMessage {
	out := decodedMessage{Format: r.Format, Mapping: r.Mapping, Readings: []json.RawMessage{}, Ignored: r.Ignored}
	for i := range r.Readings {
		out.Readings = append(out.Readings, canonical.Append(nil, &r.Readings[i]))
	}
	for _, w := range r.Warnings {
		if r.Err == nil || !strings.HasPrefix(r.Err.Error(), w) {
			out.Warnings = append(out.Warnings, w)
		}
	}
	if more := r.Skipped - len(r.Warnings); more > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%d more", more))
	}
	if r.Err != nil {
		out.Error = r.Err.Error()
	}
	return out
}

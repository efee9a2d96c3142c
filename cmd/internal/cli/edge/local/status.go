package local

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
)

func statusCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the health of the local gateway: backlog, alarms, clock and disk",
		Long: "Show the health of the gateway on this machine.\n" +
			"The gateway's HTTP address is taken from its configuration file, or from --http.\n\n" +
			"The exit code is 0 if the gateway has no alarm, 1 if it is unreachable, 2 for invalid usage, " +
			"3 if it has an alarm.\n" +
			"An unreachable cluster raises no alarm by itself, so exit code 0 does not mean that messages are " +
			"being forwarded.",
		Example: "  sluice-edge status -c edge.yaml\n  sluice-edge status --http 127.0.0.1:8080 -o json",
	}
	c.Args = noArguments(usage)
	load := toolSettings(c, "http").load
	output := outputFlag(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		config, invalid := load()
		if invalid != nil && !errors.Is(invalid, conf.ErrInvalid) {
			return usage(c, invalid)
		}
		if err := output.check(); err != nil {
			return usage(c, err)
		}
		r, err := gateway.Ask(c.Context(), config.HTTP.Listen)
		if err != nil && invalid != nil {
			return usage(c, invalid)
		}
		if err != nil {
			return err
		}
		if invalid != nil { // the gateway still runs with its previous configuration, and raises an alarm
			fmt.Fprintln(c.ErrOrStderr(), "the configuration file is invalid:", invalid)
		}
		if err := output.print(c, r, func(w io.Writer) { _ = r.Print(w) }); err != nil {
			return err
		}
		if len(r.Alarms) > 0 {
			return fmt.Errorf("%w: %s", gateway.ErrAttention, r.Alarms[0])
		}
		return nil
	}
	return c
}

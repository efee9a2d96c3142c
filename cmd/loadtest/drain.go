package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"sluice/loadtest"
)

func drainCommand(o *common) *cobra.Command {
	var l loadtest.Drain
	c := &cobra.Command{
		Use: "drain", Short: "Measure how fast a gateway forwards its backlog after an outage",
		Long: "Starts a gateway, publishes --messages readings with QoS 1, and then starts a core node. Reports\n" +
			"syncs and disk bytes per reading, and the time and uplink bytes until the last reading reaches the\n" +
			"core. --kbit limits the uplink's bandwidth. --alarms publishes alarms in a separate lane while the\n" +
			"backlog drains; the run then ends with the last alarm.",
		RunE: func(c *cobra.Command, _ []string) error {
			if l.Messages < 1 || l.Kbit < 0 || l.Alarms < 0 {
				return fmt.Errorf("%w: --messages must be at least 1, and --kbit and --alarms must not be negative", errUsage)
			}
			remove, err := scratch(&l.Nodes)
			if err != nil {
				return err
			}
			defer remove()
			l.Rate, l.Progress = o.rate, o.progress()
			r, err := l.Run(c.Context())
			if err != nil {
				return err
			}
			if o.out == "json" {
				return json.NewEncoder(c.OutOrStdout()).Encode(r)
			}
			r.Text(c.OutOrStdout())
			return nil
		},
	}
	f := c.Flags()
	ownNodesFlags(c, &l.Nodes)
	f.IntVarP(&l.Clients, "clients", "c", 50, "Number of connections")
	f.IntVarP(&l.Window, "window", "w", 20, "Maximum unacknowledged messages per connection")
	f.Int64VarP(&l.Messages, "messages", "n", 2_000_000, "Number of readings")
	f.IntVar(&l.Kbit, "kbit", 0, "Uplink bandwidth in kbit/s (default: unlimited)")
	f.IntVar(&l.Alarms, "alarms", 0, "Number of alarms to publish while the backlog drains")
	return c
}

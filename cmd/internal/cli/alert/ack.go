package alert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/bridge/stream"
	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

type ackOptions struct {
	cli.Connection
	by, note string
	all      bool
}

func ackCommand() *cobra.Command {
	var o ackOptions
	c := &cobra.Command{
		Use: "ack {ALERT... | --all}", Short: "Acknowledge alerts", RunE: o.run,
		Long: "Acknowledge alerts. ALERT is an id from `sluice alert list`, or a unique prefix of one.\n" +
			"ALERT can also be the value of the `alert` or `id` field in the output of `sluice alert list -o json`.\n" +
			"If any of the given alert ids is unknown, no alert is acknowledged.",
		Example: "  sluice alert ack 3f9c2ab41d --note 'Replacing the fan'\n" +
			"  sluice alert ack 3f9c 77e0 a1b2  # acknowledge three alerts by the prefixes of their ids\n" +
			"  sluice alert ack --all",
	}
	o.AddFlags(c)
	addByFlag(c, &o.by, "acknowledges")
	c.Flags().StringVar(&o.note, "note", "", "comment to record with the acknowledgement")
	c.Flags().BoolVar(&o.all, "all", false,
		"acknowledge all firing alerts, and also resolved alerts that were detected late "+
			"(for example, in readings that a gateway had buffered)")
	return c
}

func (o *ackOptions) run(c *cobra.Command, ids []string) error {
	if o.all == (len(ids) > 0) {
		return cli.Usage(c, errors.New("specify either the ids of alerts or --all"))
	}
	return o.WithAdmin(c, func(ctx context.Context, admin *kadm.Client) error {
		book, err := readBook(ctx, c, &o.Connection, admin)
		if err != nil {
			return err
		}
		now := time.Now()
		alerts, err := o.find(book, ids, now)
		if err != nil {
			return err
		}
		changes := make([]stream.Change, len(alerts))
		for i, alert := range alerts {
			changes[i] = stream.Acknowledge(alert, o.by, o.note, now)
		}
		if err := publish(ctx, c, &o.Connection, changes...); err != nil {
			return err
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, changes)
		}
		if len(changes) == 0 {
			fmt.Fprintln(c.ErrOrStderr(), "no alert needs an acknowledgement")
		}
		for _, change := range changes {
			fmt.Fprintf(c.OutOrStdout(), "acknowledged %s\n", change.Alert)
		}
		return nil
	})
}

// find returns the full ids of the alerts to acknowledge, each once. Its error names every unknown id.
func (o *ackOptions) find(book *stream.Book, ids []string, now time.Time) (alerts []string, _ error) {
	if o.all {
		for _, a := range book.Alerts(now) {
			if a.State == stream.Firing && a.Acknowledged == nil || a.IsUnseen(now) {
				alerts = append(alerts, a.Alert)
			}
		}
	}
	var errs []error
	for _, id := range ids {
		if a, err := book.FindAlert(id, now); err != nil {
			errs = append(errs, err)
		} else if !slices.Contains(alerts, a.Alert) {
			alerts = append(alerts, a.Alert)
		}
	}
	if len(errs) > 0 {
		return nil, hint.With(errors.Join(errs...), "nothing was acknowledged; `sluice alert list` shows the ids")
	}
	return alerts, nil
}

package alert

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/bridge/stream"
	"sluice/cmd/internal/cli"
	"sluice/core/hint"
)

type silenceOptions struct {
	cli.Connection
	matcher  stream.Change
	duration time.Duration
	end      string
	list     bool
}

func silenceCommand() *cobra.Command {
	var o silenceOptions
	c := &cobra.Command{
		Use: "silence", Short: "Suppress notifications for a period, or list and end silences",
		Long: "Suppress the notifications of matching alerts for a period, for example during maintenance.\n" +
			"Silenced alerts are still listed. In the patterns that select alerts, * matches any text.",
		Example: "  sluice alert silence --zone north --for 2h --note 'New sensors'\n" +
			"  sluice alert silence --list\n  sluice alert silence --end 5d0c8e2f9a",
		Args: cli.Args(cobra.NoArgs), RunE: o.run,
	}
	o.AddFlags(c)
	f := c.Flags()
	f.StringVar(&o.matcher.Rule, "rule", "", "silence alerts whose rule name matches this pattern")
	f.StringVar(&o.matcher.Zone, "zone", "",
		"silence alerts whose zone (the area that the device is in) matches this pattern")
	f.StringVar(&o.matcher.Measure, "measure", "",
		"silence alerts whose measured quantity, such as temperature, matches this pattern")
	f.StringVar(&o.matcher.Device, "device", "", "silence alerts whose device matches this pattern")
	f.StringVar(&o.matcher.Key, "key", "", "silence alerts whose record key matches this pattern")
	f.DurationVar(&o.duration, "for", time.Hour, "how long to silence the alerts")
	f.StringVar(&o.matcher.By, "by", currentUser(), "name of the person who silences the alerts")
	f.StringVar(&o.matcher.Note, "note", "", "comment to record with the silence")
	f.StringVar(&o.end, "end", "", "id of an active silence to end now")
	f.BoolVar(&o.list, "list", false, "list the active silences")
	return c
}

func (o *silenceOptions) validate() error {
	m := &o.matcher
	if !o.list && o.end == "" && m.Rule+m.Zone+m.Measure+m.Device+m.Key == "" {
		return errors.New("select alerts with --rule, --zone, --measure, --device or --key; '*' matches all")
	}
	patterns := map[string]string{"rule": m.Rule, "zone": m.Zone, "measure": m.Measure, "device": m.Device, "key": m.Key}
	for flag, pattern := range patterns {
		if _, err := path.Match(pattern, ""); err != nil {
			return fmt.Errorf("--%s %q: invalid pattern: "+
				"to match a literal '[' or '\\', put a backslash before it", flag, pattern)
		}
	}
	if o.duration <= 0 {
		return fmt.Errorf("--for %v: must be a positive duration, such as 2h", o.duration)
	}
	return nil
}

func (o *silenceOptions) run(c *cobra.Command, _ []string) error {
	if err := o.validate(); err != nil {
		return cli.Usage(c, err)
	}
	return o.WithAdmin(c, func(ctx context.Context, admin *kadm.Client) error {
		book, err := readBook(ctx, c, &o.Connection, admin)
		if err != nil {
			return err
		}
		now := time.Now()
		if o.list {
			return printSilences(c, book.Silences(now))
		}
		change := stream.Silence(o.matcher, now, now.Add(o.duration))
		if o.end != "" {
			silence, ok := book.FindSilence(o.end, now)
			if !ok {
				return hint.With(fmt.Errorf("silence %q not found", o.end), "`sluice alert silence --list` shows the ids")
			}
			change = stream.Unsilence(silence, o.matcher.By, now)
		}
		if err := stream.EnsureTopics(ctx, admin); err != nil {
			return err
		}
		if err := publish(ctx, c, &o.Connection, change); err != nil {
			return err
		}
		if o.end == "" && !book.Knows(&change) {
			_, _ = fmt.Fprintln(c.ErrOrStderr(), "note: the silence matches no firing or recent alert. It still applies "+
				"to future alerts. Check its zone, device and measure against the output of `sluice readings test`")
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, change)
		}
		_, err = fmt.Fprintf(c.OutOrStdout(), "%s %s\n", change.State, change.Alert)
		return err
	})
}

func printSilences(c *cobra.Command, list []stream.Change) error {
	if cli.WantsJSON(c) {
		return cli.PrintJSON(c, list)
	}
	table := cli.NewTable(c, "SILENCE", "UNTIL", "RULE", "ZONE", "MEASURE", "DEVICE", "BY", "NOTE")
	for _, s := range list {
		until := s.Until.Local().Format(time.DateTime)
		table.Row(s.Alert, until, s.Rule, s.Zone, s.Measure, cmp.Or(s.Device, s.Key), s.By, oneLine(s.Note))
	}
	return table.Flush()
}

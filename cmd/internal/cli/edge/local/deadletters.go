package local

import (
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/bridge/uplink/deadletter"
	"sluice/cmd/internal/gateway"
)

func deadLettersCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "dead-letters",
		Short: "List and resend records that the cluster rejected",
		Long: "If the cluster permanently rejects a record, the gateway writes the record and the error to a " +
			"dead-letter topic.\n" +
			"If the dead-letter topic also rejects a record, that record stays on the gateway's disk.\n" +
			"These commands read the cluster address, data directory and dead-letter topic from the gateway's " +
			"configuration.\n" +
			"You can list and resend dead letters while the gateway is running.",
	}
	c.AddCommand(lettersList(usage), lettersResend(usage))
	return c
}

func lettersList(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List the dead letters (rejected records) that have not been resent",
		Args:    noArguments(usage),
		Example: "  sluice-edge dead-letters list -c edge.yaml",
	}
	load := toolSettings(c, "data").load
	output := outputFlag(c)
	topic := c.Flags().String("topic", "",
		"select only the dead letters (rejected records) that were destined for this topic")
	c.RunE = func(c *cobra.Command, _ []string) error {
		if err := output.check(); err != nil {
			return usage(c, err)
		}
		l, _, err := openQueue(load)
		if err != nil {
			return err
		}
		defer l.Close()
		n := 0
		err = l.Each(c.Context(), func(letter deadletter.Letter) error {
			if *topic != "" && letter.Topic != *topic {
				return nil
			}
			n++
			return printLetter(c.OutOrStdout(), letter, *output == "json")
		})
		if err == nil && n == 0 && *output == "text" {
			fmt.Fprintln(c.OutOrStdout(), "no dead letters")
		}
		noteConnectors(c, l)
		return err
	}
	return c
}

func lettersResend(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:     "resend",
		Short:   "Resend the gateway's dead letters to their topics",
		Args:    noArguments(usage),
		Example: "  sluice-edge dead-letters resend -c edge.yaml --topic pictures",
		Long: "Resend dead letters (rejected records) to the topics that they were destined for.\n" +
			"Fix the cause of the rejection first, for example by raising the topic's max.message.bytes.\n" +
			"Records that are rejected again remain dead letters, and the exit code is 1.\n" +
			"If you interrupt this command, records can be duplicated.\n" +
			"For records that a sink connector rejected, use `sluice connect dead-letters` instead.",
	}
	load := toolSettings(c, "data", "core").load
	topic := c.Flags().String("topic", "",
		"select only the dead letters (rejected records) that were destined for this topic")
	now := c.Flags().Bool("now", false,
		"resend the records with the current time as their timestamp; "+
			"use this if they were rejected for an invalid timestamp")
	all := c.Flags().Bool("all-gateways", false,
		"also resend the records that other gateways wrote to the same dead-letter topic")
	c.RunE = func(c *cobra.Command, _ []string) error {
		l, name, err := openQueue(load)
		if err != nil {
			return err
		}
		defer l.Close()
		sent, rejected, others, internal, noTopic, otherTopic := 0, 0, 0, 0, 0, 0
		err = l.Each(c.Context(), func(letter deadletter.Letter) error {
			switch {
			case letter.Topic == "": // not a reading, but for example an alert
				noTopic++
				return l.Skip(c.Context(), letter)
			case *topic != "" && letter.Topic != *topic:
				otherTopic++
				return l.Skip(c.Context(), letter)
			case l.ForInternalTopic(letter):
				internal++
				return l.Skip(c.Context(), letter)
			}
			if from := letter.Gateway(); letter.Partition >= 0 && from != "" && from != name && !*all {
				others++
				return l.Skip(c.Context(), letter)
			}
			cause, err := l.Resend(c.Context(), letter, *now)
			if err != nil {
				return err
			}
			if cause == nil {
				sent++
				return nil
			}
			rejected++
			fmt.Fprintf(c.ErrOrStderr(), "%s rejected %s again: %s\n", letter.Topic, letter.Position(),
				fleet.Plain(cause.Error()))
			return nil
		})
		fmt.Fprintf(c.OutOrStdout(), "%d resent, %d rejected again\n", sent, rejected)
		noteSkipped(c, noTopic, "they have no destination topic (for example, alert notifications)")
		noteSkipped(c, otherTopic, "they do not match --topic")
		noteSkipped(c, internal, "they are addressed to internal or system topics, which do not accept readings; "+
			"read them with `sluice-edge dead-letters list -o json`, and correct the route to prevent new ones")
		noteSkipped(c, others, "they are not from this gateway ("+name+"); use --all-gateways to include them")
		noteConnectors(c, l)
		if err == nil && internal > 0 && *topic != "" {
			return fmt.Errorf("cannot resend to %s: it is an internal or system topic", *topic)
		}
		if err == nil && rejected > 0 {
			return fmt.Errorf("%d records were rejected again and remain dead letters; fix the cause and resend them", rejected)
		}
		return err
	}
	return c
}

func noteSkipped(c *cobra.Command, n int, reason string) {
	if n > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "%d dead letters were skipped because %s\n", n, reason)
	}
}

func noteConnectors(c *cobra.Command, q *deadletter.Queue) {
	if q.OfConnectors() > 0 {
		fmt.Fprintf(c.ErrOrStderr(), "the dead-letter topic also contains records that connectors rejected "+
			"(%d skipped); to manage those, see sluice connect dead-letters\n", q.OfConnectors())
	}
}

// openQueue returns the gateway's dead letters and its name.
func openQueue(load func() (gateway.Config, error)) (*deadletter.Queue, string, error) {
	config, err := load()
	if err != nil {
		return nil, "", err
	}
	o := deadletter.Options{
		Dir: filepath.Join(config.StateDir(), "uplink"), Topic: config.Uplink.DeadLetter,
		Reserved: config.InternalTopics(), Brokers: config.Uplink.Core,
	}
	if len(o.Brokers) > 0 {
		if o.Connection, err = config.Uplink.Options(nil); err != nil {
			return nil, "", err
		}
	}
	q, err := deadletter.Open(o)
	return q, config.EffectiveName(), err
}

func printLetter(w io.Writer, l deadletter.Letter, asJSON bool) error {
	at := time.UnixMilli(l.TimeMs).UTC()
	if !asJSON {
		_, err := fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", l.Position(), at.Format(time.RFC3339),
			fleet.Plain(l.Topic), fleet.Plain(string(l.Key)), fleet.Bytes(int64(len(l.Value))), fleet.Plain(l.Reason),
			fleet.Plain(l.Origin()))
		return err
	}
	return json.NewEncoder(w).Encode(struct {
		Where  string    `json:"where"`
		Time   time.Time `json:"time"`
		Topic  string    `json:"topic"`
		Key    string    `json:"key"`
		Value  []byte    `json:"value"`
		Reason string    `json:"reason"`
		Origin string    `json:"origin"`
	}{l.Position(), at, l.Topic, string(l.Key), l.Value, l.Reason, l.Origin()})
}

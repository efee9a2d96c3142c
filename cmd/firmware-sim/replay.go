package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	firmwaresim "sluice/firmware-sim"
	"sluice/firmware-sim/recording"
)

func replayCommand() *cobra.Command {
	var p firmwaresim.Replay
	var quiet bool
	c := &cobra.Command{
		Use: "replay FILE.csv --topic TOPIC", Short: "Replay a CSV file of times and values over MQTT",
		Long: "Publishes each row of a CSV file as {\"timestamp\":\"<as in the file>\",\"value\":<number>}.\n" +
			"The encoding, separator, columns, and date and number formats are detected.\nIf the file is " +
			"ambiguous, the error names the flag to set.\n" +
			"Rows without a value are skipped and counted.",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return fmt.Errorf("%w: expected one file, or - for standard input", errUsage)
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVarP(&p.Broker, "broker", "b", "tcp://127.0.0.1:1883", "MQTT broker")
	f.StringVarP(&p.Topic, "topic", "t", "", "MQTT topic (required)")
	f.StringVar(&p.ClientID, "client-id", "", "MQTT client id (default: derived from the topic)")
	f.Uint8Var(&p.QoS, "qos", 1, "quality of service: 0, 1 or 2")
	f.Float64Var(&p.Speed, "speed", 0, "replay speed: 1 is real time, 60 is a minute per second, 0 is as fast as possible")
	f.StringVar(&p.Username, "username", "", "MQTT user")
	f.StringVar(&p.Password, "password", "", "MQTT password")
	f.BoolVarP(&quiet, "quiet", "q", false, "do not show progress")
	format := recording.AddFlags(f)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		if p.Topic == "" || p.QoS > 2 || p.Speed < 0 {
			return fmt.Errorf("%w: --topic is required, --qos must be 0, 1 or 2, and --speed must be 0 or more",
				errUsage)
		}
		if p.Format, err = format(); err != nil {
			return fmt.Errorf("%w: %v", errUsage, err)
		}
		return replay(c.Context(), p, args[0], quiet)
	}
	return c
}

// progressEvery keeps the line that shows the progress from costing more than the rows.
const progressEvery = 200 * time.Millisecond

func replay(ctx context.Context, p firmwaresim.Replay, file string, quiet bool) error {
	in := os.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	var shown time.Time
	last := ""
	p.Progress = func(rows int, at string) {
		last = at
		if now := time.Now(); !quiet && now.Sub(shown) > progressEvery {
			shown = now
			fmt.Fprintf(os.Stderr, "\r%-60s", fmt.Sprintf("%d rows, up to timestamp %s", rows, at))
		}
	}
	played, err := p.Run(ctx, in)
	if !quiet {
		fmt.Fprintf(os.Stderr, "\r%-60s\n", summary(played, filepath.Base(file), p.Topic, last))
	}
	return err
}

func summary(played firmwaresim.Played, file, topic, last string) string {
	s := fmt.Sprintf("%d rows of %s published to topic %s", played.Rows, file, topic)
	if played.Rows > 0 {
		s += ", up to timestamp " + last
	}
	if played.Gaps > 0 {
		s += fmt.Sprintf("; %d skipped because they have no value", played.Gaps)
	}
	return s
}

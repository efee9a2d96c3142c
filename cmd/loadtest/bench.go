package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	firmwaresim "sluice/firmware-sim"
	"sluice/loadtest/bench"
)

// benchDuration keeps a whole benchmark near 30 minutes.
const benchDuration = 5 * time.Second

func benchCommand(o *common) *cobra.Command {
	var b bench.Config
	var result, page, readme, sizing string
	c := &cobra.Command{
		Use: "bench", Short: "Benchmark Sluice against NATS, Apache Kafka and Mosquitto, or another build",
		Long: "Starts Sluice and the other systems: NATS, Apache Kafka, Mosquitto, and Telegraf. Runs each\n" +
			"workload on the systems alternately, and reports the medians and their ratio. With --against, another\n" +
			"build of Sluice replaces the other systems. A run lasts 5s by default, and twice --duration in\n" +
			"path-rate, path-history, path-20 and direct-20. If a workload fails, the others still run.\n" +
			"Workloads: " + strings.Join(bench.Names(), ", "),
		Example: "  loadtest bench --only produce-1k,acks-1000 -d 5s -o text\n" +
			"  loadtest bench --against /tmp/before/sluice --only e2e-500 -o text",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(c.Context(), syscall.SIGHUP) // Kafka would outlive a closed terminal
			defer stop()
			b.Duration, b.Progress = cmp.Or(o.duration, benchDuration), o.progress()
			b.Readings = func(n int) [][]byte { return firmwaresim.Default().Readings(time.Now(), n) }
			save := func(w io.Writer, r *bench.Report) (err error) {
				if result != "" {
					err = keep(r, result)
				}
				if page != "" {
					err = errors.Join(err, figures(w, r, page, readme, sizing))
				}
				return err
			}
			b.Finished = func(r *bench.Report) { _ = save(io.Discard, r) } // the last call below reports errors
			r, err := b.Run(ctx)
			if errors.Is(err, bench.ErrUnfit) {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			if r == nil {
				return err
			}
			err = errors.Join(err, save(c.ErrOrStderr(), r))
			if o.out == "text" {
				return errors.Join(err, r.Text(c.OutOrStdout()))
			}
			return errors.Join(err, json.NewEncoder(c.OutOrStdout()).Encode(r))
		},
	}
	f := c.Flags()
	f.StringVar(&b.Sluice, "sluice", besideUs("sluice"), "Path of the sluice binary")
	f.StringVar(&b.Against, "against", "", "Path of another sluice binary to compare with")
	f.BoolVar(&b.Alone, "alone", false, "Measure only Sluice, without the other systems")
	f.StringVar(&b.EdgeConfig, "edge-config", "",
		"YAML to add to the gateway's configuration, such as 'uplink: {compression: zstd}'")
	f.StringVar(&b.Kit, "kit", "loadtest/kit", "Path of the conformance kit")
	f.StringVar(&b.Data, "data", ".data/bench", "Data directory for all systems, on the disk to be measured")
	f.StringSliceVar(&b.Only, "only", nil, "Run only these workloads")
	f.IntVar(&b.Turns, "turns", 3, "Number of runs of each workload on each system")
	f.DurationVar(&b.Rest, "rest", time.Second,
		"Pause before each run, followed by a sync of earlier writes to disk; 0 skips both")
	f.StringVar(&page, "page", "", "Also write the results into this Markdown file, between its two markers")
	f.StringVar(&readme, "readme", "", "With --page, also write the main results into this Markdown file")
	f.StringVar(&sizing, "sizing", "", "With --page, also write the sizing tables into this Markdown file")
	f.StringVar(&result, "result", "", "Also write all runs as JSON to this file")
	c.MarkFlagsMutuallyExclusive("alone", "against")
	return c
}

// figures writes the rows that were measured to their end into a page. A run that is not for pages says so.
func figures(w io.Writer, r *bench.Report, page, readme, sizing string) error {
	err := r.WritePage(page)
	if errors.Is(err, bench.ErrNotForPage) {
		fmt.Fprintln(w, err)
		return nil
	}
	if err == nil && readme != "" {
		err = bench.WriteHeadlines(page, readme)
	}
	if err == nil && sizing != "" {
		err = bench.WriteSizing(page, sizing)
	}
	return err
}

// keep writes a report to a file.
func keep(r *bench.Report, file string) error {
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return fmt.Errorf("encode report: %w", err)
	}
	return os.WriteFile(file, append(data, '\n'), 0o644)
}

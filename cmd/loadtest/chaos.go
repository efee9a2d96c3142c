package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"sluice/loadtest/chaos"
)

// errBroken is returned when the cluster has not kept its promises.
var errBroken = errors.New("the cluster violated its guarantees")

// Short runs see every kind of fault once and fit into a ring of tests.
const (
	shortDuration = 7 * time.Minute
	shortAgain    = 3
)

var shortFaults = chaos.Kinds()

func chaosCommand(o *common) *cobra.Command {
	var c chaos.Options
	var kinds []string
	var short bool
	var result string
	cmd := &cobra.Command{
		Use: "chaos", Short: "Inject faults into a cluster and verify its guarantees",
		Long: "Starts three core nodes and a gateway in separate network namespaces, runs client workloads, and\n" +
			"injects one fault after another. Verifies that no acknowledged record is lost, duplicated or\n" +
			"reordered, that replicas are identical, and that writes resume within 3 s. The seed determines the\n" +
			"schedule. Requires Linux, root, iproute2, iptables and e2fsprogs. Exit code 1 means a violated\n" +
			"guarantee; 2 means that this machine cannot run the test. SIGUSR1 stops injecting faults and starts\n" +
			"the final verification.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("seed") {
				c.Seed = rand.Uint64N(1_000_000)
			}
			if short {
				c.Faults, c.DurationMax = shortFaults, shortDuration
				if !cmd.Flags().Changed("again") {
					c.Again = shortAgain
				}
			}
			if o.rate > 0 {
				c.Rate = o.rate
			}
			for _, k := range kinds {
				c.Only = append(c.Only, chaos.Kind(k))
			}
			if !o.quiet {
				c.Progress = cmd.ErrOrStderr()
			}
			enough := make(chan os.Signal, 1)
			signal.Notify(enough, syscall.SIGUSR1)
			c.Enough = enough
			return runChaos(cmd.Context(), c, cmd.OutOrStdout(), cmd.ErrOrStderr(), result)
		},
	}
	f := cmd.Flags()
	f.StringVar(&c.Binary, "binary", "bin/sluice-chaos",
		"Path of the sluice binary, with or without fault injection built in")
	f.StringVar(&c.Dir, "dir", ".data/chaos", "Parent directory of the run's data and logs")
	f.Uint64Var(&c.Seed, "seed", 0, "Seed of the fault schedule (default: random)")
	f.IntVar(&c.Faults, "faults", 200, "Number of faults")
	f.DurationVar(&c.DurationMax, "duration-max", 50*time.Minute, "Start no further fault after this time")
	f.BoolVar(&short, "short", false, fmt.Sprintf(
		"Inject each kind of fault once; shorthand for --faults %d --duration-max %v --again %d",
		shortFaults, shortDuration, shortAgain))
	f.IntVar(&c.Again, "again", 0,
		"Number of faults that may be repeated after a slow recovery, to distinguish an outage from a busy machine")
	f.StringSliceVar(&kinds, "only", nil, "Inject only these kinds of faults")
	f.BoolVar(&c.Gateway, "gateway", true, "Include a gateway and devices that publish through it")
	f.Float64Var(&c.DeviceRate, "device-rate", 80,
		"Messages per second through the gateway; --rate (default 300) applies to direct producers")
	f.BoolVar(&c.Keep, "keep", false, "Keep data and logs after a successful run")
	f.StringVar(&c.Broker, "broker", "", "Program that starts another Kafka broker, such as "+
		"loadtest/chaos/kafka-broker.sh; only gateway faults are injected")
	f.StringVar(&result, "result", "", "Also write the JSON result to this file")
	c.Nodes, c.Rate = 3, 300
	return cmd
}

func runChaos(ctx context.Context, c chaos.Options, out, progress io.Writer, file string) error {
	fmt.Fprintf(progress, "seed %d, at most %d faults in %v\n", c.Seed, c.Faults, c.DurationMax)
	report, err := chaos.Run(ctx, c)
	if errors.Is(err, chaos.ErrUnfit) || errors.Is(err, chaos.ErrOptions) {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if report != nil {
		data, encodeErr := json.MarshalIndent(report, "", " ")
		if encodeErr != nil {
			return fmt.Errorf("encode report: %w", encodeErr)
		}
		if file != "" {
			err = errors.Join(err, os.WriteFile(file, append(data, '\n'), 0o644))
		}
		report.WriteText(progress)
		fmt.Fprintf(out, "%s\n", data)
	}
	if err == nil && !report.OK() {
		err = errBroken
	}
	return err
}

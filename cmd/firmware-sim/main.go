// Command firmware-sim runs a city of simulated sensors, or replays a recording, over MQTT.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"sluice/cmd/internal/decimalflag"
	"sluice/cmd/internal/exposition"
	firmwaresim "sluice/firmware-sim"
)

var version = "unknown" // set by the linker

// errUsage marks what is the caller's mistake: exit code 2.
var errUsage = errors.New("usage")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := root().ExecuteContext(ctx)
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, "firmware-sim:", err)
	if errors.Is(err, errUsage) || strings.HasPrefix(err.Error(), "unknown ") {
		os.Exit(2)
	}
	os.Exit(1)
}

func root() *cobra.Command {
	c := &cobra.Command{
		Use: "firmware-sim", Short: "Simulate sensors that publish over MQTT", Version: version,
		Long:         "A city of simulated sensors: temperature, air quality, traffic, noise, parking and street lighting in every zone.\nWithout a subcommand it runs the default city, 1,008 devices in six zones, against tcp://127.0.0.1:1883.",
		SilenceUsage: true, SilenceErrors: true, Args: noArgs,
	}
	c.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return fmt.Errorf("%w: %v; see --help", errUsage, err) })
	run := runFlags(c)
	c.RunE = func(c *cobra.Command, _ []string) error { return run(c.Context()) }
	c.AddCommand(replayCommand(), scenarioCommand())
	decimalflag.Apply(c)
	return c
}

func noArgs(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("%w: unknown command or argument %q; see --help", errUsage, args[0])
	}
	return nil
}

// runFlags defines the flags of a run and returns it.
func runFlags(c *cobra.Command) func(context.Context) error {
	var file, broker, listen string
	var devices int
	var forms []string
	var verbose bool
	f := c.Flags()
	f.StringVarP(&file, "scenario", "s", "", "scenario file in YAML; 'firmware-sim scenario' prints an example")
	f.StringVarP(&broker, "broker", "b", "", "MQTT broker (default tcp://127.0.0.1:1883)")
	f.IntVarP(&devices, "devices", "n", 0, "minimum number of devices, spread evenly over zones and kinds")
	f.StringSliceVar(&forms, "forms", nil, "device types to simulate, each as TYPE or TYPE=COUNT; "+
		"TYPE is \"all\" or one of "+strings.Join(firmwaresim.Forms(), ", ")+
		". Without --devices or --scenario, only these devices are simulated")
	f.StringVar(&listen, "listen", "127.0.0.1:8091", "address of /metrics, /healthz and /status; empty for none")
	f.BoolVarP(&verbose, "verbose", "v", false, "log the events of individual devices")
	return func(ctx context.Context) error {
		s, err := scenario(file, broker, devices, forms)
		if err != nil {
			return err
		}
		level := slog.LevelInfo
		if verbose {
			level = slog.LevelDebug
		}
		return run(ctx, s, listen, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	}
}

func scenario(file, broker string, devices int, forms []string) (firmwaresim.Scenario, error) {
	s := firmwaresim.Default()
	if file != "" {
		var err error
		if s, err = firmwaresim.Load(file); err != nil {
			return s, err
		}
	}
	if broker != "" {
		s.Broker = broker
	}
	if len(forms) > 0 {
		if err := s.SetForms(forms); err != nil {
			return s, fmt.Errorf("%w: %w", errUsage, err)
		}
		if file == "" {
			s.DevicesPerSet = 0
		}
	}
	if devices > 0 {
		s.SetDevices(devices)
	}
	return s, s.Validate()
}

func run(ctx context.Context, s firmwaresim.Scenario, listen string, log *slog.Logger) error {
	fleet, err := firmwaresim.NewFleet(s, log)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	if listen != "" {
		l, err := net.Listen("tcp", listen)
		if err != nil {
			return fmt.Errorf("listen for metrics: %w; choose another address with --listen", err)
		}
		g.Go(func() error { return fleet.ServeHTTP(ctx, l, exposition.Text) })
	}
	zones := ""
	if s.DevicesPerSet > 0 {
		zones = fmt.Sprintf(" in %d zones", len(s.Zones))
	}
	fmt.Printf("firmware-sim: %d devices%s publish to %s, metrics at http://%s/metrics\n",
		s.Devices(), zones, s.Broker, listen)
	g.Go(func() error { return fleet.Run(ctx) })
	return g.Wait()
}

func scenarioCommand() *cobra.Command {
	return &cobra.Command{
		Use: "scenario", Short: "Print the default scenario as a starting point", Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return firmwaresim.Write(c.OutOrStdout(), firmwaresim.Default())
		},
	}
}

// Command sluice-edge is the gateway alone, for small boxes: what `sluice edge` runs, without the core.
//
// Exit codes: 0 done, 1 failed, 2 wrong usage (flags, arguments, configuration), 3 `status`: something needs a person.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"sluice/cmd/internal/cli/edge/local"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/proc"
	"sluice/edge"
)

var version = "unknown" // set by the linker

func main() {
	ctx, stop := proc.Signals(context.Background())
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run executes one command line and returns the process's exit code.
func run(ctx context.Context, args []string, out, errs io.Writer) int {
	c := command()
	conf.FlagsAsTyped(c)
	c.SetArgs(args)
	c.SetOut(out)
	c.SetErr(errs)
	err := c.ExecuteContext(ctx)
	if err == nil {
		return proc.ExitOK
	}
	if errors.Is(err, edge.ErrRestart) {
		return gateway.ExitRestart
	}
	fmt.Fprintln(errs, "sluice-edge:", err)
	switch {
	case isUsage(err):
		return proc.ExitUsage
	case errors.Is(err, gateway.ErrAttention):
		return proc.ExitAttention
	}
	return proc.ExitFailure
}

// errUsage marks a command line that cannot be meant.
var errUsage = errors.New("see --help")

func isUsage(err error) bool { return errors.Is(err, errUsage) || errors.Is(err, conf.ErrInvalid) }

func command() *cobra.Command {
	c := &cobra.Command{
		Use: "sluice-edge", Short: "Run a gateway that buffers MQTT and HTTP messages and forwards them to the cluster",
		Version:       version,
		SilenceErrors: true, SilenceUsage: true, Example: "  sluice-edge --data /var/lib/sluice-edge --core core-1:9092\n  sluice-edge -c edge.yaml",
	}
	c.Args = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			return fmt.Errorf("unexpected argument %q: %w", args[0], errUsage)
		}
		return nil
	}
	usage := func(_ *cobra.Command, err error) error { return fmt.Errorf("%w: %w", err, errUsage) }
	c.SetFlagErrorFunc(usage)
	c.CompletionOptions.DisableDefaultCmd = true
	c.AddCommand(local.Commands(usage)...)
	load := local.Flags(c)
	c.RunE = func(c *cobra.Command, _ []string) error {
		config, err := load()
		if err != nil {
			return fmt.Errorf("%w: %w", err, errUsage)
		}
		config.Version = version
		proc.LimitGarbage()
		proc.RelaxTimers()
		return gateway.Launch(c.Context(), config, config.Log.Logger(c.ErrOrStderr()), func(addresses string) {
			fmt.Fprintln(c.OutOrStdout(), "sluice-edge serves:", addresses)
			proc.Trim()
		})
	}
	return c
}

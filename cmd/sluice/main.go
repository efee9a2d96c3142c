// Command sluice runs a core node, a gateway, the bridge or connectors, and administers a cluster.
//
// Exit codes: 0 success, 1 failure, 2 invalid usage or configuration, 3 `edge status` found an alarm, 4 the core node
// was removed from its cluster.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/buildinfo"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/acl"
	"sluice/cmd/internal/cli/alert"
	"sluice/cmd/internal/cli/artifact"
	"sluice/cmd/internal/cli/backup"
	bridgecmd "sluice/cmd/internal/cli/bridge"
	"sluice/cmd/internal/cli/cluster"
	"sluice/cmd/internal/cli/command"
	configcmd "sluice/cmd/internal/cli/config"
	"sluice/cmd/internal/cli/connect"
	"sluice/cmd/internal/cli/consume"
	corecmd "sluice/cmd/internal/cli/core"
	dashboardcmd "sluice/cmd/internal/cli/dashboard"
	"sluice/cmd/internal/cli/desired"
	"sluice/cmd/internal/cli/dev"
	"sluice/cmd/internal/cli/device"
	"sluice/cmd/internal/cli/doctor"
	"sluice/cmd/internal/cli/edge"
	"sluice/cmd/internal/cli/gateways"
	"sluice/cmd/internal/cli/group"
	"sluice/cmd/internal/cli/healthz"
	"sluice/cmd/internal/cli/log"
	"sluice/cmd/internal/cli/presence"
	"sluice/cmd/internal/cli/produce"
	"sluice/cmd/internal/cli/profile"
	"sluice/cmd/internal/cli/quota"
	"sluice/cmd/internal/cli/readings"
	"sluice/cmd/internal/cli/schema"
	"sluice/cmd/internal/cli/setup"
	"sluice/cmd/internal/cli/token"
	"sluice/cmd/internal/cli/topic"
	"sluice/cmd/internal/cli/transaction"
	"sluice/cmd/internal/cli/user"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/cmd/internal/proc"
	"sluice/core/controller"
)

func main() {
	buildinfo.Release = version
	ctx, stop := proc.Signals(context.Background())
	defer stop()
	os.Exit(run(ctx, os.Args[1:], streams{os.Stdin, os.Stdout, os.Stderr}))
}

// streams are where a command reads and writes.
type streams struct {
	in  io.Reader
	out io.Writer
	err io.Writer
}

// run executes one command line and returns the process's exit code.
func run(ctx context.Context, args []string, s streams) int {
	var root *cobra.Command
	if len(args) > 0 && args[0] == "core" { // the other commands would occupy memory for as long as the node runs
		root = newRoot(corecmd.Command())
	} else {
		root = rootCommand()
	}
	conf.FlagsAsTyped(root)
	root.SetArgs(args)
	root.SetIn(s.in)
	root.SetOut(s.out)
	root.SetErr(s.err)
	rejectUnknownTopics(root)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return proc.ExitOK
	}
	fmt.Fprintln(s.err, "sluice:", oneLine(err))
	if hint := cli.HintOf(err); hint != "" {
		fmt.Fprintln(s.err, "hint:", hint)
	}
	switch {
	case cli.IsUsage(err):
		return proc.ExitUsage
	case errors.Is(err, gateway.ErrAttention):
		return proc.ExitAttention
	case errors.Is(err, controller.ErrRemoved):
		return proc.ExitRemoved
	}
	return proc.ExitFailure
}

func rootCommand() *cobra.Command {
	root := newRoot(
		dev.Command(), corecmd.Command(), edge.Command(), bridgecmd.Command(), connect.Command(),
		setup.Command(), configcmd.Command(), profile.Command(),
		withHidden(topic.Command(), produce.Command(), consume.Command()),
		produce.Command(), consume.Command(), group.Command(), transaction.Command(),
		readings.Command(), readings.HistoryCommand(), alert.Command(), user.Command(), token.Command(),
		acl.Command(), quota.Command(), schema.Command(), dashboardcmd.Command(),
		device.Command(), command.Command(), command.RolloutCommand(), desired.Command(), presence.Command(),
		cluster.Command(), gateways.Command(), artifact.Command(), doctor.Command(), healthz.Command(),
		backup.Command(), backup.RestoreCommand(), log.Command(), versionCommand())
	groupByJob(root)
	listConnectionFlagsOnce(root)
	acceptUsualSpellings(root)
	return root
}

func newRoot(commands ...*cobra.Command) *cobra.Command {
	root := cli.Parent("sluice", "Stream sensor data from MQTT and HTTP devices to Kafka clients", commands...)
	root.Version = versionLine()
	root.SetVersionTemplate("{{.Version}}\n")
	root.Flags().Bool("version", false, "print the version")
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(cli.FlagError)
	root.PersistentFlags().StringP("output", "o", "text", "output format: text or json")
	root.PersistentPreRunE = func(c *cobra.Command, _ []string) error {
		if o := cli.OutputFormat(c); o != "text" && o != "json" {
			return cli.Usagef(c, "invalid --output %q: use text or json", o)
		}
		if err := cli.ApplyProfile(c); err != nil {
			return err
		}
		cli.CheckCredentialFiles(c)
		return cli.UseLocalNode(c)
	}
	return root
}

// oneLine joins the parts of a joined error.
func oneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

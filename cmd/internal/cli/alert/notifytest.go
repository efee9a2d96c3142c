package alert

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/bridge/stream/notify"
	"sluice/cmd/internal/cli"
)

func notifyTestCommand() *cobra.Command {
	return &cobra.Command{
		Use: "notify-test FILE [TARGET...]", Short: "Send a test message to notification targets",
		Long: "Send a test notification to the notification targets in FILE, " +
			"and print the result for each recipient.\n" +
			"To test only some notification targets, give their names as TARGET arguments.\n" +
			"FILE is a file of alert rules, or the configuration file of `sluice bridge`.\n" +
			"Sending a test notification needs no connection to the cluster.\n\n" +
			"Run this command on the same host and as the same user as `sluice bridge`, " +
			"so that the test has the same file and network access as the bridge.",
		Example: "  sluice alert notify-test alerts.yaml\n" +
			"  sluice alert notify-test alerts.yaml 'night shift'  # test only the target with this name",
		Args: cli.Args(cobra.MinimumNArgs(1)), RunE: runNotifyTest,
	}
}

type notifyResult struct {
	Target    string `json:"target"`
	Recipient string `json:"recipient,omitempty"`
	Sent      bool   `json:"sent"`
	Error     string `json:"error,omitempty"`
}

func (r notifyResult) String() string {
	name := r.Target
	if r.Recipient != "" {
		name += ": " + r.Recipient
	}
	if r.Sent {
		return name + ": sent"
	}
	return name + ": failed: " + r.Error
}

func runNotifyTest(c *cobra.Command, args []string) error {
	targets, err := loadTargets(c, args[0])
	if err != nil {
		return cli.ConfigHint(err)
	}
	if targets, err = selectTargets(targets, args[1:]); err != nil {
		return cli.Usage(c, fmt.Errorf("%s %w", args[0], err))
	}
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("get the host name: %w", err)
	}
	var results []notifyResult
	failed := 0
	for i := range targets {
		for _, r := range notify.SendTest(c.Context(), &targets[i], host) {
			result := notifyResult{Target: targets[i].Name, Recipient: r.Recipient, Sent: r.Err == nil}
			if r.Err != nil {
				result.Error = r.Err.Error()
				failed++
			}
			if results = append(results, result); !cli.WantsJSON(c) {
				fmt.Fprintln(c.OutOrStdout(), result)
			}
		}
	}
	if cli.WantsJSON(c) {
		if err := cli.PrintJSON(c, results); err != nil {
			return err
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d test messages were not sent", failed, len(results))
	}
	return nil
}

func loadTargets(c *cobra.Command, name string) ([]notify.Target, error) {
	alerts, _, err := loadFile(c, name)
	return alerts.Notify, err
}

// selectTargets returns the targets with the given names, or all. Its errors continue a sentence about the file.
func selectTargets(targets []notify.Target, wanted []string) ([]notify.Target, error) {
	var names []string
	for _, t := range targets {
		names = append(names, t.Name)
	}
	if len(names) == 0 {
		return nil, errors.New("has no notification targets in its `notify` section")
	}
	for _, name := range wanted {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("has no notification target named %q: choose from %s",
				name, strings.Join(names, ", "))
		}
	}
	return slices.DeleteFunc(targets, func(t notify.Target) bool {
		return len(wanted) > 0 && !slices.Contains(wanted, t.Name)
	}), nil
}

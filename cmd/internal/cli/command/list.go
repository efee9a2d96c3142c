package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/core/admin"
)

// payloadShown is how many characters of a payload the table has.
const payloadShown = 40

func listCommand() *cobra.Command {
	var conn cli.Connection
	var q admin.CommandQuery
	var since time.Duration
	c := &cobra.Command{
		Use: "list [DEVICE]", Short: "List the commands sent to devices and their states, newest first",
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		Example: "  sluice command list street-light-1\n  sluice command list --state expired --since 1d",
	}
	conn.AddFlags(c)
	f := c.Flags()
	f.StringVarP(&q.Gateway, "gateway", "g", "", "list only the commands sent through this gateway")
	f.Var((*conf.DurationFlag)(&since), "since",
		"list only the commands sent within this period, such as 1d for the last 24 hours")
	state := f.String("state", "",
		"list only the device commands in this state: "+strings.Join(admin.CommandStates, ", "))
	limit := f.Int("limit", 100, "maximum number of device commands to list; 0 for no limit")
	c.RunE = func(c *cobra.Command, args []string) error {
		switch {
		case *state != "" && !slices.Contains(admin.CommandStates, *state):
			return cli.Usagef(c, "invalid --state %q: use one of %s", *state, strings.Join(admin.CommandStates, ", "))
		case *limit < 0 || since < 0:
			return cli.Usagef(c, "--limit and --since must not be negative")
		case since > 0:
			q.Since = time.Now().Add(-since)
		}
		q.Device = strings.Join(args, "")
		return conn.Run(c, func(ctx context.Context, client *admin.Client) error {
			log, err := client.ReadCommands(ctx, q)
			if err != nil {
				return err
			}
			found, notes := log.Commands("", *state, time.Now()), log.Warnings()
			if *limit > 0 && len(found) > *limit {
				notes = append(notes, fmt.Sprintf("listed %d of %d commands: --limit 0 lists all", *limit, len(found)))
				found = found[:*limit]
			}
			for _, note := range notes {
				_, _ = fmt.Fprintln(c.ErrOrStderr(), "note:", note)
			}
			return printList(c, found)
		})
	}
	return c
}

func printList(c *cobra.Command, found []admin.Command) error {
	return cli.Print(c, found, func(t *cli.Table) {
		t.Row("ID", "DEVICE", "GATEWAY", "STATE", "SENT", "SENDER", "PAYLOAD", "REASON")
		for _, v := range found {
			payload := []rune(content(v.Payload, v.PayloadBase64))
			if len(payload) > payloadShown {
				payload = append(payload[:payloadShown-1], '…')
			}
			t.Row(v.ID, v.Device, v.Gateway, stateText(&v), moment(v.Sent), v.Sender, string(payload), content(v.Reason, nil))
		}
	})
}

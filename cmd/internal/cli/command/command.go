// Package command implements `sluice command`, which sends commands to devices and follows their states.
package command

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/cli"
	"sluice/core/admin"
	"sluice/core/hint"
)

// Command returns `sluice command`.
func Command() *cobra.Command {
	return cli.Parent("command", "Send commands to devices, and list or cancel them",
		sendCommand(), listCommand(), showCommand(), cancelCommand(), groupCommand(), scheduleCommand())
}

// follower has the flags of the subcommands that act on one command.
type follower struct {
	cli.Connection
	gateway string
	wait    bool
}

func (o *follower) addFlags(c *cobra.Command, gatewayUsage, waitUsage string) {
	o.AddFlags(c)
	c.Flags().StringVarP(&o.gateway, "gateway", "g", "", gatewayUsage)
	c.Flags().BoolVarP(&o.wait, "wait", "w", false, waitUsage)
}

const ambiguousUsage = "gateway that the command was sent through; " +
	"needed only if several gateways have a command with the same id"

// follow obtains a command within --timeout, waits for its final state if --wait is set, and prints it. After a wait,
// it returns an error unless ok accepts the outcome.
func (o *follower) follow(
	c *cobra.Command, obtain func(context.Context, *admin.Client) (*admin.FollowedCommand, error),
	ok func(*admin.Command) bool,
) error {
	return o.Run(c, func(ctx context.Context, client *admin.Client) error {
		f, err := obtain(ctx, client)
		if err != nil {
			return err
		}
		if o.wait && !f.Final {
			report := func(now admin.Command) {
				if !now.Final {
					_, _ = fmt.Fprintf(c.ErrOrStderr(), "%s: %s, expires at %s\n", now.ID, now.State, moment(now.Expires))
				}
			}
			report(f.Command)
			if err := f.Wait(c.Context(), report); err != nil {
				return hint.With(fmt.Errorf("wait for the command %s: %w", f.ID, err), cmp.Or(hint.Of(err),
					"the device may still receive the command: use `sluice command show` or `sluice command cancel`"))
			}
		}
		if err := printCommand(c, &f.Command); err != nil || !o.wait || ok(&f.Command) {
			return err
		}
		return fmt.Errorf("the command %s ended in the state %s", f.ID, f.State)
	})
}

func printCommand(c *cobra.Command, v *admin.Command) error {
	return cli.Print(c, v, func(t *cli.Table) {
		row := func(name, value string) {
			if value != "" {
				t.Row(name, value)
			}
		}
		row("Id", v.ID)
		row("Device", v.Device)
		row("Gateway", v.Gateway)
		row("State", stateText(v))
		row("Reason", v.Reason)
		row("Sent", moment(v.Sent))
		row("Sender", v.Sender)
		row("Updated", moment(v.Updated))
		row("Expires", moment(v.Expires))
		row("Artifact", v.Install.Artifact)
		row("Profile", v.Install.Profile)
		row("Topic", v.Topic)
		row("Payload", content(v.Payload, v.PayloadBase64))
		row("Response", content(v.Response, v.ResponseBase64))
		if v.Attempts > 1 {
			row("Attempts", strconv.Itoa(v.Attempts))
		}
		row("Also sent by gateways", strings.Join(v.AlsoSentBy, ", "))
		for _, warning := range v.Warnings {
			row("Warning", warning)
		}
	})
}

func stateText(v *admin.Command) string {
	switch {
	case v.CancelRequested && !v.Final:
		return v.State + " (cancellation requested)"
	case len(v.AlsoSentBy) > 0:
		return v.State + " (also sent by another gateway)"
	}
	return v.State
}

// content returns a payload or a response on one line.
func content(text string, binary []byte) string {
	switch {
	case len(binary) > 0:
		return "base64:" + base64.StdEncoding.EncodeToString(binary)
	case strings.ContainsAny(text, "\t\r\n\f\v"):
		return strconv.Quote(text)
	}
	return text
}

func moment(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

package local

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/gateway"
	"sluice/edge/mqtt"
)

func sessionCommand(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "session",
		Short: "List and delete the gateway's MQTT sessions",
		Long: "Manage the MQTT sessions of the running gateway. " +
			"Run these commands as root or as the gateway's Unix user.",
	}
	c.AddCommand(sessionList(usage), sessionDelete(usage))
	return c
}

func sessionList(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List MQTT sessions with their subscriptions and queues",
		Args:    noArguments(usage),
		Example: "  sluice-edge session list -c edge.yaml",
	}
	d := newDeviceFlags(c, usage)
	d.settings.show("http")
	c.RunE = func(c *cobra.Command, _ []string) error {
		config, err := d.config(c)
		if err != nil {
			return err
		}
		list, err := gateway.Sessions(c.Context(), config)
		if err != nil {
			return err
		}
		return d.output.print(c, list, func(w io.Writer) { writeSessions(w, list) })
	}
	return c
}

func writeSessions(w io.Writer, list []mqtt.SessionInfo) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no sessions")
		return
	}
	t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(t, "CLIENT ID\tUSER\tSTATE\tEXPIRES\tQUEUED\tDROPPED\tSUBSCRIPTIONS")
	for _, s := range list {
		state, expires := "offline", "never"
		if s.Online {
			state, expires = "online", "-"
		} else if !s.Expires.IsZero() {
			expires = s.Expires.Format(time.RFC3339)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n", fleet.Plain(s.Client), orDash(s.User), state, expires, s.Queued,
			s.Dropped, orDash(strings.Join(s.Subscriptions, " ")))
	}
	_ = t.Flush() // w is a buffer
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return fleet.Plain(text)
}

func sessionDelete(usage Usage) *cobra.Command {
	c := &cobra.Command{
		Use:   "delete CLIENT-ID...",
		Short: "Delete offline MQTT sessions",
		Long: "Delete the MQTT sessions of disconnected clients, including their subscriptions and queued messages.\n" +
			"Deleting a session does not affect messages that are waiting to be forwarded to the cluster.",
		Example: "  sluice-edge session delete historian -c edge.yaml  # delete the MQTT session of the client " +
			"id historian",
	}
	d := newDeviceFlags(c, usage)
	d.settings.show("http")
	offline := c.Flags().Bool("all-offline", false, "delete the sessions of all clients that are not connected")
	c.RunE = func(c *cobra.Command, clients []string) error {
		if (len(clients) == 0) != *offline {
			return usage(c, errors.New("expected either CLIENT-ID or --all-offline"))
		}
		config, err := d.config(c)
		if err != nil {
			return err
		}
		if *offline {
			list, err := gateway.Sessions(c.Context(), config)
			if err != nil {
				return err
			}
			for _, s := range list {
				if !s.Online {
					clients = append(clients, s.Client)
				}
			}
		}
		if err := gateway.DeleteSessions(c.Context(), config, clients); err != nil {
			return err
		}
		return d.changed(c, "deleted", append([]string{}, clients...))
	}
	return c
}

package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"sluice/bridge/connect/letter"
	"sluice/bridge/connect/replay"
	"sluice/bridge/fleet"
	"sluice/cmd/internal/cli"
)

func deadLettersCommand() *cobra.Command {
	return cli.Parent("dead-letters", "List and replay records that a sink connector rejected",
		listLettersCommand(), replayLettersCommand())
}

func listLettersCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "list [CONNECTOR]", Short: "List dead letters that have not been replayed",
		Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: "List the dead letters (rejected records) of one sink connector, or of all connectors.\n" +
			"The columns are: position in the dead-letter topic, connector, " +
			"original TOPIC/PARTITION@OFFSET, value size, and error.\n" +
			"With -o json, each dead letter is printed as one JSON object that also has the key and value in base64.",
		Example: "  sluice connect dead-letters list archive",
	}
	var connection cli.Connection
	connection.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		connector, listed, restored := "", 0, 0
		if len(args) > 0 {
			connector = args[0]
		}
		err := withQueue(c, &connection, func(q *replay.Queue) error {
			defer noteUnknown(c, q, connector)
			return q.Each(c.Context(), connector, func(e replay.Entry) error {
				if listed++; e.Restored {
					restored++
				}
				return printLetter(c, e)
			})
		})
		if restored > 0 {
			c.PrintErrf("warning: %d of these dead letters were restored from a backup and may already have been "+
				"replayed. To avoid duplicates, check the connector's destination before you replay them\n", restored)
		}
		if err != nil || listed > 0 || cli.WantsJSON(c) {
			return err
		}
		return cli.Printf(c, nil, "no dead letters")
	}
	return c
}

func replayLettersCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "replay CONNECTOR", Short: "Replay dead letters to the connector that rejected them",
		Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Send dead letters (rejected records) back to the sink connector that rejected them.\n" +
			"Fix the cause of the rejection first: a record that is rejected again becomes a new dead letter.\n" +
			"Replayed records are not written back to their original topic.\n" +
			"You can replay dead letters even while the connector is stopped.",
		Example: "  sluice connect dead-letters replay archive",
	}
	var connection cli.Connection
	connection.AddFlags(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		if args[0] == "" {
			return cli.Usagef(c, "the connector's name is empty")
		}
		var result struct {
			Replayed int `json:"replayed"`
			Damaged  int `json:"damaged"`
			Rejected int `json:"rejected,omitempty"`
		}
		restored := 0
		err := withQueue(c, &connection, func(q *replay.Queue) error {
			defer noteUnknown(c, q, args[0])
			return q.Replay(c.Context(), args[0], func(e replay.Entry) {
				if e.Rejected != nil {
					result.Rejected++
					c.PrintErrln(fleet.Plain(e.Rejected.Error()))
					return
				}
				if e.Damage != nil {
					result.Damaged++
					c.PrintErrln(fleet.Plain(e.Damage.Error()))
					return
				}
				if result.Replayed++; e.Restored {
					restored++
				}
			})
		})
		if restored > 0 {
			c.PrintErrf("warning: %d of the replayed dead letters were restored from a backup. If they were replayed "+
				"before, the destination receives them twice\n", restored)
		}
		switch {
		case err != nil && result.Replayed > 0:
			return fmt.Errorf("replay failed after %d dead letters were replayed: %w", result.Replayed, err)
		case err != nil:
			return err
		}
		err = cli.Printf(c, result, "%d dead letters replayed to connector %s", result.Replayed, args[0])
		if err == nil && result.Damaged > 0 {
			err = fmt.Errorf("%d dead letters were not replayed because they are incomplete or corrupt: "+
				"read the original records from their source topics",
				result.Damaged)
		}
		if result.Rejected > 0 {
			err = errors.Join(err, fmt.Errorf("%d dead letters were not replayed and remain in the dead-letter list: "+
				"the connector's replay topic %s rejected them; check its max.message.bytes and other settings",
				result.Rejected, letter.ReplayTopic(args[0])))
		}
		return err
	}
	return c
}

// noteUnknown points out a name that may be mistyped. That is no error, because a connector need not have letters.
func noteUnknown(c *cobra.Command, q *replay.Queue, connector string) {
	if names := q.Connectors(); connector != "" && len(names) > 0 && !slices.Contains(names, connector) {
		c.PrintErrf("warning: connector %q has no dead letters; check the name. "+
			"The dead-letter topic only has dead letters of: %s\n", connector,
			fleet.Plain(strings.Join(names, ", ")))
	}
}

// withQueue applies --timeout to each request, because the whole command takes as long as the topic is large.
func withQueue(c *cobra.Command, connection *cli.Connection, fn func(*replay.Queue) error) error {
	client, err := connection.NewClient(c, replay.ClientOptions()...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), connection.Timeout)
	defer cancel()
	if err := connection.Ping(ctx, client); err != nil {
		return err
	}
	return fn(replay.New(client, connection.Timeout))
}

func printLetter(c *cobra.Command, e replay.Entry) error {
	r, where, reason := e.Record, fmt.Sprintf("%d:%d", e.Partition, e.Offset), e.Reason
	if e.Damage != nil {
		reason += " (incomplete; cannot be replayed)"
	}
	if !cli.WantsJSON(c) {
		_, err := fmt.Fprintf(c.OutOrStdout(), "%s\t%s\t%s/%d@%d\t%s\t%s\n", where, fleet.Plain(e.Connector),
			fleet.Plain(r.Topic), r.Partition, r.Offset, fleet.Bytes(int64(len(r.Value))), fleet.Plain(reason))
		return err
	}
	return json.NewEncoder(c.OutOrStdout()).Encode(struct {
		Where     string    `json:"where"`
		Connector string    `json:"connector"`
		Topic     string    `json:"topic"`
		Partition int32     `json:"partition"`
		Offset    int64     `json:"offset"`
		Time      time.Time `json:"time"`
		Key       []byte    `json:"key"`
		Value     []byte    `json:"value"`
		Reason    string    `json:"reason"`
		Restored  bool      `json:"restored,omitempty"`
	}{where, e.Connector, r.Topic, r.Partition, r.Offset, r.Timestamp.UTC(), r.Key, r.Value, reason, e.Restored})
}

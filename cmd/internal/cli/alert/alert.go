// Package alert implements `sluice alert`.
package alert

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/stream"
	"sluice/cmd/internal/cli"
	"sluice/core/inventory"
)

// Command returns `sluice alert`.
func Command() *cobra.Command {
	return cli.Parent("alert", "List, acknowledge, silence and test alerts",
		listCommand(), ackCommand(), silenceCommand(), testCommand(), notifyTestCommand())
}

// readBook returns the current alerts and silences. It reads the device registry only if a silence needs it.
func readBook(
	ctx context.Context, c *cobra.Command, conn *cli.Connection, admin *kadm.Client, silences ...stream.Change,
) (*stream.Book, error) {
	book, devices := stream.NewBook(), inventory.New(inventory.Limits{})
	book.SetRegistry(devices)
	if err := readAlerts(ctx, c, conn, admin, book); err != nil {
		return nil, err
	}
	selects := func(s stream.Change) bool { return s.Select != "" || s.Scope != nil }
	if slices.ContainsFunc(append(book.Silences(time.Now()), silences...), selects) {
		return book, loadDevices(c, conn, devices)
	}
	return book, nil
}

// loadDevices reads the device registry, so that places and selectors apply as in a bridge.
func loadDevices(c *cobra.Command, conn *cli.Connection, devices *inventory.Registry) error {
	err := conn.WithClient(c, devices.Refresh)
	if inventory.IsDenied(err) {
		c.PrintErrln("note: no permission to read the device registry, so its places, tags and merges do not apply")
		return nil
	}
	return err
}

// readAlerts reads the alerts topic to its end.
func readAlerts(ctx context.Context, c *cobra.Command, conn *cli.Connection, admin *kadm.Client, b *stream.Book) error {
	ends, err := admin.ListCommittedOffsets(ctx, stream.AlertTopic)
	if err != nil {
		return fmt.Errorf("read alerts: %w", err)
	}
	end, ok := ends.Lookup(stream.AlertTopic, 0)
	if errors.Is(end.Err, kerr.UnknownTopicOrPartition) || !ok {
		return nil // no bridge has run with rules yet
	}
	starts, err := admin.ListStartOffsets(ctx, stream.AlertTopic)
	if err = errors.Join(err, end.Err, starts.Error()); err != nil {
		return fmt.Errorf("read alerts: %w", err)
	}
	if start, _ := starts.Lookup(stream.AlertTopic, 0); start.Offset >= end.Offset {
		return nil
	}
	client, err := newReader(c, conn, stream.AlertTopic, map[int32]kgo.Offset{0: kgo.NewOffset().AtStart()})
	if err != nil {
		return err
	}
	defer client.Close()
	for b.Read() < end.Offset {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return fmt.Errorf("read alerts: %w", ctx.Err())
		}
		for r := range fetches.RecordsAll() {
			b.Take(r.Offset, r.Timestamp, r.Value)
		}
	}
	return nil
}

// newReader returns a consumer of committed records. It also returns control records, because the last offset of a
// partition may be a transaction marker.
func newReader(c *cobra.Command, conn *cli.Connection, topic string, from map[int32]kgo.Offset) (*kgo.Client, error) {
	return conn.NewClient(c, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
}

// publish writes acknowledgements and silences to the alerts topic.
func publish(ctx context.Context, c *cobra.Command, conn *cli.Connection, changes ...stream.Change) error {
	client, err := conn.NewClient(c)
	if err != nil {
		return err
	}
	defer client.Close()
	return stream.Publish(ctx, client, changes...)
}

// currentUser is the default of --by.
// addByFlag keeps the default out of the help, which is also the manual for other users.
func addByFlag(c *cobra.Command, by *string, verb string) {
	c.Flags().StringVar(by, "by", currentUser(), "name of the person who "+verb+" the alerts (default: your user name)")
	c.Flag("by").DefValue = ""
}

func currentUser() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return os.Getenv("USER")
}

const frenchUsage = "show the alert messages in French"

func textIn(t stream.Text, french bool) string {
	if french {
		return oneLine(t.FR)
	}
	return oneLine(t.EN)
}

// oneLine keeps text within its cell of a table.
var oneLine = strings.NewReplacer("\r\n", " ", "\n", " ", "\r", " ", "\t", " ", "\v", " ", "\f", " ").Replace

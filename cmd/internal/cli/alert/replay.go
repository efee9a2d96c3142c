package alert

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/stream"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
	"sluice/core/admin"
)

// replay feeds a stream.Replay from topics or a file.
type replay struct {
	*stream.Replay
	schemas *registry.Decoding // for readTopic
	began   time.Time          // of reading the topics; zero for a file, which ends with its last row
}

func (r *replay) reportSkipped(w io.Writer) {
	for _, topic := range r.Topics() {
		for _, skipped := range r.Engine(topic).Skipped() {
			fmt.Fprintln(w, skipped)
		}
		for _, rule := range r.Engine(topic).Unused() {
			fmt.Fprintf(w, "rule %q evaluated no readings: its patterns must match the zone, device and "+
				"measure that `sluice readings test` shows (matching is case-sensitive)\n", rule)
		}
	}
}

// readTopic evaluates a topic up to its current end.
func (r *replay) readTopic(
	c *cobra.Command, conn *cli.Connection, adm *kadm.Client, topic string, from admin.Position,
) error {
	ctx := c.Context()
	starts, err := from.List(ctx, adm, topic)
	if err != nil {
		return err
	}
	ends, err := admin.Position{Kind: admin.AtEnd}.List(ctx, adm, topic)
	if err != nil {
		return err
	}
	client, err := conn.NewClient(c, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer client.Close()
	return r.Read(ctx, client, topic, starts, ends, func(record *kgo.Record) error {
		return r.schemas.Await(record, func() {})
	})
}

package alert

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/stream"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
	"sluice/core/admin"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// replay evaluates rules over past records and collects the resulting changes.
type replay struct {
	schemas *registry.Decoding // for readTopic

	engines map[string]*stream.Engine // by topic
	newest  map[string]int64          // the time of each topic's newest record, in ms
	began   time.Time                 // of reading the topics; zero for a file, which ends with its last row
	changes []stream.Change
}

func newReplay(rules []stream.Rule, decoder *decode.Decoder) *replay {
	r := &replay{engines: map[string]*stream.Engine{}, newest: map[string]int64{}}
	for _, rule := range rules {
		if r.engines[rule.Topic] == nil {
			r.engines[rule.Topic] = stream.NewReplayEngine(rule.Topic, rules)
			r.engines[rule.Topic].SetDecoder(decoder)
		}
	}
	return r
}

func (r *replay) topics() []string { return slices.Sorted(maps.Keys(r.engines)) }

func (r *replay) add(topic string, record stream.Record) {
	e := r.engines[topic]
	e.Add(record)
	in := payload.Message{Headers: record.Headers, Time: record.Time}
	r.newest[topic] = max(r.newest[topic], in.Arrival().UnixMilli()) // the device's clock may be wrong
	r.collect(e)
}

// finish evaluates the time after each rule's last reading, and collects the alerts that are held back for late ones.
func (r *replay) finish() {
	for _, topic := range r.topics() {
		now := r.newest[topic]
		if !r.began.IsZero() {
			now = r.began.UnixMilli()
		}
		r.engines[topic].Finish(r.newest[topic], now)
		r.collect(r.engines[topic])
	}
}

func (r *replay) collect(e *stream.Engine) {
	if changes := e.Changes(); len(changes) > 0 {
		r.changes = append(r.changes, changes...)
		e.Confirm()
	}
}

func (r *replay) reportSkipped(w io.Writer) {
	for _, topic := range r.topics() {
		for _, skipped := range r.engines[topic].Skipped() {
			fmt.Fprintln(w, skipped)
		}
		for _, rule := range r.engines[topic].Unused() {
			fmt.Fprintf(w, "rule %q evaluated no readings: its patterns must match the zone, device and "+
				"measure that `sluice readings test` shows (matching is case-sensitive)\n", rule)
		}
	}
}

// readTopic evaluates a topic up to its current end, with the partitions merged by time.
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
	merger, offsets := stream.NewMerger(), map[int32]kgo.Offset{}
	for i, s := range starts {
		merger.Begin(s.Partition, s.Offset, ends[i].Offset)
		offsets[s.Partition] = kgo.NewOffset().At(s.Offset)
	}
	client, err := newReader(c, conn, topic, offsets)
	if err != nil {
		return err
	}
	defer client.Close()
	for !merger.CaughtUp(time.Now()) && ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, time.Second)
		err := merger.Fetch(poll, client, topic)
		cancel()
		if err != nil {
			return err
		}
		for record := merger.Pop(time.Now()); record != nil; record = merger.Pop(time.Now()) {
			if err := r.schemas.Await(record, func() {}); err != nil {
				return err
			}
			if !record.Attrs.IsControl() {
				r.add(topic, stream.RecordOf(record, time.Now().UnixMilli()))
			}
		}
	}
	return ctx.Err()
}

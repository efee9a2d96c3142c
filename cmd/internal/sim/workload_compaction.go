package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/wait"
	"sluice/loadtest/history"
)

func init() { register("compaction", 0.15, newCompaction) }

const (
	compactedTopic      = "compacted"
	compactedPartitions = 2
)

// compaction overwrites and deletes a few keys of a compacted topic. In the end each key must have its last value.
type compaction struct {
	w      *world
	client *kgo.Client
	sent   int64
	last   map[string]*kgo.Record // by key
	acked  map[history.Place]*kgo.Record
}

func newCompaction(w *world) workload {
	return &compaction{w: w, last: map[string]*kgo.Record{}, acked: map[history.Place]*kgo.Record{}}
}

func (c *compaction) setup(ctx context.Context) error {
	c.client = c.w.kafka("compaction", kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(pick(c.w, kgo.NoCompression(), kgo.SnappyCompression())))
	return c.w.createTopic(ctx, compactedTopic, compactedPartitions, map[string]string{
		"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0.1", "internal.segment.bytes": "2048",
		"delete.retention.ms": pick(c.w, "1000", "86400000"),
	})
}

func (c *compaction) run(ctx context.Context) {
	for keys := pick(c.w, 4, 40); wait.Sleep(ctx, c.w.between(0, 200*time.Millisecond)); {
		key := c.w.rand.IntN(keys)
		c.send(fmt.Sprint("key", key), int32(key%compactedPartitions), c.w.chance(0.15))
	}
}

func (c *compaction) send(key string, partition int32, tombstone bool) {
	r := &kgo.Record{Topic: compactedTopic, Partition: partition, Key: []byte(key)}
	if c.sent++; !tombstone {
		r.Value = c.w.numbered(key, c.sent, 400)
	}
	c.last[key] = r
	c.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
		if err != nil {
			c.w.failf("rejected", "a record of an idempotent producer without a retry limit failed: %v", err)
			return
		}
		c.acked[history.Place{Partition: r.Partition, Offset: r.Offset}] = r
		c.w.progress("writes to a compacted topic")
	})
}

func (c *compaction) verify(ctx context.Context) error {
	for p := range int32(compactedPartitions) {
		c.send(fmt.Sprint("end", p), p, false) // so that the last offset has a record
	}
	if err := c.client.Flush(ctx); err != nil {
		return fmt.Errorf("wait for acknowledgements: %w", err)
	}
	records, err := c.w.readAll(ctx, compactedTopic)
	if err != nil {
		return err
	}
	values := map[string]string{}
	for _, r := range records {
		sent := c.acked[history.Place{Partition: r.Partition, Offset: r.Offset}]
		if sent == nil || string(sent.Key) != string(r.Key) || string(sent.Value) != string(r.Value) {
			return fmt.Errorf("offset %d of partition %d has the record %s=%.20q, which was not acknowledged at that offset",
				r.Offset, r.Partition, r.Key, r.Value)
		}
		values[string(r.Key)] = string(r.Value)
	}
	for key, r := range c.last {
		if values[key] != string(r.Value) {
			return fmt.Errorf("key %s has the value %.20q instead of %.20q, which was written at offset %d",
				key, values[key], r.Value, r.Offset)
		}
	}
	return nil
}

package history

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/reading"
)

// replayTimeout ends a rebuild when the cluster returns nothing for so long. It exceeds a leader election.
const replayTimeout = 30 * time.Second

type partition struct {
	topic string
	id    int32
}

// replayTopics is the replay of the cluster's topics.
func (h *History) replayTopics(ctx context.Context, take func(*kgo.Record) error) error {
	client, err := client.New(h.o.Brokers, clientID, h.o.KgoOptions, append(fetchOptions(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.MetadataMinAge(250*time.Millisecond),
		kgo.KeepControlRecords())...) // a marker may be the last record before the end
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := h.replayEnds(ctx, kadm.NewClient(client))
	if err != nil {
		return err
	}
	for p := range ends {
		client.AddConsumePartitions(map[string]map[int32]kgo.Offset{p.topic: {p.id: kgo.NewOffset().AtStart()}})
	}
	for len(ends) > 0 {
		within, cancel := context.WithTimeout(ctx, replayTimeout)
		fetches := client.PollRecords(within, pollMax)
		cancel()
		if errors.Is(fetches.Err0(), context.DeadlineExceeded) {
			return fmt.Errorf("read the topics: no records received within %v; check that the cluster is available",
				replayTimeout)
		}
		for _, failed := range fetches.Errors() {
			return fmt.Errorf("read topic %s: %w", failed.Topic, failed.Err)
		}
		if err := reading.LoadSchemas(ctx, h.o.Mappings, fetches); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			p := partition{r.Topic, r.Partition}
			end, open := ends[p]
			if r.Offset < end && !r.Attrs.IsControl() {
				if err := take(r); err != nil {
					return err
				}
			}
			if open && r.Offset >= end-1 {
				delete(ends, p)
				client.PauseFetchPartitions(map[string][]int32{p.topic: {p.id}})
			}
		}
	}
	return nil
}

// replayEnds returns the offset up to which each partition is replayed. It omits partitions that hold nothing of what
// the history has read. A topic that cannot be described is an error, because its records may still exist.
func (h *History) replayEnds(ctx context.Context, admin *kadm.Client) (map[partition]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, replayTimeout)
	defer cancel()
	topics, err := admin.ListTopics(ctx, h.o.Topics...)
	if err != nil {
		return nil, fmt.Errorf("describe the topics %q: %w", h.o.Topics, err)
	}
	ends := map[partition]int64{}
	for _, t := range topics {
		if t.Err != nil && !errors.Is(t.Err, kerr.UnknownTopicOrPartition) {
			return nil, fmt.Errorf("describe topic %s: %w", t.Topic, t.Err)
		}
		at := h.topics[t.Topic]
		if t.Err != nil || at == nil || at.TopicID != t.ID.String() {
			continue
		}
		first, firstErr := admin.ListStartOffsets(ctx, t.Topic)
		last, lastErr := admin.ListCommittedOffsets(ctx, t.Topic)
		if err := errors.Join(firstErr, lastErr, first.Error(), last.Error()); err != nil {
			return nil, fmt.Errorf("list the offsets of topic %s: %w", t.Topic, err)
		}
		for id, next := range at.Next {
			if end := min(next, last[t.Topic][id].Offset); first[t.Topic][id].Offset < end {
				ends[partition{t.Topic, id}] = end
			}
		}
	}
	return ends, nil
}

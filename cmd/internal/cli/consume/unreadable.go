package consume

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/topiclog"
)

// unreadable returns why responsive partitions deliver no records, for example because all replicas lost a segment.
// kgo would retry silently. Only partitions without progress since the last refresh are probed.
func (r *consumer) unreadable(ctx context.Context, found kadm.TopicDetail, ends map[int32]int64) map[int32]error {
	out := make(map[int32]error)
	for partition, offset := range r.stalled(found.Topic, ends) {
		if err := r.tryFetch(ctx, found, partition, offset); err != nil {
			out[partition] = fmt.Errorf("the records from offset %d are unavailable: %w", offset, err)
		}
	}
	return out
}

// stalled returns the next offset of the partitions that made no progress since the last call.
func (r *consumer) stalled(topic string, ends map[int32]int64) map[int32]int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := make(map[int32]int64)
	for partition, p := range r.mu.topics[topic].parts {
		end, responds := ends[partition]
		if !p.assigned || !responds || !p.listed || p.next >= end || r.until != nil && p.done() {
			continue
		}
		if p.lastChecked == p.next+1 {
			out[partition] = p.next
		}
		p.lastChecked = p.next + 1
	}
	return out
}

func (r *consumer) logOf(found kadm.TopicDetail, partition int32) topiclog.Log {
	l := topiclog.Log{Topic: found.Topic, TopicID: found.ID, Partition: partition, FetchBytes: 1, Uncommitted: true}
	if leader := found.Partitions[partition].Leader; leader >= 0 {
		l.Leader = r.metadata.Broker(int(leader))
	}
	return l
}

// tryFetch fetches one record. It ignores leader changes, which the monitor detects itself.
func (r *consumer) tryFetch(ctx context.Context, found kadm.TopicDetail, partition int32, offset int64) error {
	switch _, err := r.logOf(found, partition).Fetch(ctx, offset, 0); {
	case errors.Is(err, kerr.OffsetNotAvailable): // kerr's description would blame an election
		return errors.New("OFFSET_NOT_AVAILABLE: the partition's leader is missing the log segment with this offset, " +
			"or cannot download it from tiered storage")
	case errors.Is(err, kerr.KafkaStorageError), errors.Is(err, kerr.CorruptMessage),
		errors.Is(err, kerr.UnknownServerError):
		return err
	}
	return nil
}

package consume

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// tryFetch fetches one record. It ignores leader changes, which the monitor detects itself.
func (r *consumer) tryFetch(ctx context.Context, found kadm.TopicDetail, partition int32, offset int64) error {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.MaxBytes = -1, 1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = found.Topic, found.ID
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := r.metadata.Broker(int(found.Partitions[partition].Leader)).Request(ctx, req)
	if err != nil {
		return nil
	}
	for _, t := range resp.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			switch p.ErrorCode {
			case kerr.OffsetNotAvailable.Code: // kerr's description would blame an election
				return errors.New("OFFSET_NOT_AVAILABLE: the partition's leader is missing the log segment with this offset")
			case kerr.KafkaStorageError.Code, kerr.CorruptMessage.Code, kerr.UnknownServerError.Code:
				return kerr.ErrorForCode(p.ErrorCode)
			}
		}
	}
	return nil
}

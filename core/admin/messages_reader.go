package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/leader"
	"sluice/core/record"
)

// fetchBytesMax is the size limit of one Fetch request. A larger batch is returned alone.
const fetchBytesMax = 1 << 20

// topicReader reads offset ranges of a topic. A kgo consumer cannot read backwards, and does not report the end of a
// range whose last offsets were compacted away.
type topicReader struct {
	*Client
	topic   string
	detail  kadm.TopicDetail
	records int64 // read so far
	bytes   int64
}

// fetchedRecord is valid only during the call that it is passed to.
type fetchedRecord struct {
	record.Record
	offset, timestamp int64
	transaction       string // see Message.Transaction
}

func (r *topicReader) refreshLeaders(ctx context.Context) error {
	metadata, err := r.adm.Metadata(ctx, r.topic)
	if err != nil {
		return err
	}
	r.detail = metadata.Topics[r.topic]
	return r.detail.Err
}

// read visits the records in [from, until), and the earlier records of the first batch. It returns that batch's offset.
func (r *topicReader) read(
	ctx context.Context, partition int32, from, until int64, visit func(fetchedRecord),
) (first int64, err error) {
	first = math.MaxInt64
	for next := from; next < until && err == nil; {
		var base int64
		base, next, err = r.fetch(ctx, partition, next, until, visit)
		first = min(first, base)
	}
	return first, err
}

// fetch visits the records of one response that precede until. It returns the first batch's offset and the next offset.
func (r *topicReader) fetch(
	ctx context.Context, partition int32, offset, until int64, visit func(fetchedRecord),
) (first, next int64, err error) {
	var resp fetchResponse
	err = leader.Retry(ctx, func() (err error) {
		resp, err = r.request(ctx, partition, offset, true)
		if errors.Is(err, kerr.OffsetOutOfRange) && offset < resp.LogStartOffset { // deleted in the meantime
			if offset = resp.LogStartOffset; offset >= until {
				return nil
			}
			resp, err = r.request(ctx, partition, offset, true)
		}
		if err == nil && len(resp.RecordBatches) == 0 { // at or after an open transaction
			resp, err = r.request(ctx, partition, offset, false)
		}
		if errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch) {
			err = errors.Join(err, r.refreshLeaders(ctx))
		}
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	r.bytes += int64(len(resp.RecordBatches))
	batches, err := splitBatches(resp.RecordBatches)
	if err != nil {
		return 0, 0, err
	}
	first, next = math.MaxInt64, until
	for i, transaction := range resp.outcomes(batches) {
		b := batches[i]
		if b.BaseOffset() >= until {
			return first, until, nil
		}
		first, next = min(first, b.BaseOffset()), min(until, b.NextOffset())
		if b.IsControl() {
			continue
		}
		err := b.Each(func(rec record.Record) error {
			if at := b.BaseOffset() + int64(rec.OffsetDelta); at < until {
				r.records++
				visit(fetchedRecord{rec, at, b.Timestamp(rec), transaction})
			}
			return nil
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return first, next, nil
}

// splitBatches ignores a truncated last batch, which the protocol allows.
func splitBatches(data []byte) (batches []record.Batch, err error) {
	for len(data) > 0 {
		var b record.Batch
		if b, data, err = record.Next(data); errors.Is(err, record.ErrShort) {
			break
		} else if err != nil {
			return nil, err
		}
		batches = append(batches, b)
	}
	return batches, nil
}

type fetchResponse struct {
	kmsg.FetchResponseTopicPartition
	readCommitted bool
}

// outcomes returns the value of Message.Transaction for each batch. A batch belongs to the transaction that its
// producer's next marker ends. If that marker is not in the response, only a read_committed response has the outcome.
func (r *fetchResponse) outcomes(batches []record.Batch) []string {
	lastMarker := make(map[int64]int64) // offsets by producer
	for _, b := range batches {
		if b.IsControl() {
			lastMarker[b.ProducerID()] = b.BaseOffset()
		}
	}
	out, nextMarker := make([]string, len(batches)), make(map[int64]string)
	for i, b := range slices.Backward(batches) {
		producer := b.ProducerID()
		outcome, ended := nextMarker[producer]
		switch {
		case b.IsControl():
			nextMarker[producer] = markerOutcome(b)
		case !b.IsTransactional():
		case ended:
			out[i] = outcome
		case !r.readCommitted:
			out[i] = "open"
		default:
			previous, hasPrevious := lastMarker[producer]
			for _, a := range r.AbortedTransactions {
				if a.ProducerID == producer && a.FirstOffset <= b.BaseOffset() && (!hasPrevious || a.FirstOffset > previous) {
					out[i] = "aborted"
				}
			}
		}
	}
	return out
}

func markerOutcome(b record.Batch) (outcome string) {
	_ = b.Each(func(r record.Record) error { // the leader has verified the batch
		var key kmsg.ControlRecordKey
		if key.ReadFrom(r.Key) == nil && key.Type == kmsg.ControlRecordKeyTypeAbort {
			outcome = "aborted"
		}
		return nil
	})
	return outcome
}

func (r *topicReader) request(
	ctx context.Context, partition int32, offset int64, readCommitted bool,
) (fetchResponse, error) {
	req, t, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	req.ReplicaID, req.MaxBytes, req.SessionEpoch = -1, fetchBytesMax, -1
	if readCommitted {
		req.IsolationLevel = 1
	}
	p.Partition, p.FetchOffset, p.PartitionMaxBytes, p.CurrentLeaderEpoch = partition, offset, fetchBytesMax, -1
	t.Topic, t.TopicID, t.Partitions = r.topic, r.detail.ID, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	node := r.detail.Partitions[partition].Leader
	if node < 0 {
		return fetchResponse{}, errors.Join(kerr.LeaderNotAvailable, r.refreshLeaders(ctx))
	}
	resp, err := req.RequestWith(ctx, r.kafka.Broker(int(node)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fetchResponse{}, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			return fetchResponse{p, readCommitted}, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return fetchResponse{}, fmt.Errorf("the Fetch response of node %d does not contain the requested partition", node)
}

package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"sluice/core/commitlog"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/peer"
	"sluice/core/record"
	"sluice/core/share"
)

const (
	// deadLetterBytes limits one write to a dead-letter topic. The record that reaches the limit is included.
	deadLetterBytes = 512 << 10
	// deadLetterRetry is the pause after a failed write.
	deadLetterRetry = time.Second
	// deadLetterRequest is the name of the request between nodes.
	deadLetterRequest = "share letter"
)

// ErrNoTopic is returned when a dead-letter topic does not exist and cannot be created automatically.
var ErrNoTopic = errors.New("the topic does not exist and auto.create.topics.enable is false: create the topic")

// deadLetters is a record batch for a partition of a dead-letter topic.
type deadLetters struct {
	_     struct{} `cbor:",toarray"`
	Topic string
	Index int32
	Batch []byte
}

// writeDeadLetters copies some dropped records to the group's dead-letter topic, and returns the time until it must be
// called again. A record is archived only after its copy is committed, so it is copied at least once.
func (p *sharePartition) writeDeadLetters(ctx context.Context) time.Duration {
	p.mu.Lock()
	pending := p.mu.state.Letters()
	p.mu.Unlock()
	if len(pending) == 0 {
		return never
	}
	last, err := p.copyRecords(ctx, pending[0], p.settings())
	if errors.Is(err, partition.ErrPending) {
		return deadLetterRetry
	}
	if err != nil {
		p.drops.deadLetterFailed(time.Now(), err)
		if !errors.Is(err, ErrNoTopic) {
			return deadLetterRetry
		}
		last = pending[0].Last
	}
	p.mu.Lock()
	p.mu.state.Buried(share.Range{First: pending[0].First, Last: last})
	p.mu.Unlock()
	p.changed.Notify()
	return 0
}

// copyRecords copies the first records of a range, and returns the last offset that needs no further attempt.
func (p *sharePartition) copyRecords(ctx context.Context, dropped share.Batch, s Settings) (last int64, err error) {
	if s.DeadLetterTopic == "" {
		return dropped.Last, nil // the setting was removed
	}
	topic, err := p.s.deadLetterTopic(ctx, s.DeadLetterTopic)
	if err != nil {
		return 0, fmt.Errorf("dead-letter topic %s: %w", s.DeadLetterTopic, err)
	}
	builder := record.NewBuilder(record.BuilderOptions{})
	last, err = p.eachRecord(dropped, func(b record.Batch, r record.Record, offset int64) bool {
		if !s.CopyRecords {
			r.Key, r.Value, r.Headers = nil, nil, nil
		}
		headers := slices.Concat(r.Headers, p.deadLetterHeaders(offset, dropped.Count, s))
		builder.Add(b.Timestamp(r), r.Key, r.Value, headers)
		return builder.Bytes() < deadLetterBytes
	})
	if err != nil {
		return 0, fmt.Errorf("read dropped records: %w", err)
	}
	if builder.Len() == 0 {
		return last, nil
	}
	q := &deadLetters{Topic: topic.Name, Index: p.key.Index % int32(len(topic.Partitions)), Batch: builder.Build(nil)}
	if err := p.s.sendDeadLetters(ctx, topic, q); err != nil {
		return 0, fmt.Errorf("write to dead-letter topic %s: %w", topic.Name, err)
	}
	p.s.metrics.deadLetters.Add(builder.Len())
	return last, nil
}

// deadLetterHeaders returns the headers that describe the origin of a dead letter. Names and messages are Kafka's.
func (p *sharePartition) deadLetterHeaders(offset int64, deliveries int16, s Settings) []record.Header {
	message := "Offset rejected by client."
	if deliveries >= s.Deliveries {
		message = "Offset delivery count exceeded the threshold."
	}
	return []record.Header{
		{Key: "__dlq.errors.topic", Value: []byte(p.topic)},
		{Key: "__dlq.errors.partition", Value: strconv.AppendInt(nil, int64(p.key.Index), 10)},
		{Key: "__dlq.errors.offset", Value: strconv.AppendInt(nil, offset, 10)},
		{Key: "__dlq.errors.group", Value: []byte(p.key.group)},
		{Key: "__dlq.errors.delivery.count", Value: strconv.AppendInt(nil, int64(deliveries), 10)},
		{Key: "__dlq.errors.message", Value: []byte(message)},
	}
}

// eachRecord calls visit for the records of a range until it returns false, and returns the last offset that was
// covered. Records that are no longer in the log are skipped.
func (p *sharePartition) eachRecord(
	in share.Batch, visit func(b record.Batch, r record.Record, offset int64) bool,
) (last int64, err error) {
	first := max(in.First, p.log.Partition().Start())
	for from := first; from <= in.Last; {
		read, chunk, err := p.read(from, deadLetterBytes, false)
		if errors.Is(err, commitlog.ErrOutOfRange) || err == nil && read.To == from {
			break
		}
		if errors.Is(err, partition.ErrPending) && from > first {
			return from - 1, nil // otherwise the next attempt would need both blocks in the cache
		}
		if err != nil {
			return 0, err
		}
		more := true
		for _, b := range chunk.batches {
			err := b.Each(func(r record.Record) error {
				if offset := b.BaseOffset() + int64(r.OffsetDelta); more && from <= offset && offset <= in.Last {
					more, last = visit(b, r, offset), offset
				}
				return nil
			})
			if err != nil || !more {
				return last, err
			}
		}
		from = read.To
	}
	return in.Last, nil
}

// deadLetterTopic returns a dead-letter topic, and creates it on first use.
func (s *Service) deadLetterTopic(ctx context.Context, name string) (*meta.Topic, error) {
	if topic := s.opts.Host.Image().Topic(name); topic != nil {
		return topic, nil
	}
	if err := s.opts.Broker.AutoCreate(ctx, name); err != nil {
		return nil, err
	}
	if topic := s.opts.Host.Image().Topic(name); topic != nil {
		return topic, nil
	}
	return nil, errors.New("the dead-letter topic was created, but is not in this node's metadata yet")
}

// sendDeadLetters passes dead letters to the leader of their partition.
func (s *Service) sendDeadLetters(ctx context.Context, topic *meta.Topic, q *deadLetters) error {
	node, ok := s.opts.Host.RouteTo(topic.Partitions[q.Index].Shard)
	switch {
	case !ok:
		return peer.ErrNotLeader
	case node == s.opts.Host.Self():
		return s.appendDeadLetters(q)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return s.opts.Host.Reach(ctx, node, deadLetterRequest, q, nil)
}

func (s *Service) handleDeadLetters() {
	peer.Handle(s.opts.Host.Requests(), deadLetterRequest,
		func(_ context.Context, _ meta.NodeID, q *deadLetters) (struct{}, error) {
			return struct{}{}, s.appendDeadLetters(q)
		})
}

// appendDeadLetters writes dead letters to a partition that this node leads.
func (s *Service) appendDeadLetters(q *deadLetters) error {
	topic := s.opts.Host.Image().Topic(q.Topic)
	if topic == nil || topic.Internal {
		return peer.ErrNotLeader
	}
	log, code := s.opts.Broker.Leader(topic, q.Index)
	if code != kcode.None {
		return peer.ErrNotLeader
	}
	return log.Append(q.Batch)
}

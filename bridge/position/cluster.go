package position

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/topiclog"
)

const (
	// requestTimeout is how soon an unresponsive core is reported.
	requestTimeout = 5 * time.Second
	// fetchTimeout allows for the largest record batch on a slow link.
	fetchTimeout = 30 * time.Second
	// The special timestamps of ListOffsets, and its isolation levels.
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

// cluster inspects logs. It routes its own requests, because a client's cached metadata may describe a deleted topic.
type cluster struct {
	client    *kgo.Client
	describer kmsg.Requestor // the client, or one of its nodes
}

// partitionLog is the state of a partition at one moment.
type partitionLog struct {
	Partition
	topicID            [16]byte
	leader, epoch      int32
	start, stable, end int64
	err                error // why the partition is unavailable
}

// logView has the requests that resolving a position needs.
type logView interface {
	// recordAt returns the record at an offset, committed or not, or nil if it was deleted or is a control record.
	recordAt(ctx context.Context, l *partitionLog, offset int64) (*kgo.Record, error)
	// epochEnd returns the offset at which the first later leader epoch begins, or -1 for an epoch in the future.
	epochEnd(ctx context.Context, l *partitionLog, epoch int32) (int64, error)
}

// describe returns a topic's partitions without their offsets, or nil if the topic does not exist.
func (c cluster) describe(ctx context.Context, topic string) (map[int32]*partitionLog, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, c.describer)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the core: %w", err)
	}
	var logs map[int32]*partitionLog
	for _, t := range resp.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, nil
		} else if err != nil {
			return nil, topicError(topic, err)
		}
		logs = map[int32]*partitionLog{}
		for _, p := range t.Partitions {
			l := &partitionLog{Partition: Partition{topic, p.Partition}, topicID: t.TopicID, leader: p.Leader,
				epoch: p.LeaderEpoch}
			if logs[p.Partition] = l; p.Leader < 0 {
				l.err = kerr.LeaderNotAvailable
			}
		}
	}
	return logs, nil
}

func topicError(topic string, err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("read topic %s: allow this user to Read the topic: %w", topic, err)
	}
	return fmt.Errorf("read topic %s: %w", topic, err)
}

// inspect is describe with offsets.
func (c cluster) inspect(ctx context.Context, topic string) (map[int32]*partitionLog, error) {
	logs, err := c.describe(ctx, topic)
	c.list(ctx, logs, earliest, readUncommitted, func(l *partitionLog, offset int64) { l.start = offset })
	c.list(ctx, logs, latest, readCommitted, func(l *partitionLog, offset int64) { l.stable = offset })
	c.list(ctx, logs, latest, readUncommitted, func(l *partitionLog, offset int64) { l.end = offset })
	return logs, err
}

var errOmitted = errors.New("the response omits the partition")

// list looks up a timestamp in the available partitions of one topic, and marks those that fail as unavailable.
func (c cluster) list(
	ctx context.Context, logs map[int32]*partitionLog, timestamp int64, isolation int8, set func(*partitionLog, int64),
) {
	requests := map[int32]*kmsg.ListOffsetsRequest{}
	for _, l := range logs {
		if l.err != nil {
			continue
		}
		if requests[l.leader] == nil {
			req := kmsg.NewPtrListOffsetsRequest()
			req.IsolationLevel, req.Topics = isolation, []kmsg.ListOffsetsRequestTopic{{Topic: l.Topic}}
			requests[l.leader] = req
		}
		p, t := kmsg.NewListOffsetsRequestTopicPartition(), &requests[l.leader].Topics[0]
		p.Partition, p.Timestamp = l.ID, timestamp
		t.Partitions, l.err = append(t.Partitions, p), errOmitted
	}
	for leader, req := range requests {
		resp, err := node{c, leader, requestTimeout}.Request(ctx, req)
		if err != nil {
			for _, p := range req.Topics[0].Partitions {
				logs[p.Partition].err = err
			}
			continue
		}
		for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				if l := logs[p.Partition]; l != nil {
					l.err, l.epoch = kerr.ErrorForCode(p.ErrorCode), max(l.epoch, p.LeaderEpoch) // metadata may lag
					set(l, p.Offset)
				}
			}
		}
	}
}

// node sends requests to one node, each within a timeout.
type node struct {
	cluster
	id      int32
	timeout time.Duration
}

func (n node) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, n.timeout)
	defer cancel()
	resp, err := n.client.Broker(int(n.id)).RetriableRequest(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("cannot reach node %d: %w", n.id, err)
	}
	return resp, nil
}

func (c cluster) open(l *partitionLog, bytes int32, isolation int8) topiclog.Log {
	return topiclog.Log{Topic: l.Topic, TopicID: l.topicID, Partition: l.ID, Leader: node{c, l.leader, fetchTimeout},
		FetchBytes: bytes, Uncommitted: isolation == readUncommitted}
}

// fetch returns at least one batch from an offset on, if there is one, and the offset after it. It does not wait.
func (c cluster) fetch(
	ctx context.Context, l *partitionLog, offset int64, bytes int32, isolation int8,
) ([]*kgo.Record, int64, error) {
	f, err := c.open(l, bytes, isolation).Fetch(ctx, offset, 0)
	if err != nil || f.From != offset { // retention has moved the start since the log was inspected
		return nil, 0, cmp.Or[error](err, kerr.OffsetOutOfRange)
	}
	return f.Records()
}

func (c cluster) recordAt(ctx context.Context, l *partitionLog, offset int64) (*kgo.Record, error) {
	if offset < l.start || offset >= l.end {
		return nil, nil
	}
	records, _, err := c.fetch(ctx, l, offset, 1, readUncommitted)
	if err != nil || len(records) == 0 || records[0].Offset != offset || records[0].Attrs.IsControl() {
		return nil, err
	}
	return records[0], nil
}

func (c cluster) epochEnd(ctx context.Context, l *partitionLog, epoch int32) (int64, error) {
	req, p := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	p.Partition, p.LeaderEpoch, req.ReplicaID = l.ID, epoch, -1
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: l.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, node{c, l.leader, requestTimeout})
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errOmitted
	}
	found := resp.Topics[0].Partitions[0]
	return found.EndOffset, kerr.ErrorForCode(found.ErrorCode)
}

// wrap adds the partition to an error.
func (p Partition) wrap(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return topicError(p.Topic, err)
	}
	return fmt.Errorf("read partition %d of topic %s: %w", p.ID, p.Topic, err)
}

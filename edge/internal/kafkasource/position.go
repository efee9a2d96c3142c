package kafkasource

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
)

// Timestamps with a special meaning in ListOffsets.
const (
	logEnd    = -1
	logStart  = -2
	logNewest = -3
)

// position is how far a partition was published.
type position struct {
	TopicID [16]byte      `json:"topic_id"` // zero if the topic did not exist
	Next    int64         `json:"next"`
	Epoch   int32         `json:"epoch,omitempty"` // leader epoch of the last record
	Mark    topiclog.Mark `json:"mark"`            // of the last record
	// Repeats is set after the log was replaced. Until a record is newer than the mark, it was already published.
	Repeats bool `json:"repeats,omitempty"`
}

type positions map[int32]position

// after returns the position after a record, and whether the record is new.
func (p position) after(r *kgo.Record) (next position, isNew bool) {
	if p.Repeats && (r.Attrs.IsControl() || r.Timestamp.UnixMilli() <= p.Mark.TimeMs) {
		p.Next = r.Offset + 1
		return p, false
	}
	next = position{TopicID: p.TopicID, Next: r.Offset + 1, Epoch: r.LeaderEpoch, Mark: topiclog.MarkOf(r)}
	return next, !r.Attrs.IsControl()
}

// describe returns the partitions of the topic. If a new source finds none, it will read the topic from its start.
func (s *source) describe(ctx context.Context, client *kgo.Client) ([]topiclog.Log, error) {
	logs, err := topiclog.Describe(ctx, client, s.config.Topic)
	if !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return logs, err
	}
	if len(s.stored()) == 0 {
		if err := s.store(ctx, nil, note{s.config.Topic, positions{0: {}}, true}); err != nil {
			return nil, err
		}
	}
	return nil, errors.New("the topic does not exist: create it, or correct kafkaSources")
}

// resume stores and returns valid positions for all partitions.
func (s *source) resume(ctx context.Context, logs []topiclog.Log) (positions, error) {
	old, now := s.stored(), positions{}
	var reasons []topiclog.Reason
	var missed int64
	for _, l := range logs {
		p, known := old[l.Partition]
		reason, err := p.verify(ctx, l)
		if err != nil {
			return nil, fmt.Errorf("verify the position in partition %d: %w", l.Partition, err)
		}
		if s.rolledBack[l.Partition] {
			reason = topiclog.RolledBack
		}
		start, _, err := l.Offset(ctx, logStart)
		switch {
		case err != nil:
		case len(old) == 0 && s.config.Start != startEarliest:
			p, err = endOf(ctx, l)
		case !known || p.TopicID == [16]byte{}:
			p = position{TopicID: l.TopicID, Next: start}
		case reason != "":
			reasons = append(reasons, reason)
			p, err = sameTime(ctx, l, p.Mark.TimeMs)
		case p.Next < start:
			missed += start - p.Next
			p.Next = start
		}
		if err != nil {
			return nil, fmt.Errorf("find the position in partition %d: %w", l.Partition, err)
		}
		now[l.Partition] = p
	}
	clear(s.rolledBack)
	if len(reasons) > 0 {
		s.resets.Inc()
		s.logger.Warn("a Kafka source continues after the timestamp of its last record", "reason", reasons[0])
	}
	if missed > 0 {
		s.missed.AddInt64(missed)
		s.logger.Warn("retention deleted records before a Kafka source read them", "records", missed)
	}
	return now, s.store(ctx, nil, note{s.config.Topic, now, true})
}

// verify returns "" if the log continues the records before the position.
func (p position) verify(ctx context.Context, l topiclog.Log) (topiclog.Reason, error) {
	if p.TopicID != l.TopicID {
		return topiclog.Recreated, nil
	}
	l.Uncommitted = true
	end, _, err := l.Offset(ctx, logEnd)
	if err != nil || end < p.Next {
		return topiclog.RolledBack, err
	}
	reason, err := l.Verify(ctx, p.Mark)
	if reason == topiclog.Overtaken { // compaction has removed the marked record
		return "", err
	}
	return reason, err
}

func endOf(ctx context.Context, l topiclog.Log) (position, error) {
	_, newest, err := l.Offset(ctx, logNewest)
	if err != nil {
		return position{}, err
	}
	end, _, err := l.Offset(ctx, logEnd)
	return position{TopicID: l.TopicID, Next: end, Mark: topiclog.Mark{TimeMs: max(newest, 0)}}, err
}

// sameTime returns the position after a timestamp. Reading a restored topic from its start would send devices its whole
// history again, and a restore that is still running writes old records even after the offset that is found here.
func sameTime(ctx context.Context, l topiclog.Log, ms int64) (position, error) {
	end, _, err := l.Offset(ctx, logEnd)
	if err != nil {
		return position{}, err
	}
	next, _, err := l.Offset(ctx, ms+1)
	if next < 0 {
		next = end
	}
	return position{TopicID: l.TopicID, Next: next, Mark: topiclog.Mark{TimeMs: ms}, Repeats: true}, err
}

package connect

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/position"
)

// partition is the state of a partition that is assigned to this process.
type partition struct {
	id        position.Partition
	at        position.Position // after the last record that was handled
	stored    Stored            // what the destination holds
	committed bool              // the group has at
}

// start has what decides where a partition resumes.
type start struct {
	Destination
	stored  Stored
	commit  commit
	topicID string // the current one
	newest  bool   // the connector's setting
	// replaced means that the destination has positions in an earlier topic of this name.
	replaced bool
}

// choose returns the position from which a partition resumes, before it is verified against the topic, and whether it
// is the one in the destination. That is the rule; FORMAT.md lists the exceptions, which are the cases below.
func (s start) choose() (from position.Position, stored bool) {
	sameTopic := s.stored.TopicID == s.topicID
	ahead := s.commit.offset > s.stored.Next
	var group bool
	switch by := s.commit.by; {
	case by == notCommitted:
		if s.Empty { // emptied, and the group was deleted
			return position.Position{}, false
		}
	case by == byNewest:
		group = !s.replaced && (!s.stored.Found || s.Empty)
	case by == byThis: // the destination has gone back in time if it is behind
	case s.PerProcess: // another process had the partition in between
		group = !s.stored.Found || !sameTopic || ahead
	case by == byOther: // a new table is filled; a renamed one is continued
		group = !s.stored.Found && (!s.Empty || s.newest)
	case !s.stored.Found:
		group = true
	case s.stored.Legacy: // the group is ahead if the destination has gone back, unless the topic was restored
		group = !sameTopic || s.Empty && !ahead
	default: // the operator skips records, or refills an emptied destination
		group = sameTopic && ahead || s.Empty
	}
	if group {
		return s.commit.position, false
	}
	return s.stored.Position, s.stored.Found
}

// assigned is the group's callback for new partitions. It returns the offsets at which they resume.
func (f *feed) assigned(
	ctx context.Context, offsets map[string]map[int32]kgo.Offset,
) (_ map[string]map[int32]kgo.Offset, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() {
		if err != nil && ctx.Err() == nil { // otherwise the next rebalance has begun, and repeats the call
			f.abort(err)
		}
	}()
	calls, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if f.destination, err = f.sink.Describe(calls); err != nil {
		return nil, err
	}
	commits, err := f.fetchCommits(calls)
	if err != nil {
		return nil, err
	}
	for topic, partitions := range offsets {
		if err := f.resume(calls, topic, partitions, commits); err != nil {
			return nil, err
		}
	}
	return offsets, nil
}

// resume takes over partitions of a topic, and sets their offsets.
func (f *feed) resume(
	ctx context.Context, topic string, offsets map[int32]kgo.Offset, commits map[position.Partition]commit,
) error {
	topicID, err := topicID(ctx, f.admin, topic)
	if err != nil {
		return err
	}
	stored, err := f.sink.Positions(ctx, topic, topicID)
	if err != nil {
		return err
	}
	s := start{Destination: f.destination, topicID: topicID, newest: f.Newest}
	for _, other := range stored {
		s.replaced = s.replaced || other.TopicID != topicID
	}
	from, fromStored := map[int32]position.Position{}, map[int32]bool{}
	for n := range offsets {
		s.stored, s.commit = stored[n], commits[position.Partition{Topic: topic, ID: n}]
		from[n], fromStored[n] = s.choose()
		f.reportStart(position.Partition{Topic: topic, ID: n}, s, from[n], fromStored[n])
	}
	resumed, err := f.tracker.Resume(ctx, topic, from)
	if err != nil {
		return err
	}
	var moves []Move
	for n, at := range resumed {
		p := &partition{id: position.Partition{Topic: topic, ID: n}, at: at, stored: stored[n]}
		f.owned[p.id], offsets[n] = p, kgo.NewOffset().At(at.Next).WithEpoch(-1)
		// The group is about to name this destination, and is then no longer a reason to deviate from its position.
		if !fromStored[n] {
			moves = append(moves, Move{p.id, p.stored, at})
		}
	}
	if err = f.commit(ctx, nil, moves); err != nil {
		maps.DeleteFunc(f.owned, func(id position.Partition, _ *partition) bool { // or the group would name it anyway
			_, isNew := offsets[id.ID]
			return isNew && id.Topic == topic
		})
	}
	return err
}

// reportStart reports a start that differs from where the destination or the group stopped.
func (f *feed) reportStart(p position.Partition, s start, from position.Position, stored bool) {
	logger := f.runner.o.Logger.With("connector", f.Name, "topic", p.Topic, "partition", p.ID, "offset", from.Next)
	_, durable := f.Sink.(PositionSink)
	switch {
	case durable && !s.stored.Found && s.commit.by == byOther && from.Next > 0:
		logger.Info("the sink's destination has no stored offset, so the sink resumes from the consumer group's " +
			"offset. Earlier records are not copied to this destination")
	case s.commit.by == byThis && s.commit.offset > from.Next && (!stored || from.TopicID == s.topicID):
		f.runner.events[f.Name].Report(position.Event{Kind: position.DestinationRewound, Topic: p.Topic,
			Partition: p.ID, From: s.commit.offset, To: from.Next})
	case !stored && s.stored.Found && s.commit.by != byOther && from.Next != s.stored.Next:
		logger.Warn("resuming from the consumer group's offset, not from the offset stored in the destination. The "+
			"group may have been reset, or the destination emptied",
			"stored", s.stored.Next)
	case stored && s.commit.by == byOperator && !s.stored.Legacy && s.commit.offset < from.Next:
		logger.Warn("ignoring a reset of the consumer group to an earlier offset, because the sink has already written " +
			"those records. To write them again, use an empty destination")
	}
}

// revoked is the group's callback for partitions that this process gives up.
func (f *feed) revoked(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	f.mu.Lock()
	f.flushBeforeRelease(partitions)
	err := f.commitGroup(ctx)
	f.mu.Unlock()
	if err != nil {
		f.runner.o.Logger.Debug("offsets not committed before a rebalance", "connector", f.Name, "error", err)
	}
	f.lost(ctx, client, partitions)
}

// lost is the group's callback for partitions that another process may already have.
func (f *feed) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.flushBeforeRelease(partitions)
	f.tracker.Forget(partitions)
	for topic, ids := range partitions {
		for _, n := range ids {
			delete(f.owned, position.Partition{Topic: topic, ID: n})
		}
	}
}

// verify checks that the destination still has its positions. A write does the same, but only for its own partitions.
func (f *feed) verify(ctx context.Context) error {
	topics := map[string]map[int32]Stored{}
	for id, p := range f.owned {
		if topics[id.Topic] == nil {
			stored, err := f.sink.Positions(ctx, id.Topic, p.at.TopicID)
			if err != nil {
				return err
			}
			topics[id.Topic] = stored
		}
		if now := topics[id.Topic][id.ID]; now.Metadata() != p.stored.Metadata() {
			return ErrPositionChanged
		}
	}
	return nil
}

// topicID returns the current id of a topic. It bypasses the client's cache.
func topicID(ctx context.Context, client *kgo.Client, topic string) (string, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err == nil && len(resp.Topics) != 1 {
		err = kerr.UnknownTopicOrPartition
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return "", fmt.Errorf("topic %s: %w", topic, err)
	}
	return kadm.TopicID(resp.Topics[0].TopicID).String(), nil
}

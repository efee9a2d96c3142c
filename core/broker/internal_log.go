package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/shard"
)

const (
	// loadBytes of an internal log are read at a time when a coordinator begins: a larger batch is read whole all the same.
	loadBytes = 1 << 20
	// replicaPoll is how often a coordinator's place looks for a replica that the metadata says is here: it opens without the metadata changing.
	replicaPoll = 50 * time.Millisecond
)

// errTopicGone is returned when the topic of a coordinator is no more.
var errTopicGone = errors.New("the topic was deleted")

// coordinatorNode is this node as its coordinators see it.
type coordinatorNode struct{ b *Broker }

// Topic returns a topic's id and number of partitions.
func (n coordinatorNode) Topic(name string) (coordinator.TopicID, int) {
	t := n.b.ctl.Image().Topic(name)
	if t == nil {
		return coordinator.TopicID{}, 0
	}
	return coordinator.TopicID(t.ID), len(t.Partitions)
}

// Changed returns a channel that is closed when the metadata have changed.
func (n coordinatorNode) Changed() <-chan struct{} { return n.b.ctl.Changed() }

// Lead waits until this node serves the partition. Terms are compared, never edges of leadership.
func (n coordinatorNode) Lead(ctx context.Context, topicID coordinator.TopicID, index int32) (coordinator.Log, error) {
	id := meta.TopicID(topicID)
	for ctx.Err() == nil {
		changed := n.b.ctl.Changed()
		topic := n.b.ctl.Image().TopicByID(id)
		if topic == nil {
			return nil, errTopicGone
		}
		p, g, ok := n.b.ctl.Local(id, index)
		if !ok {
			idle(ctx, changed, nil, n.expects(topic, index))
			continue
		}
		groupChanged := g.Changed()
		term, ok := g.Serving()
		if l := (&internalLog{b: n.b, part: p, raft: g, term: term}); ok && l.leads() {
			return l, nil
		}
		idle(ctx, changed, groupChanged, ok) // nobody tells when a freeze is taken back
	}
	return nil, ctx.Err()
}

// Leads tells whether this node leads the partition already and only does not know it yet.
func (n coordinatorNode) Leads(id coordinator.TopicID, index int32) bool {
	_, g, ok := n.b.ctl.Local(meta.TopicID(id), index)
	if !ok {
		return false
	}
	node, _, ok := g.Leader()
	return ok && node == n.b.self()
}

// expects tells whether this node is to have a replica of the partition.
func (n coordinatorNode) expects(topic *meta.Topic, index int32) bool {
	s := n.b.ctl.Image().Shard(topic.Partitions[index].Shard)
	return s != nil && slices.Contains(s.Nodes(), n.b.self())
}

// idle waits until this node may lead the partition; poll: without being told.
func idle(ctx context.Context, imageChanged, groupChanged <-chan struct{}, poll bool) {
	if poll {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, replicaPoll)
		defer cancel()
	}
	select {
	case <-ctx.Done():
	case <-imageChanged:
	case <-groupChanged:
	}
}

// internalLog is the log of a coordinator: a partition of an internal topic, in a term in which this node leads it.
type internalLog struct {
	b    *Broker
	part *partition.Partition
	raft *shard.Group
	term uint64
}

// Term is the shard's term.
func (l *internalLog) Term() uint64 { return l.term }

// Epoch is the partition's leader epoch in the term.
func (l *internalLog) Epoch() int32 { return l.part.LeaderEpoch(l.term) }

func (l *internalLog) leads() bool {
	term, ok := l.raft.Serving()
	return ok && term == l.term && !l.part.Frozen() && !l.part.Removed()
}

// Verify fails for a partition that is on its way to another shard: there may be another coordinator already.
func (l *internalLog) Verify(ctx context.Context) error {
	if err := l.raft.Verify(ctx); err != nil {
		return err
	}
	if !l.leads() {
		return coordinator.ErrNotCoordinator
	}
	return nil
}

// Wait returns when the term is over or the topic is gone.
func (l *internalLog) Wait(ctx context.Context) {
	for {
		changed, imageChanged := l.raft.Changed(), l.b.ctl.Changed()
		if !l.leads() || l.b.ctl.Image().TopicByID(l.part.Key().Topic) == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-imageChanged:
		}
	}
}

// Load reads the partition's log, one chunk at a time.
func (l *internalLog) Load(ctx context.Context, replay func(record.Batch) error) error {
	end := l.part.End()
	for offset := l.part.Start(); offset < end; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, err := l.loadChunk(offset, replay)
		if err != nil {
			return fmt.Errorf("read at %d: %w", offset, err)
		}
		offset = next
	}
	return nil
}

func (l *internalLog) loadChunk(offset int64, replay func(record.Batch) error) (next int64, err error) {
	chunk, err := l.part.Read(offset, loadBytes, false)
	if err != nil {
		return 0, err
	}
	defer chunk.Release()
	buf, err := chunk.Bytes()
	if err != nil {
		return 0, err
	}
	for len(buf) > 0 {
		var b record.Batch
		if b, buf, err = record.Next(buf); err != nil {
			return 0, err
		}
		if err := replay(b); err != nil {
			return 0, fmt.Errorf("batch at %d: %w", b.BaseOffset(), err)
		}
	}
	if chunk.Next() <= offset {
		return 0, fmt.Errorf("no batch: %w", record.ErrCorrupt)
	}
	return chunk.Next(), nil
}

// Append has no context: the shard answers every proposal when it loses the leadership or stops. The term is compared before the proposal: to get a record
// of this term into a later one, the node would have to lose the leadership and win it again between these two lines.
func (l *internalLog) Append(batches []byte) error {
	entry := partition.EncodeAppend([]partition.Append{{Key: l.part.Key(), Batches: batches}})
	result, err := l.propose(entry)
	if err != nil {
		return err
	}
	if r, ok := result.([]partition.AppendResult); ok && len(r) == 1 {
		return l.outcome(r[0].Err)
	}
	panic(fmt.Sprintf("BUG: appending to an internal topic returned an unexpected result (%T)", result))
}

// Bounds returns the first offset and the last stable one.
func (l *internalLog) Bounds() (start, stable int64) { return l.part.Start(), l.part.LastStable() }

// Cut makes the log start at an offset. A start is a log entry like any other, so replicas, catch-up and moves need to know nothing of it.
func (l *internalLog) Cut(start int64) error {
	result, err := l.propose(partition.EncodeStart([]partition.Start{{Key: l.part.Key(), Offset: start}}))
	if err != nil {
		return err
	}
	if r, ok := result.([]partition.StartResult); ok && len(r) == 1 {
		return l.outcome(r[0].Err)
	}
	panic(fmt.Sprintf("BUG: setting the log start offset returned an unexpected result (%T)", result))
}

// Producer returns where the partition is with a producer.
func (l *internalLog) Producer(id int64) (epoch int16, sequence int32) { return l.part.Producer(id) }

// Coordinator returns who has ended a producer's last transaction.
func (l *internalLog) Coordinator(producer int64) int32 { return l.part.Coordinator(producer).Epoch() }

// Transactions returns how many transactions the partition has open, and how many it takes.
func (l *internalLog) Transactions() (open, most int) {
	return l.part.OpenTransactions(), partition.MaxOpenTransactions
}

// propose returns what applying an entry answered.
func (l *internalLog) propose(entry []byte) (any, error) {
	if !l.leads() {
		return nil, coordinator.ErrNotCoordinator
	}
	result, err := l.raft.Propose(entry).Wait(context.Background())
	if err != nil {
		return nil, l.outcome(err)
	}
	if err, failed := result.(error); failed {
		return nil, l.outcome(err)
	}
	return result, nil
}

// outcome turns a lost leadership, and a partition that has gone elsewhere, into ErrNotCoordinator.
func (l *internalLog) outcome(err error) error {
	if err != nil && errorCode(err) == kcode.NotLeaderOrFollower {
		return coordinator.ErrNotCoordinator
	}
	return err
}

package broker

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/peer"
	"sluice/core/share"
)

func init() {
	registerPart("shares", func(b *Broker) (part, error) { return newShares(b), nil })
}

// sharePartitionsMax is how many partitions a node delivers to share groups, counted for each group. Whoever may read can make groups as he likes.
const sharePartitionsMax = 20_000

// shares are what a node does for share groups: it coordinates the positions of those in the partitions of __share_group_state that it leads, and delivers the records of all
// partitions that it leads. Who belongs to a group is known to the group's coordinator (groups).
type shares struct {
	*coordinator.Coordinators[share.Event]
	b       *Broker
	metrics *shareMetrics
	starts  chan *sharePartition
	stopped chan struct{} // closed when Run returns
	done    sharesDone
	mu      struct {
		sync.Mutex
		delivered map[shareKey]*sharePartition
		sessions  map[shareMember]*shareSession
	}
}

// shareMachine is a coordinator of positions with its counts.
type shareMachine = countedMachine[share.Event, share.Stats]

func newShares(b *Broker) *shares {
	s := &shares{b: b, starts: make(chan *sharePartition), stopped: make(chan struct{})}
	s.mu.delivered, s.mu.sessions = map[shareKey]*sharePartition{}, map[shareMember]*shareSession{}
	s.metrics = newShareMetrics(s)
	config := share.Config{
		TopicExists: func(id share.TopicID) bool { return b.ctl.Image().TopicByID(meta.TopicID(id)) != nil },
		Partitions:  s.partitionCount,
	}
	s.Coordinators = coordinator.New(coordinator.Options[share.Event]{
		Topic: meta.ShareTopic, Metrics: s.metrics.runtime, Node: coordinatorNode{b}, Now: b.opts.Now, Logger: b.log.With("component", "shares"),
		Machine: func(coordinator.Place) coordinator.Machine[share.Event] {
			return &shareMachine{counting: share.New(config), count: func(share.Stats, share.Stats) {}}
		},
		MetadataChanged: func() share.Event { return share.TopicsChanged{} },
	})
	handleShares[share.Open, share.OpenResponse](s)
	handleShares[share.Save, share.SaveResponse](s)
	handleShares[share.Describe, share.DescribeResponse](s)
	handleShares[share.Reset, share.SaveResponse](s)
	handleShares[share.Forget, share.SaveResponse](s)
	peer.Handle(b.ctl.Requests(), "share letter", func(_ context.Context, _ meta.NodeID, q *deadLetters) (struct{}, error) {
		return struct{}{}, s.keepLetters(q)
	})
	return s
}

// shares returns what the node does for share groups.
func (b *Broker) shares() *shares { return b.parts["shares"].(*shares) }

// partitionCount returns the number of partitions of a topic, 0 if the topic is unknown.
func (s *shares) partitionCount(id share.TopicID) int32 {
	if topic := s.b.ctl.Image().TopicByID(meta.TopicID(id)); topic != nil {
		return int32(len(topic.Partitions))
	}
	return 0
}

// sharing tells whether the cluster has the level for share groups.
func (b *Broker) sharing() bool { return b.ctl.Image().Level() >= meta.LevelShares }

// Run coordinates and delivers until ctx ends.
func (s *shares) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer close(s.stopped)
	var err error
	running.Go(func() { err = s.Coordinators.Run(ctx) })
	for {
		select {
		case <-ctx.Done():
			running.Wait()
			return err
		case p := <-s.starts:
			running.Go(func() { p.run(ctx) })
		}
	}
}

// handleShares answers a question about positions to other nodes.
func handleShares[Q share.Question, A any](s *shares) {
	var q Q
	peer.Handle(s.b.ctl.Requests(), shareQuestion(q), func(ctx context.Context, _ meta.NodeID, q *Q) (A, error) {
		return askSharesHere[A](ctx, s, *q)
	})
}

// shareQuestion is the name of a question between nodes: "share open".
func shareQuestion(q share.Question) string {
	_, name, _ := strings.Cut(fmt.Sprintf("%T", q), ".")
	return "share " + strings.ToLower(name)
}

// askShares asks the coordinator of a group's positions, wherever it is.
func askShares[A any](ctx context.Context, s *shares, q share.Question) (a A, err error) {
	topic, err := s.b.internalTopic(ctx, meta.ShareTopic)
	if err != nil {
		return a, err
	}
	id := topic.Partitions[coordinator.PartitionOf(q.Of(), len(topic.Partitions))].Shard
	s.b.awaitLeader(ctx, id)
	node, _, ok := s.b.ctl.LeaderOf(id)
	switch {
	case !ok:
		return a, coordinator.ErrNotCoordinator
	case node == s.b.self():
		return askSharesHere[A](ctx, s, q)
	}
	if err := s.b.ctl.Peers().Call(ctx, node, shareQuestion(q), q, &a); err != nil {
		return a, fmt.Errorf("ask for a position: %w", err)
	}
	return a, nil
}

// askSharesHere asks this node's coordinator. What is answered from the state alone is verified; what is written proves itself.
func askSharesHere[A any](ctx context.Context, s *shares, q share.Question) (a A, err error) {
	request := s.Ask(ctx, q.Of(), q.With)
	wait := request.WaitVerified
	if _, saves := q.(share.Save); saves {
		wait = request.Wait
	}
	answer, err := wait(ctx)
	if err != nil {
		return a, err
	}
	return answer.(A), nil
}

// deliver returns the delivery of a partition to a group, which this node has to lead. It may not have begun yet.
func (s *shares) deliver(ctx context.Context, group string, topic *meta.Topic, index int32) (*sharePartition, int16) {
	part, raft, code := s.b.leaderFor(topic, index)
	if code != kcode.None {
		return nil, code
	}
	term, ok := raft.Serving()
	if !ok {
		return nil, kcode.NotLeaderOrFollower
	}
	key := shareKey{group, part.Key()}
	s.mu.Lock()
	p := s.mu.delivered[key]
	if p != nil && p.log.term == term && !p.over() {
		s.mu.Unlock()
		return p, kcode.None
	}
	if len(s.mu.delivered) >= sharePartitionsMax {
		s.mu.Unlock()
		return nil, kcode.UnknownServerError // the one code after which clients go on and say so
	}
	p = newSharePartition(s, key, internalLog{b: s.b, part: part, raft: raft, term: term})
	s.mu.delivered[key] = p
	s.mu.Unlock()
	select {
	case s.starts <- p:
	case <-s.stopped:
		p.end()
	case <-ctx.Done():
		p.end()
	}
	return p, kcode.None
}

// forget takes a delivery that has ended out of the list.
func (s *shares) forget(p *sharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.delivered[p.key] == p {
		delete(s.mu.delivered, p.key)
	}
}

// of returns what is delivered to a group.
func (s *shares) of(group string) (list []*sharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, p := range s.mu.delivered {
		if key.group == group {
			list = append(list, p)
		}
	}
	return list
}

// WritePrometheus writes the metrics.
func (s *shares) WritePrometheus(w io.Writer) { s.metrics.set.WritePrometheus(w) }

// shareKey is a partition as one group gets it.
type shareKey struct {
	group     string
	partition partition.Key
}

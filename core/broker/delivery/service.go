// Package delivery delivers the records of the partitions that a node leads to share groups (KIP-932).
//
// It drives the state machines of package share: it reads the log, tracks share sessions, expires acquisition locks,
// saves each group's position at its share coordinator, and writes dead letters. An acknowledgement succeeds only after
// it is saved. State that was not saved is lost with the node, and the affected records are delivered again.
//
// Group membership is the job of package group. Encoding requests and responses is the job of the broker.
package delivery

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/replica"
	"sluice/core/share"
)

// partitionsMax limits the share-partitions of a node. Any client with read permission can create groups.
const partitionsMax = 20_000

// Broker is what the service needs from the broker.
type Broker interface {
	// Settings returns the current settings of a group.
	Settings(group string) Settings
	// SessionsMax returns group.share.max.share.sessions.
	SessionsMax() int
	// Leader returns the log of a partition that this node leads, or a Kafka error code.
	Leader(topic *meta.Topic, index int32) (Log, int16)
	// Coordinator returns the node that stores the positions of a group.
	Coordinator(ctx context.Context, group string) (meta.NodeID, error)
	// AutoCreate creates a topic with the cluster's defaults. It returns ErrNoTopic if automatic creation is disabled.
	AutoCreate(ctx context.Context, topic string) error
	// ErrorCode maps an error of a log to a Kafka error code.
	ErrorCode(err error) int16
}

// Log is a partition during one term in which this node leads it.
type Log interface {
	Partition() *partition.Partition
	Term() uint64
	// Epoch returns the partition's leader epoch.
	Epoch() int32
	// Leading reports whether the term continues.
	Leading() bool
	// Changed returns a channel that is closed when the leadership may have changed.
	Changed() <-chan struct{}
	// OffsetAt returns the first offset with a timestamp at or after t, or the end offset if there is none.
	OffsetAt(t time.Time) (int64, error)
	// Append writes record batches and returns when they are committed.
	Append(batches []byte) error
}

// Settings are the settings of a share group.
type Settings struct {
	share.Limits
	OffsetReset     string // share.auto.offset.reset
	ReadCommitted   bool   // only records of committed transactions are delivered
	Renew           bool   // members may renew their locks
	DeadLetterTopic string // empty if the group has none
	CopyRecords     bool   // dead letters contain the key, value and headers of the original record
}

// Options configure a Service. All fields are required.
type Options struct {
	Host   *replica.Host
	Broker Broker
	// Coordinators are the share coordinators of this node. The caller runs them.
	Coordinators *coordinator.Coordinators[share.Event]
	Logger       *slog.Logger
	Now          func() time.Time // the clock that by_duration offset resets refer to
}

// Service is the share delivery of one node. New starts nothing; Run owns all goroutines.
type Service struct {
	opts    Options
	metrics *serviceMetrics
	starts  chan *sharePartition
	stopped chan struct{} // closed when Run returns
	saves   atomic.Uint64 // numbers the saves of positions
	mu      struct {
		sync.Mutex
		partitions map[partitionKey]*sharePartition
		sessions   map[Member]*session
	}
}

// TopicPartition identifies a partition as share consumers do.
type TopicPartition struct {
	Topic meta.TopicID
	Index int32
}

// partitionKey identifies a share-partition.
type partitionKey struct {
	group string
	TopicPartition
}

// New returns a service, and registers its handlers for requests from other nodes.
func New(o Options) *Service {
	s := &Service{opts: o, starts: make(chan *sharePartition), stopped: make(chan struct{})}
	s.mu.partitions, s.mu.sessions = map[partitionKey]*sharePartition{}, map[Member]*session{}
	s.metrics = newMetrics(s)
	s.handlePositionRequests()
	s.handleDeadLetters()
	return s
}

// Run runs the share-partitions until ctx is done.
func (s *Service) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer close(s.stopped)
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-s.starts:
			running.Go(func() { p.run(ctx) })
		}
	}
}

// Counts returns the number of share-partitions and of share sessions.
func (s *Service) Counts() (partitions, sessions int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.partitions), len(s.mu.sessions)
}

// WritePrometheus writes the metrics of the service.
func (s *Service) WritePrometheus(w io.Writer) { s.metrics.set.WritePrometheus(w) }

// topic returns a topic by its id, or a Kafka error code.
func (s *Service) topic(id meta.TopicID) (*meta.Topic, int16) {
	if id.IsZero() {
		return nil, kcode.UnknownTopicOrPartition
	}
	if topic := s.opts.Host.Image().TopicByID(id); topic != nil {
		return topic, kcode.None
	}
	return nil, kcode.UnknownTopicID
}

// readableTopic is topic with a check of the client's permission.
func (s *Service) readableTopic(c Client, id meta.TopicID) (*meta.Topic, int16) {
	topic, code := s.topic(id)
	if code == kcode.None && !c.MayRead(topic.Name) {
		return nil, kcode.TopicAuthorizationFailed
	}
	return topic, code
}

// partition returns the share-partition of a group, and starts it if necessary. It may still be loading its position.
// This node must lead the partition.
func (s *Service) partition(
	ctx context.Context, group string, topic *meta.Topic, index int32,
) (*sharePartition, int16) {
	log, code := s.opts.Broker.Leader(topic, index)
	if code != kcode.None {
		return nil, code
	}
	key := partitionKey{group, TopicPartition{topic.ID, index}}
	s.mu.Lock()
	p := s.mu.partitions[key]
	if p != nil && p.log.Term() == log.Term() && !p.isClosed() {
		s.mu.Unlock()
		return p, kcode.None
	}
	if len(s.mu.partitions) >= partitionsMax {
		s.mu.Unlock()
		return nil, kcode.UnknownServerError // the only code that clients both report and retry
	}
	p = newSharePartition(s, key, topic.Name, log)
	s.mu.partitions[key] = p
	s.mu.Unlock()
	select {
	case s.starts <- p:
	case <-s.stopped:
		p.close()
	case <-ctx.Done():
		p.close()
	}
	return p, kcode.None
}

// remove forgets a closed share-partition, unless it has been replaced.
func (s *Service) remove(p *sharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.partitions[p.key] == p {
		delete(s.mu.partitions, p.key)
	}
}

// partitionsOf returns the share-partitions of a group.
func (s *Service) partitionsOf(group string) (list []*sharePartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, p := range s.mu.partitions {
		if key.group == group {
			list = append(list, p)
		}
	}
	return list
}

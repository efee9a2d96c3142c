package broker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/broker/delivery"
	"sluice/core/coordinator"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/share"
)

// shareSettings returns the current settings of a share group.
func (b *Broker) shareSettings(group string) delivery.Settings {
	s := b.groupSettings(group)
	deadLetterTopic := s.text("errors.deadletterqueue.topic.name")
	return delivery.Settings{
		Limits: share.Limits{
			Deliveries: int16(s.number("share.delivery.count.limit")),
			Locks:      s.number("share.partition.max.record.locks"),
			Lock:       s.ms("share.record.lock.duration.ms"),
			Letters:    deadLetterTopic != "",
		},
		OffsetReset:     s.text("share.auto.offset.reset"),
		ReadCommitted:   s.text("share.isolation.level") == "read_committed",
		Renew:           strings.EqualFold(s.text("share.renew.acknowledge.enable"), "true"),
		DeadLetterTopic: deadLetterTopic,
		CopyRecords:     strings.EqualFold(s.text("errors.deadletterqueue.copy.record.enable"), "true"),
	}
}

// shareBroker implements delivery.Broker.
type shareBroker struct{ b *Broker }

func (s shareBroker) Settings(group string) delivery.Settings { return s.b.shareSettings(group) }

func (s shareBroker) ErrorCode(err error) int16 { return errorCode(err) }

func (s shareBroker) SessionsMax() int {
	return s.b.opts.Properties.Int("group.share.max.share.sessions")
}

func (s shareBroker) Leader(topic *meta.Topic, index int32) (delivery.Log, int16) {
	part, raft, code := s.b.leaderFor(topic, index)
	if code != kcode.None {
		return nil, code
	}
	term, ok := raft.Serving()
	if !ok {
		return nil, kcode.NotLeaderOrFollower
	}
	return &shareLog{internalLog{b: s.b, part: part, raft: raft, term: term}}, kcode.None
}

func (s shareBroker) Coordinator(ctx context.Context, group string) (meta.NodeID, error) {
	topic, err := s.b.internalTopic(ctx, meta.ShareTopic)
	if err != nil {
		return meta.NoNode, err
	}
	shard := topic.Partitions[coordinator.PartitionOf(group, len(topic.Partitions))].Shard
	s.b.awaitLeader(ctx, shard)
	node, ok := s.b.ctl.RouteTo(shard)
	if !ok {
		return meta.NoNode, coordinator.ErrNotCoordinator
	}
	return node, nil
}

func (s shareBroker) AutoCreate(ctx context.Context, topic string) error {
	if !s.b.autoCreates(s.b.ctl.Image()) {
		return delivery.ErrNoTopic
	}
	if code := s.b.autoCreate(ctx, []string{topic})[topic]; code != kcode.None {
		return fmt.Errorf("create topic %s automatically: %s", topic, kcode.Name(code))
	}
	return nil
}

// shareLog implements delivery.Log.
type shareLog struct{ internalLog }

func (l *shareLog) Partition() *partition.Partition { return l.part }
func (l *shareLog) Leading() bool                   { return l.leads() }
func (l *shareLog) Changed() <-chan struct{}        { return l.raft.Changed() }

func (l *shareLog) OffsetAt(t time.Time) (int64, error) {
	end := l.part.End()
	found, err := lookup(l.part, max(t.UnixMilli(), 0), end)
	if found.offset < 0 {
		return end, err
	}
	return found.offset, err
}

// shareClient implements delivery.Client.
type shareClient struct {
	b *Broker
	r *kafka.Request
}

func (c shareClient) Conn() delivery.Conn  { return c.r.Conn }
func (c shareClient) Meter() (stop func()) { return c.b.quotas.working(c.r.Conn) }

func (c shareClient) MayRead(topic string) bool {
	return c.b.may(c.r, toRead, kmsg.ACLResourceTypeTopic, topic)
}

func (c shareClient) ResponseBytes() int64 {
	return min(int64(fetchBytesMax), c.r.Conn.AnswerBytes(), c.b.quotas.answerBytes(c.r))
}

func (c shareClient) Wait(ctx context.Context, changes []<-chan struct{}, timeout <-chan time.Time) (bool, bool) {
	w := &waiters{changes: changes, timeout: timeout, done: ctx.Done(), stopping: c.r.Conn.Stopping()}
	changed := w.wait()
	return changed, !changed && w.ended()
}

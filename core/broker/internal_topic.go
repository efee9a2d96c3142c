package broker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/shard"
)

// internalTopic returns a topic of the coordinators, which is created on its first use.
func (b *Broker) internalTopic(ctx context.Context, name string) (*meta.Topic, error) {
	return b.internalTopicOf(ctx, name, b.ctl.Defaults().OffsetsPartitions)
}

func (b *Broker) internalTopicOf(ctx context.Context, name string, partitions int32) (*meta.Topic, error) {
	if t := b.ctl.Image().Topic(name); t != nil {
		return t, nil
	}
	select {
	case b.internal <- struct{}{}:
		defer func() { <-b.internal }()
	case <-ctx.Done():
		return nil, fmt.Errorf("create %s: %w", name, ctx.Err())
	}
	if t := b.ctl.Image().Topic(name); t != nil {
		return t, nil
	}
	err := b.makeOwnTopic(ctx, meta.NewTopic{
		Name: name, Partitions: partitions,
		ReplicationFactor: b.internalReplication(b.ctl.Image()),
		Configs: map[string]string{
			"cleanup.policy": "compact", "compression.type": "producer", "segment.bytes": "104857600",
		},
	})
	if err != nil {
		return nil, err
	}
	t := b.ctl.Image().Topic(name)
	if t == nil {
		return nil, fmt.Errorf("create %s: %w", name, shard.ErrUnknown)
	}
	return t, nil
}

// internalReplication returns the replication factor of the coordinators' topics. As in Kafka, a low default for
// ordinary topics does not apply: it would make every group and transaction depend on one node.
func (b *Broker) internalReplication(image *meta.Image) int16 {
	return max(b.ctl.Defaults().ReplicationFactor, int16(min(replicationDefaultMax, len(image.Nodes()))), 1)
}

// makeOwnTopic creates an internal topic unless it exists. A refusal is logged as well as returned: most clients drop the reason and ask again in silence.
func (b *Broker) makeOwnTopic(ctx context.Context, t meta.NewTopic) error {
	refused := b.ctl.CreateTopics(ctx, []meta.NewTopic{t}, false)[0].Err
	if refused == nil || refused.Code == kcode.TopicAlreadyExists {
		return nil
	}
	if ctx.Err() == nil && refused.Code != kcode.RequestTimedOut && b.unmade.due(t.Name, time.Now()) {
		b.log.Warn("cannot create internal topic", "topic", t.Name, "reason", refused.Message)
	}
	return fmt.Errorf("create %s: %w", t.Name, refused)
}

// unmadeLogInterval is the least time between two log lines about one internal topic. Clients ask for it several times a second.
const unmadeLogInterval = time.Minute

// unmadeTopics remembers when the refusal of each internal topic was last logged.
type unmadeTopics struct {
	mu     sync.Mutex
	logged map[string]time.Time
}

// due tells whether a refusal is to be logged now.
func (u *unmadeTopics) due(name string, now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if last, ok := u.logged[name]; ok && now.Sub(last) < unmadeLogInterval {
		return false
	}
	if u.logged == nil {
		u.logged = make(map[string]time.Time)
	}
	u.logged[name] = now
	return true
}

package consume

import (
	"context"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
)

// OnBrokerConnect has the monitor verify what was read: a core that was rolled back is reached over a new connection.
func (r *consumer) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.mu.topics {
		for _, p := range t.parts {
			if p.last != nil && p.unverified.Next == 0 {
				p.unverified = topiclog.MarkOf(p.last)
				r.refreshSoon()
			}
		}
	}
}

// verify checks the unverified marks of a topic. After an error, the next refresh tries again.
func (r *consumer) verify(ctx context.Context, found kadm.TopicDetail) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.mu.topics[found.Topic]
	for id := range found.Partitions {
		p := t.parts[id]
		if p == nil || p.unverified.Next == 0 || t.id != found.ID {
			continue
		}
		mark := p.unverified // it does not change until it is cleared
		r.mu.Unlock()
		reason, err := r.logOf(found, id).Verify(ctx, mark)
		r.mu.Lock()
		if err != nil {
			continue
		}
		p.unverified, t.rolledBack = topiclog.Mark{}, t.rolledBack || reason == topiclog.RolledBack
	}
}

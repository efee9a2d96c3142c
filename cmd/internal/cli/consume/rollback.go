package consume

import (
	"context"
	"net"
	"slices"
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
			if p.last == nil {
				continue
			}
			// An earlier mark that is still pending says nothing about the records that were read after it.
			if mark := topiclog.MarkOf(p.last); !slices.Contains(p.unverified, mark) {
				p.unverified = append(p.unverified, mark)
			}
			r.refreshSoon()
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
		if p == nil || t.id != found.ID {
			continue
		}
		marks := p.unverified
		p.unverified = nil // a connection that is made meanwhile adds its mark again
		for _, mark := range marks {
			r.mu.Unlock()
			reason, err := r.logOf(found, id).Verify(ctx, mark)
			r.mu.Lock()
			if err != nil && !slices.Contains(p.unverified, mark) {
				p.unverified = append(p.unverified, mark)
			}
			t.rolledBack = t.rolledBack || reason == topiclog.RolledBack
		}
	}
}

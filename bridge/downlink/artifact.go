package downlink

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/artifact"
)

// FindArtifact is artifact.Find on the link's cluster.
func (l *Link) FindArtifact(ctx context.Context, ref string) (m artifact.Manifest, err error) {
	err = l.cluster.withOwnClient(func(kafka *kgo.Client) (err error) {
		m, err = artifact.Find(ctx, kafka, ref)
		return err
	})
	return m, err
}

// ReadArtifact is artifact.Read on the link's cluster.
func (l *Link) ReadArtifact(ctx context.Context, m artifact.Manifest, first int64, take func([]byte) error) error {
	return l.cluster.withOwnClient(func(kafka *kgo.Client) error { return artifact.Read(ctx, kafka, m, first, take) })
}

// withOwnClient calls fn with a temporary client. On the shared one, a fetch would wait behind the long poll.
func (c *cluster) withOwnClient(fn func(*kgo.Client) error) error {
	c.mu.Lock()
	connect := c.connect
	c.mu.Unlock()
	kafka, err := connect()
	if err != nil {
		return err
	}
	defer kafka.Close()
	return fn(kafka)
}

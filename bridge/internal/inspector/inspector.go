// Package inspector provides the Kafka client with which a bridge's components inspect topics. A client that sends
// metadata requests keeps a connection to every node, so the components share one.
//
// The client is only for reads to which a node responds at once: metadata, offsets, and fetches that do not wait. A
// long poll or a blocked produce would delay the other components, and so needs a client of its own.
package inspector

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/health"
)

const (
	// responseBytesMax is above the largest batch that a topic accepts.
	responseBytesMax = 128 << 20
	// retryPause is short, because the next attempt usually goes to another node.
	retryPause = 50 * time.Millisecond
	// spareRetries are in addition to one for each bootstrap address. The components take turns in one rotation over
	// the nodes, so a request may meet a stopped node more than once.
	spareRetries = 3
	// readTimeout is how long Read uses the shared client. That is far longer than a poll of a healthy cluster takes.
	readTimeout = 2 * time.Second
)

// New returns a client, which has opened no connection yet.
func New(brokers []string, connection []kgo.Opt) (*kgo.Client, error) {
	return client.New(brokers, "sluice-position", connection, kgo.DisableClientMetrics(),
		kgo.RequestRetries(len(brokers)+spareRetries), kgo.BrokerMaxReadBytes(responseBytesMax),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }))
}

// Read calls read with a client from New, unless that is nil. If the read fails or takes long, it is repeated with the
// component's own client, whose retries and timeouts then decide. A denial is final, because each one is audited.
//
// The first read uses the own client, so that this knows all nodes when it has to write while a bootstrap node is down.
func Read(ctx context.Context, opened, own *kgo.Client, read func(context.Context, *kgo.Client) error) error {
	if opened != nil && len(own.DiscoveredBrokers()) > 0 {
		within, cancel := context.WithTimeout(ctx, readTimeout)
		err := read(within, opened)
		if cancel(); err == nil || ctx.Err() != nil || health.Denied(err) {
			return err
		}
	}
	return read(ctx, own)
}

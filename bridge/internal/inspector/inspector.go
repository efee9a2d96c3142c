// Package inspector provides the Kafka client with which a bridge's components inspect topics. A client that sends
// metadata requests keeps a connection to every node, so the components share one.
//
// The client is only for reads to which a node responds at once: metadata, offsets, and fetches that do not wait. A
// long poll or a blocked produce would delay the other components, and so needs a client of its own.
package inspector

import (
	"context"
	"sync"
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

// shared is an option that changes nothing in a client. It has a client while that has users.
type shared struct {
	kgo.Opt

	mu     sync.Mutex
	client *kgo.Client
	users  int
}

// Share returns a connection option for one cluster. All calls of Open whose last option it is get the same client.
// Options that extend those, for example with other credentials, therefore never do.
func Share() kgo.Opt { return &shared{Opt: kgo.WithHooks()} }

// Open returns a client, which has opened no connection if it is new. Call release instead of closing it.
func Open(brokers []string, connection []kgo.Opt) (_ *kgo.Client, release func(), err error) {
	s := new(shared)
	if n := len(connection); n > 0 {
		if last, ok := connection[n-1].(*shared); ok {
			s = last
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users == 0 {
		s.client, err = client.New(brokers, "sluice-position", connection, kgo.DisableClientMetrics(),
			kgo.RequestRetries(len(brokers)+spareRetries), kgo.BrokerMaxReadBytes(responseBytesMax),
			kgo.RetryBackoffFn(func(int) time.Duration { return retryPause }))
		if err != nil {
			return nil, nil, err
		}
	}
	s.users++
	return s.client, sync.OnceFunc(s.release), nil
}

func (s *shared) release() {
	s.mu.Lock()
	last := s.client
	s.users--
	unused := s.users == 0
	s.mu.Unlock()
	if unused {
		last.Close()
	}
}

// Read calls read with a client from Open, unless that is nil. If the read fails or takes long, it is repeated with the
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

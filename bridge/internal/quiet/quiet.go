// Package quiet keeps an idle Kafka client from opening connections.
//
// franz-go refreshes its metadata at least once an hour, and has no option to disable that. Each refresh costs an idle
// gateway a TLS handshake, although its clients send single requests and look up their leaders themselves.
package quiet

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// refreshEvery is the longest interval that franz-go accepts. It also separates the retries of a failed refresh.
const refreshEvery = time.Hour

var errIdle = errors.New("the Kafka client is idle and does not refresh its metadata")

// Gate decides whether a client may dial in its own context. That context is also used to look up brokers and
// coordinators, so the gate must be held during a request that may need such a lookup. The zero value is closed.
type Gate struct{ holders atomic.Int32 }

type gateKey struct{}

// Options returns the options of a client that obeys the gate. Its dialer must call [Check].
func (g *Gate) Options() []kgo.Opt {
	return []kgo.Opt{
		kgo.WithContext(context.WithValue(context.Background(), gateKey{}, g)),
		kgo.MetadataMaxAge(refreshEvery), kgo.MetadataMinAge(refreshEvery),
	}
}

// Hold keeps the gate open until Release.
func (g *Gate) Hold() { g.holders.Add(1) }

// Release ends one Hold.
func (g *Gate) Release() { g.holders.Add(-1) }

// Check returns an error if ctx is a client's own context and its gate is closed.
func Check(ctx context.Context) error {
	g, own := ctx.Value(gateKey{}).(*Gate)
	if own && g.holders.Load() == 0 {
		return errIdle
	}
	return nil
}

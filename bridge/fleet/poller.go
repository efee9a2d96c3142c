package fleet

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/quiet"
)

// pollerIdle is below the 10 minutes after which a broker closes an idle connection.
const pollerIdle = 9 * time.Minute

// Poller keeps a session open between polls, because a TLS handshake costs as many bytes as thirty polls. It sends
// nothing to keep the connection alive. It is not safe for concurrent use.
type Poller struct {
	brokers []string
	options []kgo.Opt // their dialer remembers that the clock is wrong
	gate    quiet.Gate
	known   *Directory
	session *Session // nil until the next poll
}

// NewPoller opens no connection yet.
func NewPoller(brokers []string, options []kgo.Opt) *Poller {
	p := &Poller{brokers: brokers}
	p.options = slices.Concat(p.gate.Options(), []kgo.Opt{kgo.ConnIdleTimeout(pollerIdle)}, options)
	return p
}

// Poll calls exchange. A router or a restart may have ended the open connection, so after a failure on that one it
// calls exchange again, on a new one.
func (p *Poller) Poll(ctx context.Context, exchange func(context.Context, *Session) error) error {
	p.gate.Hold()
	defer p.gate.Release()
	reused := p.session != nil
	err := p.attempt(ctx, exchange)
	if err != nil && reused && ctx.Err() == nil {
		return p.attempt(ctx, exchange)
	}
	return err
}

func (p *Poller) attempt(ctx context.Context, exchange func(context.Context, *Session) error) (err error) {
	if p.session == nil {
		p.session, err = Dial(p.brokers, p.known, p.options...)
		if err != nil {
			return err
		}
	}
	p.session.wrote = false
	err = exchange(ctx, p.session)
	if err != nil {
		p.known = p.session.Known().Stale()
		p.Close()
	}
	return err
}

// Close ends the connections.
func (p *Poller) Close() {
	if p.session != nil {
		p.session.Close()
		p.session = nil
	}
}

package kafka

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"runtime"

	"sluice/core/revocation"
)

// newHandshakes returns a semaphore that limits TLS handshakes to half of the processors, so that clients are served
// while thousands reconnect.
func newHandshakes() chan struct{} { return make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)) }

// greeting is a connection below TLS. While the handshake goes on, all between a read and the next read or write is work for it, and waits for a place. A client that is
// slow to answer keeps none.
type greeting struct {
	net.Conn
	places  chan struct{}
	ctx     context.Context // of the handshake; nil before and after it
	working bool
}

func (g *greeting) Read(p []byte) (int, error) {
	if g.ctx == nil {
		return g.Conn.Read(p)
	}
	g.rest()
	n, err := g.Conn.Read(p)
	if n > 0 {
		select {
		case g.places <- struct{}{}:
			g.working = true
		case <-g.ctx.Done():
			return 0, context.Cause(g.ctx)
		}
	}
	return n, err
}

func (g *greeting) Write(p []byte) (int, error) {
	if g.ctx != nil {
		g.rest()
	}
	return g.Conn.Write(p)
}

func (g *greeting) rest() {
	if g.working {
		<-g.places
		g.working = false
	}
}

// handshake does TLS's, when the connection has it.
func (c *Conn) handshake(ctx context.Context) error {
	tc, ok := c.nc.(*tls.Conn)
	if !ok {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	g := tc.NetConn().(*greeting)
	g.ctx = limited
	err := tc.HandshakeContext(limited)
	g.rest()
	g.ctx = nil
	if err != nil {
		return fmt.Errorf("%w: %w", errHandshake, err)
	}
	if c.listener.Divert != nil && tc.ConnectionState().NegotiatedProtocol != "" {
		c.listener.Divert(ctx, tc)
		return io.EOF
	}
	return c.listener.Revocations.Watch(c, revocation.Peer{Listener: c.ListenerName, State: tc.ConnectionState(), Remote: c.RemoteAddr, End: c.revoke})
}

// revoke ends the connection because the client's certificate was taken back.
func (c *Conn) revoke() {
	c.revoked.Store(true)
	closeSocket(c.nc)
}

// TLSState returns the outcome of the TLS handshake, or the zero value for a connection without TLS.
func (c *Conn) TLSState() tls.ConnectionState {
	if tc, ok := c.nc.(*tls.Conn); ok {
		return tc.ConnectionState()
	}
	return tls.ConnectionState{}
}

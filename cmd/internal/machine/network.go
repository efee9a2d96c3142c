package machine

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// DialFunc opens a connection.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Listen and Dial are nil, except while a test runs a site in simulated time. They then replace the operating system's
// network for nodes, gateways, bridges, connectors and commands.
var (
	Listen func(addr string) (net.Listener, error)
	Dial   DialFunc
)

// Simulated reports whether a test has replaced the network and the clock. A simulated machine has no signals.
func Simulated() bool { return Dial != nil }

// Dialer returns a function that connects within timeout, with TLS unless config is nil. A timeout of 0 is no limit.
func Dialer(timeout time.Duration, config *tls.Config) DialFunc {
	plain := &net.Dialer{Timeout: timeout}
	switch {
	case Simulated():
		return simulatedDialer(timeout, config)
	case config != nil:
		return (&tls.Dialer{NetDialer: plain, Config: config}).DialContext
	}
	return plain.DialContext
}

// simulatedDialer does what tls.Dialer does, whose network cannot be replaced.
func simulatedDialer(timeout time.Duration, config *tls.Config) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if timeout != 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		raw, err := Dial(ctx, network, addr)
		if err != nil || config == nil {
			return raw, err
		}
		named := config.Clone()
		if named.ServerName == "" {
			named.ServerName, _, _ = net.SplitHostPort(addr) // Dial has accepted the address
		}
		conn := tls.Client(raw, named)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return conn, nil
	}
}

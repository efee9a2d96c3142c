package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/core/tlsfile"
)

// handshakeTimeout allows for several KB of certificates at 20 kbit/s, and a few round trips.
const handshakeTimeout = 30 * time.Second

// secure performs the TLS handshake on c, and closes c if it fails.
func (d *Dialer) secure(ctx context.Context, c *connection, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	secured := tls.Client(c, d.configure(d.TLS(host)))
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	if err := secured.HandshakeContext(ctx); err != nil {
		d.checkClock(err)
		return nil, errors.Join(fmt.Errorf("TLS handshake with %s: %w", addr, err), c.Close())
	}
	if chain := secured.ConnectionState().PeerCertificates; len(chain) > 0 && tlsfile.FromGatewayCA(chain[0]) {
		return nil, errors.Join(fmt.Errorf("TLS handshake with %s: %w", addr, tlsfile.ErrGatewayOnly), c.Close())
	}
	return &tlsConnection{Conn: secured}, nil
}

// tlsConnection reports why a server rejected the client's certificate. In TLS 1.3 the client's handshake ends before
// the server verifies it, so the server's alert can be unread when the first write fails with a broken pipe.
type tlsConnection struct {
	*tls.Conn
	reading atomic.Bool // a reader exists, and receives any alert
}

func (c *tlsConnection) Read(b []byte) (int, error) {
	c.reading.Store(true)
	return c.Conn.Read(b)
}

func (c *tlsConnection) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if (errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)) && !c.reading.Load() {
		// The connection is closed, so this returns at once.
		if _, alert := c.Conn.Read(make([]byte, 1)); IsRejected(alert) {
			return n, alert
		}
	}
	return n, err
}

// configure enables session resumption, which saves several KB per connection. Changed CAs reset the session cache.
func (d *Dialer) configure(c *tls.Config) *tls.Config {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.sessions == nil || d.mu.roots != c.RootCAs {
		d.mu.roots, d.mu.sessions = c.RootCAs, tls.NewLRUClientSessionCache(0)
	}
	c = c.Clone()
	c.ClientSessionCache, c.Time = d.mu.sessions, d.now
	return c
}

// checkClock detects a certificate that was rejected because the local clock is behind. The cluster may be such a
// gateway's only time source, so the next connection validates the certificate as of its NotBefore date. Issuer and
// name are verified as usual; expiry is not detected until the clock is set.
func (d *Dialer) checkClock(err error) {
	var invalid x509.CertificateInvalidError
	if !errors.As(err, &invalid) || invalid.Reason != x509.Expired || !time.Now().Before(invalid.Cert.NotBefore) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if from := invalid.Cert.NotBefore; from.After(d.mu.since) { // each attempt advances past one certificate of the chain
		d.mu.since = from
	}
}

// now is the time at which certificates are validated.
func (d *Dialer) now() time.Time {
	now := time.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	if now.Before(d.mu.since) {
		return d.mu.since
	}
	return now
}

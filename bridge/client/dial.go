package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"sluice/bridge/internal/quiet"
)

const (
	dialTimeout = 10 * time.Second
	// deadAfter is how long sent data may stay unacknowledged. A modem that changes its cell is silent for seconds.
	deadAfter = 15 * time.Second
	// A router may have dropped a connection that was silent for staleAfter. The first write to such a connection
	// must be acknowledged within staleDeadAfter.
	staleAfter     = 30 * time.Second
	staleDeadAfter = 5 * time.Second
	// probeEvery is the TCP keepalive interval while a response is pending. Idle connections are not probed, because
	// each probe costs bytes.
	probeEvery = 5 * time.Second
	// longPollProbeAfter replaces probeEvery as the silence before the first probe on a connection for long polls,
	// where a response is always pending. It also keeps routers from dropping the connection.
	longPollProbeAfter = time.Minute
	// receiveBuffer limits the data in flight when the uplink truncates a response.
	receiveBuffer = 16 << 10
)

// Dialer opens connections over links that are slow, unreliable and billed by the byte. The zero value dials plain TCP.
type Dialer struct {
	// TLS returns the configuration for a connection to a host; nil for plaintext.
	TLS func(host string) *tls.Config
	// Open replaces the network, in tests and for a [Proxy].
	Open func(ctx context.Context, network, addr string) (net.Conn, error)

	sent, received atomic.Int64
	roundTrip      atomic.Int64 // ns

	mu struct {
		sync.Mutex
		open     map[*connection]struct{}
		roots    *x509.CertPool // the CAs that the cached sessions were verified with
		sessions tls.ClientSessionCache
		since    time.Time         // the latest NotBefore of a rejected certificate
		expired  *x509.Certificate // the gateway's own, while the local clock is taken to be ahead
	}
}

// Sent returns the bytes written to all connections, without TCP and IP headers.
func (d *Dialer) Sent() int64 { return d.sent.Load() }

// Received returns the bytes read from all connections, without TCP and IP headers.
func (d *Dialer) Received() int64 { return d.received.Load() }

// RoundTrip returns the duration of the last TCP handshake.
func (d *Dialer) RoundTrip() time.Duration { return time.Duration(d.roundTrip.Load()) }

type longPollsKey struct{}

// ForLongPolls returns a context for requests that the server holds for minutes. A connection that is opened for such
// a request is probed rarely.
func ForLongPolls(ctx context.Context) context.Context {
	return context.WithValue(ctx, longPollsKey{}, true)
}

func firstProbe(ctx context.Context) time.Duration {
	if ctx.Value(longPollsKey{}) != nil {
		return longPollProbeAfter
	}
	return probeEvery
}

func openTCP(ctx context.Context, network, addr string) (net.Conn, error) {
	return (&net.Dialer{Timeout: dialTimeout, KeepAlive: -1, Control: limitReceive}).DialContext(ctx, network, addr)
}

// Dial opens a connection. It is meant for kgo.Dialer.
func (d *Dialer) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := quiet.Check(ctx); err != nil {
		return nil, err
	}
	open := d.Open
	if open == nil {
		open = openTCP
	}
	began := time.Now()
	raw, err := open(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	d.roundTrip.Store(int64(time.Since(began)))
	c := &connection{Conn: raw, d: d}
	c.lastRead.Store(time.Now().UnixNano())
	if tcp, ok := raw.(*net.TCPConn); ok {
		c.tcp = tcp
		tune(tcp, firstProbe(ctx))
		setUserTimeout(tcp, deadAfter)
	}
	d.mu.Lock()
	if d.mu.open == nil {
		d.mu.open = map[*connection]struct{}{}
	}
	d.mu.open[c] = struct{}{}
	d.mu.Unlock()
	if d.TLS == nil {
		return c, nil
	}
	return d.secure(ctx, c, addr)
}

// connection is a TCP connection whose deadlines are extended while bytes move, so that a deadline limits the time
// without progress. A request of 700 KB takes 90 s at 64 kbit/s and would never arrive within a fixed 30 s.
type connection struct {
	net.Conn
	tcp *net.TCPConn // nil in some tests
	d   *Dialer

	read, write  deadline
	lastRead     atomic.Int64 // Unix ns
	shortTimeout atomic.Bool  // staleDeadAfter applies until the next read
}

// silence returns the time since the last read.
func (c *connection) silence() time.Duration { return time.Since(time.Unix(0, c.lastRead.Load())) }

// Close is called by the client library, and when another connection turns out to be dead.
func (c *connection) Close() error {
	c.d.mu.Lock()
	delete(c.d.mu.open, c)
	c.d.mu.Unlock()
	return c.Conn.Close()
}

// closeIdle closes the idle connections after c was found dead. A link that was re-established has dropped them too,
// and detecting that one connection at a time is slow.
func (d *Dialer) closeIdle(c *connection) {
	d.mu.Lock()
	var idle []*connection
	for other := range d.mu.open {
		if other != c && other.read.idle() && other.write.idle() && other.silence() > staleDeadAfter {
			idle = append(idle, other)
		}
	}
	d.mu.Unlock()
	for _, other := range idle {
		_ = other.Close() // the client library opens another one when it needs it
	}
}

// deadline is one direction's deadline.
type deadline struct {
	mu     sync.Mutex
	set    func(time.Time) error
	at     time.Time     // as it was set; zero = none
	wait   time.Duration // without progress; 0 = no deadline, or one that has passed when it was set
	unsent int           // bytes that the other end had not acknowledged at the last check
}

func (c *connection) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline is called before a response is read, and with the zero time after it.
func (c *connection) SetReadDeadline(t time.Time) error {
	if c.tcp != nil {
		_ = c.tcp.SetKeepAlive(!t.IsZero()) // without it a dead peer is noticed later, at the deadline
	}
	return c.read.until(t, c.unsent(), c.Conn.SetReadDeadline)
}

func (c *connection) SetWriteDeadline(t time.Time) error {
	return c.write.until(t, c.unsent(), c.Conn.SetWriteDeadline)
}

// unsent returns the number of unacknowledged bytes.
func (c *connection) unsent() int {
	if c.tcp == nil {
		return 0
	}
	return unconfirmed(c.tcp)
}

func (p *deadline) until(t time.Time, unsent int, set func(time.Time) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set, p.at, p.unsent, p.wait = set, t, unsent, 0
	if !t.IsZero() {
		p.wait = max(0, time.Until(t))
	}
	return set(t)
}

// idle reports whether no deadline is set, so that no response is pending.
func (p *deadline) idle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.at.IsZero()
}

// interrupted reports whether the deadline had passed when it was set.
func (p *deadline) interrupted() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.wait == 0
}

// extend renews the deadline if bytes have moved, and reports whether it did. A deadline set to interrupt is kept.
func (p *deadline) extend(moved bool, unsent int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	moved = moved || unsent < p.unsent
	p.unsent = unsent
	return moved && p.wait > 0 && p.set(time.Now().Add(p.wait)) == nil
}

func (c *connection) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		c.d.received.Add(int64(n))
		if n > 0 {
			c.lastRead.Store(time.Now().UnixNano())
			c.read.extend(true, c.unsent())
			if c.shortTimeout.CompareAndSwap(true, false) {
				setUserTimeout(c.tcp, deadAfter)
			}
			return n, err
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) || !c.read.extend(false, c.unsent()) {
			return n, c.failed(err, &c.read)
		}
	}
}

// failed closes idle connections if err shows that the peer is unreachable.
func (c *connection) failed(err error, d *deadline) error {
	if errors.Is(err, syscall.ETIMEDOUT) || errors.Is(err, os.ErrDeadlineExceeded) && !d.interrupted() {
		c.d.closeIdle(c)
	}
	return err
}

func (c *connection) Write(b []byte) (written int, err error) {
	if c.tcp != nil && c.silence() > staleAfter && c.shortTimeout.CompareAndSwap(false, true) {
		setUserTimeout(c.tcp, staleDeadAfter)
	}
	for {
		n, err := c.Conn.Write(b[written:])
		c.d.sent.Add(int64(n))
		written += n
		if !errors.Is(err, os.ErrDeadlineExceeded) || !c.write.extend(n > 0, c.unsent()) {
			return written, c.failed(err, &c.write)
		}
	}
}

package listener

import (
	"errors"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/wait"
)

const (
	// unauthenticatedShare is the part of all connections that may belong to clients that have not logged in yet, so that they do not keep the others out.
	unauthenticatedShare = 4
	// unauthenticatedMin is for gateways that allow few connections: their devices come back all at once, too.
	unauthenticatedMin = 64
	// unauthenticatedGrace is how long such a connection is never closed for another one from the same address. On a poor link a handshake takes seconds.
	unauthenticatedGrace = 5 * time.Second
	// handshakeBytesMax is above what a client sends in TLS's handshake: four certificates with the largest keys of today have 23 KB.
	handshakeBytesMax = 32 << 10
)

// handshakes has a place for each processor that may work on handshakes of TLS: half of them, so that messages go on while a thousand devices come back.
var handshakes = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2))

// Limiter bounds what clients cost that have not logged in yet. A server has one for all of its listeners, and says by Secured and LoggedIn how far a client is.
type Limiter struct {
	most    int
	evicted func(net.Addr) // is told of connections that were closed for others

	mu struct {
		sync.Mutex
		count int
		hosts map[string]map[*Conn]struct{}
		left  wait.Notifier // one of them has authenticated or closed
	}
}

// NewLimiter returns a limiter for a server with that many connections in all.
func NewLimiter(connections int, evicted func(net.Addr)) *Limiter {
	l := &Limiter{most: max(connections/unauthenticatedShare, unauthenticatedMin), evicted: evicted}
	l.mu.hosts = map[string]map[*Conn]struct{}{}
	return l
}

// Unauthenticated is the number of clients that have not logged in.
func (l *Limiter) Unauthenticated() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.count
}

// Listener returns a listener whose connections are limited. secure: clients begin with TLS's handshake. Where there are too many of them, others wait with the system.
func (l *Limiter) Listener(inner net.Listener, secure bool) net.Listener {
	return &limited{Listener: inner, limiter: l, secure: secure, closed: make(chan struct{})}
}

type limited struct {
	net.Listener
	limiter *Limiter
	secure  bool
	once    sync.Once
	closed  chan struct{}
}

// Accept implements net.Listener.
func (l *limited) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: nc, limiter: l.limiter, host: hostOf(nc.RemoteAddr()), since: time.Now(), gone: make(chan struct{})}
	c.secured.Store(!l.secure)
	if proxied, ok := nc.(interface{ IsBalancersOwn() bool }); ok {
		c.urgent = proxied.IsBalancersOwn()
	}
	if !l.limiter.enter(c, l.closed) {
		nc.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// Close implements net.Listener.
func (l *limited) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}

// enter waits until there is room for a connection; false when the listener is closed before.
func (l *Limiter) enter(c *Conn, closed <-chan struct{}) bool {
	for {
		victim, grace, left := l.admit(c)
		if victim != nil {
			l.evicted(victim.RemoteAddr())
			victim.Close()
			continue
		}
		if left == nil {
			return true
		}
		timer := time.NewTimer(grace)
		select {
		case <-left:
		case <-timer.C:
		case <-closed:
			timer.Stop()
			return false
		}
		timer.Stop()
	}
}

// admit takes a connection in. Where there are too many, the oldest one from the address that has most of them goes: at once when somebody else comes, and else after its grace.
func (l *Limiter) admit(c *Conn) (victim *Conn, grace time.Duration, left <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.count < l.most {
		if l.mu.hosts[c.host] == nil {
			l.mu.hosts[c.host] = map[*Conn]struct{}{}
		}
		l.mu.hosts[c.host][c] = struct{}{}
		l.mu.count++
		return nil, 0, nil
	}
	most := c.host
	for host, conns := range l.mu.hosts {
		if len(conns) > len(l.mu.hosts[most]) {
			most = host
		}
	}
	for one := range l.mu.hosts[most] {
		if victim == nil || one.since.Before(victim.since) {
			victim = one
		}
	}
	if grace = unauthenticatedGrace - time.Since(victim.since); most == c.host && grace > 0 {
		return nil, grace, l.mu.left.Wait()
	}
	return victim, 0, nil
}

// leave takes a connection off the list.
func (l *Limiter) leave(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	conns := l.mu.hosts[c.host]
	if _, there := conns[c]; !there {
		return
	}
	if delete(conns, c); len(conns) == 0 {
		delete(l.mu.hosts, c.host)
	}
	l.mu.count--
	l.mu.left.Notify()
}

// Conn is a connection of a Limiter. Until Secured, what is done between two reads or writes is work for a handshake, and waits for a processor.
type Conn struct {
	net.Conn
	limiter *Limiter
	host    string
	since   time.Time
	read    int // bytes of the handshake
	// urgent marks a load balancer's health check, which does not wait for a processor. Behind the handshakes of a fleet
	// that reconnects it would time out, and the balancer would disconnect the whole fleet again.
	urgent bool

	secured, working atomic.Bool
	until            atomic.Pointer[time.Time] // of the read deadline
	once             sync.Once
	gone             chan struct{}

	beforeRead    *func()      // see BeforeRead; a pointer keeps Conn comparable
	checkInterval atomic.Int64 // a time.Duration; 0 outside the function Write
}

var errHandshakeBytes = errors.New("the client sent too much data during the TLS handshake")

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if c.secured.Load() {
		if c.beforeRead != nil {
			(*c.beforeRead)()
		}
		return c.Conn.Read(p)
	}
	c.rest()
	n, err := c.Conn.Read(p)
	if c.read += n; c.read > handshakeBytesMax {
		return 0, errHandshakeBytes
	}
	if n > 0 && !c.urgent {
		if busy := c.work(); busy != nil {
			return 0, busy
		}
	}
	return n, err
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if !c.secured.Load() {
		c.rest()
	}
	return c.writeRenewing(p)
}

// work waits for a processor, no longer than a read may take.
func (c *Conn) work() error {
	select {
	case handshakes <- struct{}{}:
	default:
		var late <-chan time.Time
		if until := c.until.Load(); until != nil && !until.IsZero() {
			timer := time.NewTimer(time.Until(*until))
			defer timer.Stop()
			late = timer.C
		}
		select {
		case handshakes <- struct{}{}:
		case <-late:
			return os.ErrDeadlineExceeded
		case <-c.gone:
			return net.ErrClosed
		}
	}
	c.working.Store(true)
	select {
	case <-c.gone: // Close may have looked before
		c.rest()
		return net.ErrClosed
	default:
		return nil
	}
}

func (c *Conn) rest() {
	if c.working.CompareAndSwap(true, false) {
		<-handshakes
	}
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	if !c.secured.Load() {
		c.until.Store(&t)
	}
	return c.Conn.SetReadDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// CloseWrite ends one direction, where the connection can.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.once.Do(func() { close(c.gone) })
	c.rest()
	c.limiter.leave(c)
	return c.Conn.Close()
}

// Secured says that a client's handshake is done: its first bytes of something else have come.
func Secured(nc net.Conn) {
	if c := connOf(nc); c != nil && !c.secured.Swap(true) {
		c.rest()
		c.until.Store(nil)
	}
}

// LoggedIn says that a client has proved who it is, or need not.
func LoggedIn(nc net.Conn) {
	if c := connOf(nc); c != nil {
		c.limiter.leave(c)
	}
}

// connOf finds a limiter's connection under TLS and WebSocket, nil when there is none.
func connOf(nc net.Conn) *Conn {
	for {
		switch c := nc.(type) {
		case *Conn:
			return c
		case interface{ NetConn() net.Conn }:
			nc = c.NetConn()
		default:
			return nil
		}
	}
}

// TCP is the connection under all others, nil when it is of another kind.
func TCP(nc net.Conn) *net.TCPConn {
	if c := connOf(nc); c != nil {
		nc = c.Conn
	}
	if proxied, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = proxied.NetConn()
	}
	t, _ := nc.(*net.TCPConn)
	return t
}

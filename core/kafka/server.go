package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/revocation"
	"sluice/core/wait"
)

const (
	// ConnectionsMaxDefault leaves most of a process's 20,000 file descriptors to segments.
	ConnectionsMaxDefault = 8192
	// IdleTimeoutDefault is Kafka's connections.max.idle.ms.
	IdleTimeoutDefault = 10 * time.Minute
	// graceDefault is how long a stopping server lets replies be written that are already awaited.
	graceDefault = 2 * time.Second
	// acceptRetryDelay is the pause after a failed accept (no descriptors left, usually), so that it does not spin.
	acceptRetryDelay = 50 * time.Millisecond
	// turnedAwayMax connections that came too fast are held until they are closed. Further ones are closed at once: each takes a file descriptor.
	turnedAwayMax = 256
	// unsentBytesDefault keeps a sender busy between two wake-ups, and is what is left of an answer in the kernel when its reader has stopped.
	unsentBytesDefault = 256 << 10
)

// Options of a Server. Zero fields take defaults.
type Options struct {
	Handler  Handler
	Versions *Table
	Logger   *slog.Logger // nil discards
	// ConnectionsMax bounds the connections of all listeners; further ones are closed at once (Kafka's max.connections).
	ConnectionsMax int
	// ConnectionsPerHostMax bounds those from one address (Kafka's max.connections.per.ip); 0: as many as there may be.
	ConnectionsPerHostMax int
	// Limits returns what holds now, given the two above. It is asked for each connection that comes. Nil: they hold.
	Limits func(ConnectionLimits) ConnectionLimits
	// Arrival is told of each connection that comes, by its address. It returns 0 for one that may stay, and otherwise for how long its client is to wait: the connection
	// is closed unserved, and only then, so that the client does not come back at once. Nil: all may stay.
	Arrival func(host string) time.Duration
	// MemoryBytes bounds the frames of all connections together (see lanes); the largest frame always fits.
	MemoryBytes int64
	// UnsentBytes is what the kernel may hold of a connection's answers beyond what its reader has room for.
	UnsentBytes int
	// IdleTimeout closes a connection on which nothing was asked and nothing is answered for so long.
	IdleTimeout time.Duration
	// Grace is how long a stop waits for replies.
	Grace time.Duration
	// Meter is told what each request has used, when its answer is about to be written or there is none. It returns for how long the client is to send
	// nothing more: the answer says so (KIP-219), and its connection is not read meanwhile. Nil: nobody counts.
	Meter func(*Request, Usage) time.Duration
}

// A Listener is a socket with the name that its connections carry.
type Listener struct {
	Name string
	net.Listener
	TLS *tls.Config // nil: plain
	// Mechanisms are those of SASL by one of which a client logs in before anything else is served. None: nobody has to.
	Mechanisms []string
	// Identify returns the principal that a client's certificate names, where TLS asks for one. Nil: nobody is known by it.
	Identify func(tls.ConnectionState) (principal string, err error)
	// Revocations ends the connections of clients whose certificates are taken back. Nil: none are.
	Revocations *revocation.Guard
	// Known returns the principal of a connection whose client was found out before it came here. Nil: nobody is known so.
	Known func(net.Conn) (principal string)
	// Divert serves a connection that negotiated an application protocol (ALPN) in its handshake. Such a connection is
	// never served Kafka's protocol, and is closed afterwards.
	Divert func(context.Context, *tls.Conn)
}

// open tells whether a client is served as soon as it is connected.
func (l *Listener) open() bool { return l.TLS == nil && len(l.Mechanisms) == 0 }

// A Server serves connections. NewServer starts nothing; Run owns all goroutines.
type Server struct {
	opts    Options
	log     *limitedLog
	metrics *serverMetrics
	lanes   lanes
	// responses are the large ones that are being written.
	responses  responses
	turnedAway chan struct{} // one for each connection that is held before it is closed
	handshakes chan struct{} // one for each TLS handshake that is computing
	control    sync.Mutex    // held while a large request without records is decoded: its objects may be many times its size
	nextID     atomic.Uint64

	mu struct {
		sync.Mutex
		conns     map[*Conn]struct{}
		hosts     map[string]int // connections by client address
		strangers int            // connections of clients that have not logged in yet
	}
}

// ConnectionLimits bound the connections of a Server. Connections that are there stay when they change.
type ConnectionLimits struct {
	Total   int            // of all listeners
	PerHost int            // from one address; 0: as many as there may be
	Hosts   map[string]int // from these addresses, in place of PerHost
}

// of returns how many connections may come from an address.
func (l *ConnectionLimits) of(host string) int {
	if most, ok := l.Hosts[host]; ok {
		return most
	}
	return cmp.Or(l.PerHost, l.Total)
}

// limits returns what holds for a connection that comes now.
func (s *Server) limits() ConnectionLimits {
	l := ConnectionLimits{Total: s.opts.ConnectionsMax, PerHost: s.opts.ConnectionsPerHostMax}
	if s.opts.Limits != nil {
		l = s.opts.Limits(l)
	}
	return l
}

// NewServer returns a server.
func NewServer(o Options) *Server {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.ConnectionsMax <= 0 {
		o.ConnectionsMax = ConnectionsMaxDefault
	}
	if o.MemoryBytes <= 0 {
		o.MemoryBytes = memoryBytesDefault
	}
	if o.UnsentBytes <= 0 {
		o.UnsentBytes = unsentBytesDefault
	}
	if o.IdleTimeout <= 0 {
		o.IdleTimeout = IdleTimeoutDefault
	}
	if o.Grace <= 0 {
		o.Grace = graceDefault
	}
	s := &Server{opts: o, log: &limitedLog{log: o.Logger}, lanes: newLanes(o.MemoryBytes), turnedAway: make(chan struct{}, turnedAwayMax)}
	s.handshakes = newHandshakes()
	s.mu.conns = make(map[*Conn]struct{})
	s.mu.hosts = make(map[string]int)
	s.metrics = newServerMetrics(s)
	return s
}

// Run serves the listeners until ctx ends or one of them fails, and closes them. When ctx ends no further requests are read, replies that are awaited are written
// for at most the grace, and all goroutines are gone when it returns.
func (s *Server) Run(ctx context.Context, listeners ...Listener) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg, accepting sync.WaitGroup
	for _, l := range listeners {
		accepting.Add(1)
		go func() {
			defer accepting.Done()
			cancel(s.accept(ctx, l, &wg))
		}()
	}
	<-ctx.Done()
	for _, l := range listeners {
		l.Close()
	}
	accepting.Wait()
	wg.Wait()
	if err := context.Cause(ctx); err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}

// accept serves the connections of one listener until it is closed.
func (s *Server) accept(ctx context.Context, l Listener, wg *sync.WaitGroup) error {
	for {
		nc, err := l.Accept()
		if ctx.Err() != nil {
			if err == nil {
				reset(nc)
				nc.Close()
			}
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("accept a connection on listener %s: %w", l.Name, err)
		}
		if err != nil {
			s.log.warn("accept failed", "listener", l.Name, "error", err)
			wait.Sleep(ctx, acceptRetryDelay)
			continue
		}
		s.start(ctx, &l, nc, wg)
	}
}

// start serves one accepted connection in goroutines of its own, or closes it when there are too many.
func (s *Server) start(ctx context.Context, l *Listener, nc net.Conn, wg *sync.WaitGroup) {
	if tc, ok := nc.(*net.TCPConn); ok {
		tc.SetNoDelay(true) // a reply must not wait for the acknowledgement of the one before it
		limitUnsent(tc, s.opts.UnsentBytes)
	}
	if l.TLS != nil {
		nc = tls.Server(&greeting{Conn: nc, places: s.handshakes}, l.TLS)
	}
	c := newConn(s, l, nc)
	if s.opts.Arrival != nil {
		if delay := s.opts.Arrival(c.Host()); delay > 0 {
			s.metrics.refused.Inc()
			s.log.warn("connection refused", "listener", l.Name, "remote", c.RemoteAddr, "reason",
				"the address exceeds its connection_creation_rate quota")
			s.turnAway(ctx, c, delay, wg)
			return
		}
	}
	if err := s.add(c); err != nil {
		s.metrics.refused.Inc()
		s.log.warn("connection refused", "listener", l.Name, "remote", c.RemoteAddr, "reason", err)
		nc.Close()
		return
	}
	s.metrics.accepted.Inc()
	wg.Add(1)
	go func() {
		defer wg.Done()
		defer s.remove(c)
		c.serve(ctx)
	}()
}

// turnAway closes a connection after a while, or at once when too many wait for that.
func (s *Server) turnAway(ctx context.Context, c *Conn, delay time.Duration, wg *sync.WaitGroup) {
	select {
	case s.turnedAway <- struct{}{}:
	default:
		c.nc.Close()
		return
	}
	wg.Go(func() {
		wait.Sleep(ctx, delay)
		c.nc.Close()
		<-s.turnedAway
	})
}

// add counts a connection; the error says which bound it exceeds.
func (s *Server) add(c *Conn) error {
	limits, host := s.limits(), c.Host()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.conns) >= limits.Total {
		return fmt.Errorf(
			"connection limit of %d reached: raise limits.connections or max.connections", len(s.mu.conns))
	}
	if have := s.mu.hosts[host]; have >= limits.of(host) {
		return fmt.Errorf(
			"limit of %d connections from %s reached: raise limits.connectionsPerHost or max.connections.per.ip",
			have, host)
	}
	if c.stranger = !c.listener.open(); c.stranger {
		if err := s.admitStrangerLocked(limits.Total, c.since); err != nil {
			c.stranger = false
			return err
		}
		s.mu.strangers++
	}
	s.mu.hosts[host]++
	s.mu.conns[c] = struct{}{}
	return nil
}

func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.conns, c)
	s.forgetLocked(c)
	host := c.Host()
	if s.mu.hosts[host]--; s.mu.hosts[host] <= 0 {
		delete(s.mu.hosts, host)
	}
}

// Connections returns the number of open connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conns)
}

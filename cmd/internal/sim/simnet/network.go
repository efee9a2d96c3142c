// Package simnet is a TCP network in memory for code that runs in simulated time.
//
// A connection delivers bytes in order. Bytes that meet a cut link are retransmitted until the link is back or the
// connection times out, also after the sender has closed it. Failures are the system call errors that Linux returns.
// Buffers are unlimited, so a write never blocks.
package simnet

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	// retransmitEvery is how often lost packets are sent again. Each attempt is skipped with a probability of one half.
	retransmitEvery = 100 * time.Millisecond
	// connectTimeout ends a dial that has no deadline, as tcp_syn_retries does.
	connectTimeout = 127 * time.Second
	// keepAlive is when a connection notices that its idle peer has rebooted: Go's default.
	keepAlive = 15 * time.Second
	// backlog is the length of a listener's queue: Linux's somaxconn.
	backlog = 4096
)

// Write describes bytes that a host hands to the network.
type Write struct {
	From, To *Host
	Port     uint16 // of the listener
	Request  bool   // sent by the side that dialled
	Data     []byte // empty for handshakes and resets
}

// Options configure a Network. The functions must not block or call the network.
type Options struct {
	// Latency returns how long a write travels. Later writes on the connection wait behind it.
	Latency func(Write) time.Duration
	// UserTimeouts is TCP_USER_TIMEOUT for both ends of the connections to a port.
	UserTimeouts map[uint16]time.Duration
}

// Network connects hosts.
type Network struct {
	options Options

	mu    sync.Mutex // guards the network, its hosts and their connections
	hosts map[netip.Addr]*Host
	cuts  map[[2]*Host]int
	conns []*conn
}

// New returns a network without hosts. Lost packets are retransmitted while Run runs.
func New(o Options) *Network {
	return &Network{options: o, hosts: map[netip.Addr]*Host{}, cuts: map[[2]*Host]int{}}
}

// Run drives retransmissions and timeouts until ctx ends.
func (n *Network) Run(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(retransmitEvery)
		n.mu.Lock()
		n.conns = slices.DeleteFunc(n.conns, (*conn).finished)
		for _, c := range n.conns {
			c.tick()
		}
		n.mu.Unlock()
	}
}

// Cut drops all packets in one direction until heal is called. Cuts may overlap.
func (n *Network) Cut(from, to *Host) (heal func()) {
	add := func(d int) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.cuts[[2]*Host{from, to}] += d
	}
	add(1)
	return func() { add(-1) }
}

func (n *Network) reaches(from, to *Host) bool {
	return !from.off && !to.off && (from == to || n.cuts[[2]*Host{from, to}] == 0)
}

// Host is a machine with one IP address.
type Host struct {
	n         *Network
	ip        netip.Addr
	off       bool
	port      uint16 // the last ephemeral port
	listeners map[uint16]*listener
}

// Host adds a host.
func (n *Network) Host(ip string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{n: n, ip: netip.MustParseAddr(ip), listeners: map[uint16]*listener{}}
	n.hosts[h.ip] = h
	return h
}

// IP returns the host's address.
func (h *Host) IP() string { return h.ip.String() }

// each calls fn for the host's ends of all connections.
func (h *Host) each(fn func(*conn)) {
	for _, c := range h.n.conns {
		if c.host == h {
			fn(c)
		}
	}
}

// CloseAll closes the host's listeners and connections, as the kernel does when a process ends.
func (h *Host) CloseAll() {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	clear(h.listeners)
	h.each((*conn).close)
}

// SetPower switches the host on or off. A host that is switched off drops its sockets without notifying peers.
func (h *Host) SetPower(on bool) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if h.off = !on; h.off {
		clear(h.listeners)
		h.each(func(c *conn) { c.fail(syscall.ECONNABORTED) })
	}
}

// Break ends each connection of the host with the given probability. Both ends are reset at once, unless silently is
// set: then packets are dropped from now on, as by a router that has forgotten the connection.
func (h *Host) Break(probability float64, silently bool) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	h.each(func(c *conn) {
		switch {
		case rand.Float64() >= probability:
		case silently:
			c.dropped, c.peer.dropped = time.Now(), time.Now()
		default:
			c.fail(syscall.ECONNRESET)
			c.peer.fail(syscall.ECONNRESET)
		}
	})
}

func opError(op string, err error) error {
	if errno, ok := err.(syscall.Errno); ok { //nolint:errorlint // never wrapped
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Err: err}
}

// Dial connects to an IP address and port.
func (h *Host) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, opError("dial", err)
	}
	// Linux repeats a SYN after 1, 2, 4... seconds.
	for began, pause := time.Now(), time.Second; time.Since(began) < connectTimeout; pause *= 2 {
		if err := sleep(ctx, h.roundTrip(to)); err != nil {
			return nil, err
		}
		if c, err := h.connect(to); c != nil || err != nil {
			return c, err
		}
		if err := sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	return nil, opError("dial", syscall.ETIMEDOUT)
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return opError("dial", ctx.Err())
	}
}

func (h *Host) roundTrip(to netip.AddrPort) time.Duration {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	server := h.n.hosts[to.Addr()]
	if server == nil {
		return 0
	}
	return 2 * h.n.options.Latency(Write{From: h, To: server, Port: to.Port(), Request: true})
}

// connect returns neither a connection nor an error if a packet of the handshake is lost.
func (h *Host) connect(to netip.AddrPort) (net.Conn, error) {
	n := h.n
	n.mu.Lock()
	defer n.mu.Unlock()
	server := n.hosts[to.Addr()]
	if server == nil || !n.reaches(h, server) || !n.reaches(server, h) {
		return nil, nil
	}
	l := server.listeners[to.Port()]
	if l == nil {
		return nil, opError("dial", syscall.ECONNREFUSED)
	}
	if len(l.queue) == backlog {
		return nil, nil
	}
	h.port = (h.port + 1) | 1<<15
	a, b := newConn(h, h.port, to.Port()), newConn(server, to.Port(), to.Port())
	a.peer, b.peer, a.dialled = b, a, true
	n.conns = append(n.conns, a, b)
	l.queue <- b
	return a, nil
}

type listener struct {
	host   *Host
	port   uint16
	queue  chan *conn
	closed chan struct{}
}

// Listen listens on the port of addr.
func (h *Host) Listen(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, opError("listen", err)
	}
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	if h.listeners[at.Port()] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	l := &listener{host: h, port: at.Port(), queue: make(chan *conn, backlog), closed: make(chan struct{})}
	h.listeners[l.port] = l
	return l, nil
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.closed:
		return nil, opError("accept", net.ErrClosed)
	}
}

func (l *listener) Close() error {
	l.host.n.mu.Lock()
	defer l.host.n.mu.Unlock()
	if l.host.listeners[l.port] != l {
		return opError("close", net.ErrClosed)
	}
	delete(l.host.listeners, l.port)
	close(l.closed)
	for {
		select {
		case c := <-l.queue:
			c.close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return l.host.addr(l.port) }

func (h *Host) addr(port uint16) net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(h.ip, port))
}

// Package memnet is a loopback network in memory for tests in a testing/synctest bubble, where real sockets would stop
// the clock. Its errors are those of TCP. It injects no faults.
package memnet

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is how much a connection holds before writes block, about as much as a socket.
const bufferBytes = 1 << 20

// Network is a set of listeners. The zero value is ready to use.
type Network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	ports     uint16
}

// resolve replaces port 0 with an unused one.
func (n *Network) resolve(addr netip.AddrPort) net.Addr {
	if addr.Port() == 0 {
		n.ports++
		addr = netip.AddrPortFrom(addr.Addr(), 1024+n.ports)
	}
	return net.TCPAddrFromAddrPort(addr)
}

// Listen is like net.Listen for an address of the form IP:PORT.
func (n *Network) Listen(addr string) (net.Listener, error) {
	parsed, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := &listener{network: n, addr: n.resolve(parsed), changed: sync.NewCond(&n.mu)}
	if n.listeners[l.addr.String()] != nil {
		return nil, syscall.EADDRINUSE
	}
	if n.listeners == nil {
		n.listeners = make(map[string]*listener)
	}
	n.listeners[l.addr.String()] = l
	return l, nil
}

// Dial is like net.Dialer.DialContext.
func (n *Network) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	if l == nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	changed := sync.NewCond(new(sync.Mutex))
	client := &conn{changed: changed, addr: n.resolve(netip.MustParseAddrPort("127.0.0.1:0"))}
	client.peer = &conn{changed: changed, addr: l.addr, peer: client}
	l.backlog = append(l.backlog, client.peer)
	l.changed.Broadcast()
	return client, nil
}

type listener struct {
	network *Network
	addr    net.Addr
	changed *sync.Cond
	backlog []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for len(l.backlog) == 0 {
		if l.closed {
			return nil, net.ErrClosed
		}
		l.changed.Wait()
	}
	c := l.backlog[0]
	l.backlog = l.backlog[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	if !l.closed {
		delete(l.network.listeners, l.addr.String())
	}
	for _, c := range l.backlog {
		_ = c.Close()
	}
	l.closed, l.backlog = true, nil
	l.changed.Broadcast()
	return nil
}

// conn is one end of a connection. Both ends share one lock.
type conn struct {
	changed         *sync.Cond
	addr            net.Addr
	peer            *conn
	received        bytes.Buffer
	closed          bool
	readBy, writeBy time.Time
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.peer.addr }

// await waits with the lock held until ready is true, the peer has closed, or the operation fails.
func (c *conn) await(deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case c.closed:
			return net.ErrClosed
		case !deadline.IsZero() && !time.Now().Before(*deadline):
			return os.ErrDeadlineExceeded
		case ready() || c.peer.closed:
			return nil
		case deadline.IsZero():
			c.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { _ = c.change(func() {}) })
			c.changed.Wait()
			timer.Stop()
		}
	}
}

func (c *conn) Read(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if err := c.await(&c.readBy, func() bool { return c.received.Len() > 0 }); err != nil {
		return 0, err
	}
	if c.received.Len() == 0 {
		return 0, io.EOF
	}
	c.changed.Broadcast()
	return c.received.Read(b)
}

func (c *conn) Write(b []byte) (int, error) {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	if err := c.await(&c.writeBy, func() bool { return c.peer.received.Len() < bufferBytes }); err != nil {
		return 0, err
	}
	if c.peer.closed {
		return 0, syscall.EPIPE
	}
	c.changed.Broadcast()
	return c.peer.received.Write(b)
}

// change applies a change and wakes all waiting reads and writes.
func (c *conn) change(apply func()) error {
	c.changed.L.Lock()
	defer c.changed.L.Unlock()
	apply()
	c.changed.Broadcast()
	return nil
}

func (c *conn) Close() error                       { return c.change(func() { c.closed = true }) }
func (c *conn) SetDeadline(t time.Time) error      { return c.change(func() { c.readBy, c.writeBy = t, t }) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readBy = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeBy = t }) }

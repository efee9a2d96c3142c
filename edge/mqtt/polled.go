package mqtt

import (
	"crypto/tls"
	"errors"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
	"golang.org/x/sys/unix"

	"sluice/edge/listener"
)

// A polled connection has no goroutine of its own: a few loops (poller.go) wait for all of them and read what arrives.
// Connections over TCP and TLS are polled once they have logged in. DESIGN.md compares this with a goroutine each.

// polled is what a polled connection has beside the rest.
type polled struct {
	sock *socket // nil: not polled. Set under conn.w before the first turn ends
	// turn counts those who want the connection to be read: the first one does it, and looks again when others have come. A connection that is not polled belongs
	// to its goroutine for good, as one that has ended does to nobody.
	turn   atomic.Int32
	runner *runner     // whose turn it is; nil: a goroutine that may wait
	waited bool        // in this turn
	rested time.Time   // when it had waited last
	due    atomic.Bool // the device may have been silent for too long
	alarm  *time.Timer // sets due
}

// runner is a goroutine that runs a loop, until it has to wait for something else.
type runner struct{ loop *loop }

// poll hands the connection to the poller, if it can. The caller holds the turn, and has written no packet yet.
func (c *conn) poll() {
	tcp := listener.TCP(c.nc)
	if _, web := c.nc.(*webSocket); web || tcp == nil || c.server.poller == nil {
		return
	}
	s, err := c.server.poller.take(c, tcp)
	if err != nil {
		return // no file descriptors left, as a rule
	}
	c.w.Lock()
	defer c.w.Unlock()
	if c.w.closed || c.w.closing || s.loop.watch(s) != nil {
		_ = unix.Close(s.fd)
		return
	}
	c.sock = s
	if secure, ok := c.nc.(*tls.Conn); ok {
		s.tls = secure.NetConn().(*tlsTransport)
		s.tls.sock = s
	}
	_ = tcp.Close() // or the runtime's poller would also be woken for each message
	if c.idle > 0 {
		c.alarm = time.AfterFunc(c.idle, func() {
			c.due.Store(true)
			c.look(nil)
		})
	}
}

// look has the connection read what has come, unless somebody else does.
func (c *conn) look(r *runner) {
	if c.turn.Add(1) == 1 {
		c.runner = r
		c.attend()
	}
}

// attend reads until there is no more, and gives the turn back. It keeps it when the connection has ended.
func (c *conn) attend() {
	for {
		c.turn.Store(1) // who wanted a look before gets it now
		if err := c.guarded(c.receive); err != nil {
			c.mayWait()
			c.over(err)
			return
		}
		if c.turn.CompareAndSwap(1, 0) {
			return
		}
	}
}

// mayWait is called before whatever may take longer than a look at memory. If a loop's goroutine runs the connection, another one takes the loop over.
func (c *conn) mayWait() {
	c.waited = true
	if r := c.runner; r != nil && r.loop != nil {
		l := r.loop
		r.loop = nil
		l.resume()
	}
}

// receive handles all packets that have come.
func (c *conn) receive() error {
	if c.workspace == nil {
		c.workspace = c.server.takeWorkspace()
	}
	c.sock.drained, c.sock.taken = false, 0
	for {
		if err := c.handleRead(); err != nil {
			return err
		}
		if c.server.stopping.Load() {
			return errStopped
		}
		c.makeSpace()
		taken := c.sock.taken
		n, err := c.sock.read(c.buf[c.to:])
		switch {
		case n > 0: // TLS repeats an error that came with data
			c.to += n
			c.read = time.Now()
		case errors.Is(err, unix.EAGAIN):
			if c.sock.taken != taken { // part of a TLS record
				c.read = time.Now()
			}
			c.count()
			c.releaseWorkspace()
			c.flushUnsent()
			return c.pause()
		default:
			return err
		}
	}
}

func (s *Server) takeWorkspace() *workspace {
	if w, ok := s.workspaces.Get().(*workspace); ok {
		return w
	}
	return &workspace{}
}

// releaseWorkspace lets other connections use the workspace, unless it holds part of a packet or has grown to fit this
// device's traffic.
func (c *conn) releaseWorkspace() {
	if c.to == 0 && len(c.buf) == readBytesMin {
		c.server.workspaces.Put(c.workspace)
		c.workspace = nil
	}
}

// flushUnsent starts the writer if TLS has replied to what it read, and the socket did not take the reply.
func (c *conn) flushUnsent() {
	if !c.sock.hasUnsent() {
		return
	}
	c.w.Lock()
	defer c.w.Unlock()
	if !c.w.closed {
		c.startWriterLocked()
	}
}

// handleRead handles the packets that are whole.
func (c *conn) handleRead() error {
	for {
		first, body, size, err := c.parse()
		if err != nil || body == nil {
			return err
		}
		c.from += size
		if err := c.handle(first, body); err != nil {
			c.kind = first >> 4
			return err
		}
	}
}

// errStopped ends a connection that would be read further.
var errStopped = errors.New("the server is shutting down")

// pause ends the connection of a device that has been silent for too long.
func (c *conn) pause() error {
	if c.waited {
		c.waited, c.rested = false, time.Now()
	}
	if !c.due.Load() {
		return nil
	}
	c.due.Store(false)
	since := c.read
	if c.rested.After(since) {
		since = c.rested
	}
	left := c.idle - time.Since(since)
	if left <= 0 {
		return violation(packets.ErrKeepAliveTimeout)
	}
	c.alarm.Reset(left)
	return nil
}

// closeSocketLocked gives the socket's number back when nobody uses it any more.
func (c *conn) closeSocketLocked() {
	if c.sock != nil && c.w.closed && c.w.deaf && !c.w.writing {
		c.sock.loop.forget(c.sock)
		unix.Close(c.sock.fd)
	}
}

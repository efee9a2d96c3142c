package simnet

import (
	"bytes"
	"cmp"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"time"
)

// giveUpAfter ends a connection whose packets stay unanswered, unless it has a user timeout: Linux's tcp_retries2.
const giveUpAfter = 15 * time.Minute

// segment is the data of one write, or the end of the stream.
type segment struct {
	data    []byte
	end     error // io.EOF or ECONNRESET
	arrival time.Time
}

// conn is one end of a connection. The network's mutex guards all fields.
type conn struct {
	host          *Host
	peer          *conn
	port, service uint16 // the local port, and the listener's
	dialled       bool

	inbox, outbox []segment // on the way here; lost, and to be retransmitted
	unanswered    time.Time // since when a packet has waited for its acknowledgement
	dropped       time.Time // since when a router drops the connection's packets
	failedAt      time.Time
	failure       error // the socket no longer exists
	closed        bool

	readDeadline, writeDeadline time.Time
	readers                     int
	// These wake a blocked Read. One timer would do, but the runtime is slow to move a pending timer forward.
	arrived, expired *time.Timer
}

func newConn(h *Host, port, service uint16) *conn {
	c := &conn{host: h, port: port, service: service, arrived: time.NewTimer(time.Hour), expired: time.NewTimer(time.Hour)}
	c.arrived.Stop()
	c.expired.Stop()
	return c
}

func (c *conn) finished() bool { return c.failure != nil || c.closed && len(c.outbox) == 0 }

func (c *conn) reachesPeer() bool { return c.dropped.IsZero() && c.host.n.reaches(c.host, c.peer.host) }

// arm sets the timers of blocked readers to the next event.
func (c *conn) arm() {
	if c.readers == 0 {
		return
	}
	switch {
	case c.closed || c.failure != nil:
		c.arrived.Reset(0)
	case len(c.inbox) > 0:
		c.arrived.Reset(time.Until(c.inbox[0].arrival))
	}
	if !c.readDeadline.IsZero() {
		c.expired.Reset(time.Until(c.readDeadline))
	}
}

func (c *conn) fail(err error) {
	if c.failure == nil {
		c.failure, c.failedAt, c.inbox, c.outbox = err, time.Now(), nil, nil
		c.arm()
	}
}

func (c *conn) close() {
	if c.closed || c.failure != nil {
		c.closed = true
		return
	}
	c.closed, c.inbox = true, nil
	c.arm()
	c.send(segment{end: io.EOF})
}

func (c *conn) send(s segment) {
	if c.outbox = append(c.outbox, s); len(c.outbox) == 1 { // otherwise it waits behind a lost one
		c.transmit()
	}
}

// transmit moves the outbox to the peer, if the network allows it.
func (c *conn) transmit() {
	forward, back := c.reachesPeer(), c.peer.reachesPeer()
	if forward && back {
		c.unanswered = time.Time{}
	} else if c.unanswered.IsZero() {
		c.unanswered = time.Now()
	}
	gone := c.peer.closed || c.peer.failure != nil
	if !forward || gone && !back {
		return
	}
	for _, s := range c.outbox {
		if !gone {
			c.peer.receive(s)
		} else if !c.closed {
			c.receive(segment{end: syscall.ECONNRESET})
		}
	}
	clear(c.outbox)
	c.outbox = c.outbox[:0]
}

func (c *conn) receive(s segment) {
	w := Write{From: c.peer.host, To: c.host, Port: c.service, Request: !c.dialled, Data: s.data}
	s.arrival = time.Now().Add(c.host.n.options.Latency(w))
	if c.inbox = append(c.inbox, s); len(c.inbox) == 1 {
		c.arm()
	}
}

// tick retransmits, probes idle connections and applies timeouts.
func (c *conn) tick() {
	if c.failure != nil {
		return
	}
	broken := cmp.Or(c.dropped, c.peer.failedAt)
	if len(c.outbox) == 0 && !broken.IsZero() && time.Since(broken) > keepAlive {
		c.send(segment{})
	}
	if c.unanswered.IsZero() {
		return
	}
	if time.Since(c.unanswered) > cmp.Or(c.host.n.options.UserTimeouts[c.service], giveUpAfter) {
		c.fail(syscall.ETIMEDOUT)
	} else if rand.IntN(2) == 0 {
		c.transmit()
	}
}

func (c *conn) Read(p []byte) (int, error) {
	mu := &c.host.n.mu
	mu.Lock()
	defer mu.Unlock()
	defer c.arm() // for other readers
	for {
		now := time.Now()
		switch {
		case c.closed:
			return 0, opError("read", net.ErrClosed)
		case c.failure != nil:
			return 0, opError("read", c.failure)
		case !c.readDeadline.IsZero() && !now.Before(c.readDeadline):
			return 0, opError("read", os.ErrDeadlineExceeded)
		case len(c.inbox) == 0 || now.Before(c.inbox[0].arrival):
			c.readers++
			c.arm()
			mu.Unlock()
			select {
			case <-c.arrived.C:
			case <-c.expired.C:
			}
			mu.Lock()
			c.readers--
		case c.inbox[0].end == io.EOF: //nolint:errorlint // never wrapped
			return 0, io.EOF
		case c.inbox[0].end != nil:
			c.fail(c.inbox[0].end)
		default:
			n := copy(p, c.inbox[0].data)
			if c.inbox[0].data = c.inbox[0].data[n:]; len(c.inbox[0].data) == 0 {
				c.inbox = c.inbox[1:]
			}
			if n > 0 || len(p) == 0 { // otherwise it was a keepalive probe
				return n, nil
			}
		}
	}
}

func (c *conn) Write(p []byte) (int, error) {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	switch {
	case c.closed:
		return 0, opError("write", net.ErrClosed)
	case c.failure != nil:
		return 0, opError("write", c.failure)
	case !c.writeDeadline.IsZero() && !time.Now().Before(c.writeDeadline):
		return 0, opError("write", os.ErrDeadlineExceeded)
	}
	c.send(segment{data: bytes.Clone(p)})
	return len(p), nil
}

func (c *conn) Close() error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	if c.closed {
		return opError("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.host.addr(c.port) }
func (c *conn) RemoteAddr() net.Addr { return c.peer.LocalAddr() }

func (c *conn) SetDeadline(t time.Time) error { return c.setDeadlines(t, true, true) }

func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, true, false) }

func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, false, true) }

func (c *conn) setDeadlines(t time.Time, read, write bool) error {
	c.host.n.mu.Lock()
	defer c.host.n.mu.Unlock()
	if write {
		c.writeDeadline = t
	}
	if read {
		c.readDeadline = t
		c.arm()
	}
	return nil
}

package shard

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// stream is one replica's share of the node's listener: a raft.StreamLayer. All its connections end
// with it, also those that the library would wait for.
type stream struct {
	node  *Node
	shard meta.ShardID
	in    chan net.Conn
	done  chan struct{}

	mu     sync.Mutex
	closed bool
	conns  map[*streamConn]struct{}
}

func newStream(n *Node, shard meta.ShardID) *stream {
	return &stream{
		node: n, shard: shard, in: make(chan net.Conn), done: make(chan struct{}),
		conns: map[*streamConn]struct{}{},
	}
}

type streamConn struct {
	net.Conn
	s  *stream
	to raft.ServerAddress // whom it was dialled to; empty when the other side has
	// entries tells that it was dialled for what may be large.
	entries bool
	// waiting is since when what was written has not been answered, in nanoseconds of Unix time; 0 when nothing waits.
	waiting atomic.Int64
	probe   linkProbe // belongs to the watcher
	once    sync.Once
	err     error
}

// SetDeadline implements net.Conn. A request whose time is over takes its connection with it, and another one costs a machine that has too much to do more than
// the request. So there is more time there.
func (c *streamConn) SetDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(c.s.node.slack())
	}
	return c.Conn.SetDeadline(t)
}

// Close implements net.Conn.
func (c *streamConn) Close() error {
	c.once.Do(func() {
		if c.waiting.Load() != 0 { // nobody wants the answer any more, and a late heartbeat would speak for a leader that was
			dropUnsent(c.Conn)
		}
		c.err = c.Conn.Close()
		c.s.mu.Lock()
		delete(c.s.conns, c)
		c.s.mu.Unlock()
	})
	return c.err
}

// own registers a connection, or closes it when the stream has ended.
func (s *stream) own(sc *streamConn) (net.Conn, error) {
	sc.s = s
	s.mu.Lock()
	closed := s.closed
	if !closed {
		s.conns[sc] = struct{}{}
	}
	s.mu.Unlock()
	if closed {
		return nil, errors.Join(net.ErrClosed, sc.Conn.Close())
	}
	return sc, nil
}

// offer hands over a connection that another server dialled.
func (s *stream) offer(c net.Conn) bool {
	own, err := s.own(&streamConn{Conn: c})
	if err != nil {
		return false
	}
	select {
	case s.in <- own:
		return true
	case <-s.done:
		own.Close()
		return false
	}
}

// Accept implements net.Listener.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.in:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Addr implements net.Listener: in Raft a server's address is its id.
func (s *stream) Addr() net.Addr { return raftAddr(s.node.o.Self.String()) }

type raftAddr string

func (a raftAddr) Network() string { return kindRaft }
func (a raftAddr) String() string  { return string(a) }

// Dial implements raft.StreamLayer.
func (s *stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return s.dial(kindRaft, to, timeout, true)
}

func (s *stream) dial(kind string, to raft.ServerAddress, timeout time.Duration, entries bool) (net.Conn, error) {
	timeout = min(timeout+s.node.slack(), prefaceTimeout) + s.node.handshakeSlack()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	stop := context.AfterFunc(s.node.ctx, cancel)
	defer stop()
	c, err := s.node.dialServer(ctx, preface{shard: s.shard, kind: kind}, to)
	if err != nil {
		return nil, err
	}
	return s.own(&streamConn{Conn: c, to: to, entries: entries})
}

// Close implements net.Listener.
func (s *stream) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	conns := s.conns
	s.conns = map[*streamConn]struct{}{}
	s.mu.Unlock()
	close(s.done)
	for c := range conns {
		c.Close()
	}
	return nil
}

// mute is a stream that accepts nothing: the quick transport only dials.
type mute struct{ *stream }

// Dial implements raft.StreamLayer.
func (m mute) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return m.dial(kindRaft, to, timeout, false)
}

func (m mute) Accept() (net.Conn, error) {
	<-m.done
	return nil, net.ErrClosed
}

// Close leaves the stream to the transport that owns it.
func (m mute) Close() error { return nil }

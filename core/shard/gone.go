package shard

import (
	"context"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"sluice/core/meta"
	"sluice/core/wait"
)

const (
	// goneFor is how long it counts that a node's process has ended. Others have elected leaders by then.
	goneFor = 5 * time.Second
	// askGoneTimeout bounds the question, and silentFor is how long a process that lives says nothing to a new connection.
	askGoneTimeout = time.Second
	// askGonePoll separates the questions while a process is ending.
	askGonePoll = 5 * time.Millisecond
	silentFor   = 100 * time.Millisecond
	// goneWithin is how long the question takes where a process has ended. One that takes longer is about a living process as a rule.
	goneWithin = 30 * time.Millisecond
)

// gone knows the nodes whose process has ended: a connection of theirs broke, and nobody listens where they did. That is known at once, long before
// their silence would tell.
type gone struct {
	mu     sync.Mutex
	since  map[meta.NodeID]time.Time
	asking map[meta.NodeID]*question
}

// question finds out whether a process has ended.
type question struct {
	began time.Time
	done  chan struct{}
	again bool // another connection has broken meanwhile
}

// Gone tells whether the process of a node has ended a moment ago.
func (n *Node) Gone(id meta.NodeID) bool {
	n.gone.mu.Lock()
	defer n.gone.mu.Unlock()
	since, ok := n.gone.since[id]
	return ok && time.Since(since) < goneFor
}

// AwaitGone waits for a moment if a connection has just broken, until Gone tells whether its node's process has ended. Clients see the same break, and ask at once.
func (n *Node) AwaitGone(ctx context.Context) {
	n.gone.mu.Lock()
	questions := slices.Collect(maps.Values(n.gone.asking))
	n.gone.mu.Unlock()
	for _, q := range questions {
		select {
		case <-q.done:
		case <-time.After(goneWithin - time.Since(q.began)):
		case <-ctx.Done():
		}
	}
}

// isBack is called when a connection with a node stands.
func (n *Node) isBack(id meta.NodeID) {
	n.gone.mu.Lock()
	defer n.gone.mu.Unlock()
	delete(n.gone.since, id)
}

// broke is called when a connection with a node has ended, or was refused. It has somebody find out whether the node's process has.
func (n *Node) broke(id meta.NodeID) {
	n.gone.mu.Lock()
	q, busy := n.gone.asking[id]
	if !busy {
		q = &question{began: time.Now(), done: make(chan struct{})}
		n.gone.asking[id] = q
	}
	q.again = busy
	n.gone.mu.Unlock()
	n.mu.Lock()
	defer n.mu.Unlock()
	if busy || n.ctx.Err() != nil {
		return
	}
	n.wg.Go(func() {
		defer close(q.done)
		for n.askGone(id, q) {
			wait.Sleep(n.ctx, askGonePoll)
		}
	})
}

// askGone finds out whether a node's process has ended. It tells whether to ask again: the answer may be older than a connection that broke meanwhile.
func (n *Node) askGone(id meta.NodeID, q *question) (again bool) {
	ended := n.hasEnded(id)
	n.gone.mu.Lock()
	defer n.gone.mu.Unlock()
	if !ended && q.again && n.ctx.Err() == nil {
		q.again = false
		return true
	}
	delete(n.gone.asking, id)
	if ended {
		n.gone.since[id] = time.Now()
		n.wg.Go(func() { n.replace(id) })
	}
	return false
}

// replace has the followers of a node whose process has ended elect other leaders. Their timers may have been set to wait for longer (see leaderPatience).
func (n *Node) replace(id meta.NodeID) {
	for _, g := range n.Groups() {
		leader, term, ok := g.Leader()
		if !ok || leader != id {
			continue
		}
		if g.patience() > g.heartbeat {
			g.cur.Load().postpone()
		}
		n.wg.Go(func() { g.succeed(id, term) })
	}
}

// hasEnded tells whether nobody listens where a node did. A host that cannot be reached tells nothing.
func (n *Node) hasEnded(id meta.NodeID) bool {
	ctx, cancel := context.WithTimeout(n.ctx, askGoneTimeout)
	defer cancel()
	for {
		refused, ending := false, false
		for _, addr := range n.o.Resolve(id) {
			switch err := n.listens(ctx, addr); {
			case err == nil:
				return false
			case errors.Is(err, syscall.ECONNREFUSED):
				refused = true
			case errors.Is(err, errBrokenOff):
				ending = true
			}
		}
		if !ending || ctx.Err() != nil {
			return refused
		}
		wait.Sleep(ctx, askGonePoll)
	}
}

// listens connects to an address. While a process ends, its system still takes connections, and breaks them off: that is an error other than a refusal.
// One connection in twenty is broken off so soon that the dial itself fails.
func (n *Node) listens(ctx context.Context, addr string) error {
	c, err := n.o.Dial(ctx, "tcp", addr)
	if errors.Is(err, syscall.ECONNRESET) {
		return errBrokenOff
	}
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetReadDeadline(time.Now().Add(silentFor)); err != nil {
		return err
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		return errBrokenOff
	}
	return nil
}

var errBrokenOff = errors.New("connection was reset")

// watchedConn is a connection with another node. Its end is a sign that the node's process has ended.
type watchedConn struct {
	net.Conn
	node  *Node
	other meta.NodeID
}

// NetConn returns what lies below, as of a connection with TLS.
func (c *watchedConn) NetConn() net.Conn { return c.Conn }

func (c *watchedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.node.broke(c.other)
	}
	return n, err
}

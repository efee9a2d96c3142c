package shard

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/meta"
)

// serve reads a connection's preface and gives it to whom it is for.
func (n *Node) serve(raw net.Conn) {
	defer n.untrack(raw)
	c := n.serverConn(raw)
	p, g, fn, err := n.welcome(c)
	n.strangers.leave(raw)
	if err != nil {
		n.log.Debug("connection refused", "remote", raw.RemoteAddr().String(), "err", err)
		c.Close()
		return
	}
	if c, err = n.proven(c, nil); err != nil {
		return // which was logged with the certificate
	}
	from, _ := parseServer(p.from)
	n.isBack(from.Node)
	if g != nil {
		g.serve(n.ctx, p.kind, &watchedConn{Conn: c, node: n, other: from.Node})
		return
	}
	defer c.Close()
	fn(n.ctx, from.Node, c)
}

// welcome reads and answers the preface, within prefaceTimeout and handshakeSlack.
func (n *Node) welcome(c net.Conn) (p preface, g *Group, fn Handler, err error) {
	if err = c.SetDeadline(time.Now().Add(prefaceTimeout + n.handshakeSlack())); err != nil {
		return p, nil, nil, fmt.Errorf("set deadline: %w", err)
	}
	p, version, err := readPreface(c)
	if err != nil {
		return p, nil, nil, err
	}
	answer := answerVersion
	if version == prefaceVersion {
		g, fn, answer = n.judge(p)
	}
	if _, err = c.Write([]byte{answer}); err != nil {
		return p, nil, nil, fmt.Errorf("respond to connection preface: %w", err)
	}
	if answer != answerWelcome {
		return p, nil, nil, fmt.Errorf("%w (node %q requested a connection of type %q): %s",
			ErrRefused, p.from, p.kind, answerText[answer])
	}
	return p, g, fn, c.SetDeadline(time.Time{})
}

// judge decides whether a connection means this server. An unknown cluster id is good for joining
// only: a Raft group without a configuration would take anybody's entries.
func (n *Node) judge(p preface) (*Group, Handler, byte) {
	cluster := n.o.ClusterID()
	if p.kind != KindJoin && (cluster == "" || p.cluster != cluster) {
		to, ok := parseServer(p.to)
		if from, known := parseServer(p.from); ok && known && to.Node == n.o.Self.Node && p.cluster != "" && n.o.Claimed != nil {
			n.o.Claimed(p.cluster, from)
		}
		return nil, nil, answerCluster
	}
	if p.kind == KindJoin && p.cluster != "" && p.cluster != cluster {
		return nil, nil, answerCluster
	}
	if slices.Contains(n.o.GivenUp, p.from) {
		return nil, nil, answerGivenUp
	}
	if p.kind == kindRaft || p.kind == kindEntries && !n.o.withoutFrames {
		from, ok := parseServer(p.from)
		if p.to != n.o.Self.String() || !ok || from.Incarnation == "" {
			return nil, nil, answerTarget
		}
		g, ok := n.Group(p.shard)
		if !ok {
			return nil, nil, answerShard
		}
		return g, nil, answerWelcome
	}
	if to, ok := parseServer(p.to); p.to != "" && (!ok || to.Node != n.o.Self.Node) {
		return nil, nil, answerTarget
	}
	n.mu.Lock()
	fn := n.mu.handlers[p.kind]
	n.mu.Unlock()
	if fn == nil {
		return nil, nil, answerKind
	}
	return nil, fn, answerWelcome
}

// Dial connects to a node for one of the kinds that it handles. It returns an error wrapping
// ErrRefused when the node is another one than meant or does not handle the kind.
func (n *Node) Dial(ctx context.Context, to meta.NodeID, kind string) (net.Conn, error) {
	addrs := n.o.Resolve(to)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("dial node %d: address is unknown", to)
	}
	return n.dial(ctx, addrs, preface{kind: kind, cluster: n.o.ClusterID(), to: fmt.Sprint(to)})
}

// DialAddr connects to an address whose node is not known yet, to join its cluster. Kind must be
// KindJoin.
func (n *Node) DialAddr(ctx context.Context, addr, kind string) (net.Conn, error) {
	if kind != KindJoin {
		return nil, fmt.Errorf("dial %s: a connection of type %q cannot be opened without the peer's node id", addr, kind)
	}
	return n.dial(ctx, []string{addr}, preface{kind: kind})
}

func (n *Node) dialRaft(ctx context.Context, shard meta.ShardID, to raft.ServerAddress) (net.Conn, error) {
	return n.dialServer(ctx, preface{shard: shard, kind: kindRaft}, to)
}

// GaveUp reports whether a rescue of this node declared a server lost. Such a server is never dialled, so Gone does
// not notice its end.
func (n *Node) GaveUp(s meta.Server) bool {
	return len(n.o.GivenUp) > 0 && slices.Contains(n.o.GivenUp, s.String()) // no allocation without a rescue
}

// dialServer connects to one incarnation of a node.
func (n *Node) dialServer(ctx context.Context, p preface, to raft.ServerAddress) (net.Conn, error) {
	server, ok := parseServer(string(to))
	if !ok {
		return nil, fmt.Errorf("dial server %q: invalid server id", to)
	}
	if n.GaveUp(server) {
		return nil, fmt.Errorf("dial server %q: %w", to, errGivenUp)
	}
	addrs := n.o.Resolve(server.Node)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("dial server %q: address is unknown", to)
	}
	p.cluster, p.to = n.o.ClusterID(), string(to)
	c, err := n.dial(ctx, addrs, p)
	if err != nil {
		if errors.Is(err, syscall.ECONNREFUSED) {
			n.broke(server.Node)
		}
		return nil, err
	}
	n.isBack(server.Node)
	return &watchedConn{Conn: c, node: n, other: server.Node}, nil
}

// dial connects to the first of the addresses where the node that is meant answers.
func (n *Node) dial(ctx context.Context, addrs []string, p preface) (net.Conn, error) {
	p.from = n.o.Self.String()
	hello, err := p.encode()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, prefaceTimeout+n.handshakeSlack())
	defer cancel()
	if len(addrs) == 1 {
		return n.dialAddr(ctx, addrs[0], addrs, p.kind, hello)
	}
	return firstOf(ctx, len(addrs), nextAfter, func(i int) (net.Conn, error) { return n.dialAddr(ctx, addrs[i], addrs, p.kind, hello) })
}

// nextAfter is how long the first address of a node may take before the next one is tried as well.
const nextAfter = 250 * time.Millisecond

// firstOf makes one connection of up to count. The next try begins when one has failed, or has taken so long. The error is the first one.
func firstOf(ctx context.Context, count int, next time.Duration, try func(int) (net.Conn, error)) (net.Conn, error) {
	type result struct {
		c   net.Conn
		err error
	}
	results := make(chan result, count)
	begun, open := 0, 0
	begin := func() {
		i := begun
		begun, open = begun+1, open+1
		go func() {
			c, err := try(i)
			results <- result{c, err}
		}()
	}
	var first error
	t := time.NewTicker(next)
	defer t.Stop()
	for begin(); open > 0; {
		select {
		case r := <-results:
			open--
			if r.err == nil {
				go func() { // the others have heard that ctx ends
					for range open {
						if late := <-results; late.c != nil {
							late.c.Close()
						}
					}
				}()
				return r.c, nil
			}
			if first == nil {
				first = r.err
			}
		case <-t.C:
		}
		if begun < count && ctx.Err() == nil {
			begin()
		}
	}
	return nil, first
}

// dialAddr connects to a node at one of its addresses. Its certificate may be for any of them.
func (n *Node) dialAddr(ctx context.Context, addr string, all []string, kind string, hello []byte) (net.Conn, error) {
	c, err := n.connect(ctx, addr, all)
	if err != nil {
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	if err := introduce(ctx, c, hello); err != nil {
		c.Close()
		if errors.Is(err, errGivenUp) && n.o.IsGivenUp != nil {
			n.o.IsGivenUp(addr)
		}
		return nil, fmt.Errorf("dial %s for a connection of type %s: %w", addr, kind, err)
	}
	return c, nil
}

func (n *Node) connect(ctx context.Context, addr string, all []string) (net.Conn, error) {
	reaching, cancel := context.WithTimeout(ctx, prefaceTimeout) // an unreachable host gets no handshakeSlack
	defer cancel()
	c, err := n.o.Dial(reaching, "tcp", addr)
	if err != nil {
		return nil, err
	}
	tune(c)
	if n.o.TLSClient == nil {
		return c, nil
	}
	var names []string
	for _, a := range append([]string{addr, c.RemoteAddr().String()}, all...) {
		if host, _, err := net.SplitHostPort(a); err == nil && !slices.Contains(names, host) {
			names = append(names, host)
		}
	}
	secure, err := n.secure(ctx, c, names)
	switch {
	case err == nil || !speaksPlainly(err):
		return secure, err
	case !n.o.TLSOptional:
		return nil, fmt.Errorf("%w: %w", ErrWithoutTLS, err)
	}
	if c, err = n.o.Dial(ctx, "tcp", addr); err == nil {
		tune(c)
	}
	return c, err
}

// introduce sends the preface and waits for the answer.
func introduce(ctx context.Context, c net.Conn, hello []byte) error {
	stop := context.AfterFunc(ctx, func() { c.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	if _, err := c.Write(hello); err != nil {
		return fmt.Errorf("write connection preface: %w", err)
	}
	var answer [1]byte
	if _, err := c.Read(answer[:]); err != nil {
		return fmt.Errorf("read response to connection preface: %w", err)
	}
	if answer[0] == answerGivenUp {
		return fmt.Errorf("%w: %w", ErrRefused, errGivenUp)
	}
	if answer[0] != answerWelcome {
		return fmt.Errorf("%w: %s", ErrRefused, answerText[answer[0]])
	}
	if !stop() {
		return ctx.Err()
	}
	return nil
}

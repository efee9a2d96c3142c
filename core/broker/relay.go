package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strconv"
	"sync"
	"time"

	"sluice/core/kafka"
	"sluice/core/meta"
	"sluice/core/peer"
)

// People and scripts that use the HTTP port of a node are served by the requests that Kafka's clients send, so that rights, quotas and the audit log hold for them too. A
// connection to this node goes through memory. One to another node goes over a connection between nodes, and begins with an introduction of the client:
//
//	0 length of the rest u16, big endian | 2 CBOR: {1: principal, 2: address}
//
// The other node believes it, as it believes everything that nodes say.
const (
	// kindRelay is the kind of these connections between nodes.
	kindRelay = "clients"
	// relayListener is the name of their listener. Its clients are told the ids of nodes in place of addresses.
	relayListener = "relay"
	// introductionTimeout is how long an introduction may take to come.
	introductionTimeout = 10 * time.Second
)

// Client is somebody whom the HTTP port has found out.
type Client struct {
	Principal string `cbor:"1,keyasint"` // as Kafka writes it: "User:alice"
	Host      string `cbor:"2,keyasint"` // the address that the client has, without port
}

var errRelayClosed = errors.New("the node is stopping")

// relayEndpoint is the address of a node for the clients of the relay.
func relayEndpoint(node meta.NodeID) endpoint { return endpoint{strconv.Itoa(int(node)), 1} }

// RelayAddr is the address of this node for Dial.
func (b *Broker) RelayAddr() string { return relayEndpoint(b.self()).String() }

// Dial connects a client to the node that an address means, as RelayAddr and the answers on such connections tell it.
func (b *Broker) Dial(ctx context.Context, who Client, addr string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	id, err := strconv.ParseInt(host, 10, 32)
	if err != nil {
		return nil, fmt.Errorf("dial %s: the host part of the address must be a node id", addr)
	}
	if node := meta.NodeID(id); node != b.self() {
		return b.dialRelay(ctx, who, node)
	}
	ours, theirs := net.Pipe()
	if err := b.relay.give(ctx, &relayed{Conn: theirs, client: who, done: make(chan struct{})}); err != nil {
		return nil, err
	}
	return ours, nil
}

// dialRelay connects a client to another node.
func (b *Broker) dialRelay(ctx context.Context, who Client, node meta.NodeID) (net.Conn, error) {
	body := peer.Encode(who)
	if len(body) > math.MaxUint16 {
		return nil, fmt.Errorf("relay a client's connection to another node: "+
			"the client's principal is too long (%d bytes)",
			len(who.Principal))
	}
	conn, err := b.ctl.Groups().Dial(ctx, node, kindRelay)
	if err != nil {
		return nil, fmt.Errorf("connect to node %d: %w", node, err)
	}
	if _, err := conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(body))), body...)); err != nil {
		conn.Close()
		return nil, fmt.Errorf("relay a client's connection to node %d: %w", node, err)
	}
	return conn, nil
}

// relay is the listener of these connections.
type relay struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newRelay() *relay { return &relay{conns: make(chan net.Conn), closed: make(chan struct{})} }

func (r *relay) listener() kafka.Listener {
	return kafka.Listener{Name: relayListener, Listener: r, Known: func(c net.Conn) string { return c.(*relayed).client.Principal }}
}

// Accept implements net.Listener.
func (r *relay) Accept() (net.Conn, error) {
	select {
	case c := <-r.conns:
		return c, nil
	case <-r.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (r *relay) Close() error {
	r.once.Do(func() { close(r.closed) })
	return nil
}

// Addr implements net.Listener.
func (r *relay) Addr() net.Addr { return clientAddr("") }

// give hands a connection to the server, or closes it.
func (r *relay) give(ctx context.Context, c net.Conn) (err error) {
	select {
	case r.conns <- c:
		return nil
	case <-r.closed:
		err = errRelayClosed
	case <-ctx.Done():
		err = ctx.Err()
	}
	c.Close()
	return err
}

// serve takes a connection from another node, until it is closed.
func (r *relay) serve(ctx context.Context, _ meta.NodeID, raw net.Conn) {
	_ = raw.SetDeadline(time.Now().Add(introductionTimeout))
	who, err := readIntroduction(raw)
	if err != nil {
		return
	}
	_ = raw.SetDeadline(time.Time{})
	c := &relayed{Conn: raw, client: who, done: make(chan struct{})}
	if r.give(ctx, c) != nil {
		return
	}
	select {
	case <-c.done:
	case <-ctx.Done():
	}
}

// readIntroduction reads no byte more than the introduction.
func readIntroduction(r io.Reader) (who Client, err error) {
	var length [2]byte
	if _, err = io.ReadFull(r, length[:]); err != nil {
		return who, err
	}
	body := make([]byte, binary.BigEndian.Uint16(length[:]))
	if _, err = io.ReadFull(r, body); err != nil {
		return who, err
	}
	if err = peer.Decode(body, &who); err == nil && who.Principal == "" {
		err = errors.New("a client connection relayed by another node has no principal")
	}
	return who, err
}

// relayed is a connection whose client is elsewhere.
type relayed struct {
	net.Conn
	client Client
	once   sync.Once
	done   chan struct{}
}

// RemoteAddr is the client's.
func (c *relayed) RemoteAddr() net.Addr { return clientAddr(c.client.Host) }

// Close implements net.Conn.
func (c *relayed) Close() error {
	c.once.Do(func() { close(c.done) })
	return c.Conn.Close()
}

// clientAddr is the address of a client without a port that anybody knows.
type clientAddr string

func (clientAddr) Network() string  { return "tcp" }
func (a clientAddr) String() string { return net.JoinHostPort(string(a), "0") }

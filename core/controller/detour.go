package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"sluice/core/meta"
	"sluice/core/peer"
)

const (
	// probeAfter is how long a request may take before its link is tested with a ping.
	probeAfter = 500 * time.Millisecond
	// detourFor is how long requests avoid a link that has failed. Each new attempt at a link that is still cut delays
	// a request by probeAfter and pingTimeout.
	detourFor = 30 * time.Second
)

// relayRequest asks a node to pass a request on to another one.
type relayRequest struct {
	To   meta.NodeID     `cbor:"1,keyasint"`
	Name string          `cbor:"2,keyasint"`
	Body cbor.RawMessage `cbor:"3,keyasint"`
}

// detours has, for each node that cannot be reached directly, the node that relays its requests.
type detours struct {
	mu   sync.Mutex
	list map[meta.NodeID]detour
}

type detour struct {
	via   meta.NodeID
	since time.Time
}

func (d *detours) get(to meta.NodeID) (via meta.NodeID, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	x, ok := d.list[to]
	return x.via, ok && time.Since(x.since) < detourFor
}

// set stores a detour. The zero value removes it.
func (d *detours) set(to meta.NodeID, x detour) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.list == nil {
		d.list = make(map[meta.NodeID]detour)
	}
	d.list[to] = x
}

// RouteTo is LeaderOf for a request through Reach. If the link to the leader is cut, this node's replica knows no
// leader, so it falls back to the leader in the metadata.
func (c *Controller) RouteTo(id meta.ShardID) (node meta.NodeID, ok bool) {
	if node, _, ok := c.LeaderOf(id); ok {
		return node, true
	}
	image := c.Image()
	if s := image.Shard(id); s != nil && s.Leader != c.Self() {
		if n, ok := image.Node(s.Leader); ok && !n.Fenced {
			return n.ID, true
		}
	}
	return meta.NoNode, false
}

// Reach is Peers().Call, but goes through a third node if the link is cut. The request that was sent directly may then
// still arrive, even after later ones. The handler must tolerate that, and must not depend on the sender's id.
func (c *Controller) Reach(ctx context.Context, to meta.NodeID, name string, in, out any) error {
	if via, ok := c.detours.get(to); ok {
		err := c.relay(ctx, via, to, name, in, out)
		if err != nil && !errors.Is(err, peer.ErrNotLeader) {
			c.detours.set(to, detour{})
		}
		return err
	}
	direct, cancel := context.WithCancel(ctx)
	defer cancel()
	via, probed := meta.NoNode, make(chan struct{})
	probe := time.AfterFunc(probeAfter, func() {
		defer close(probed)
		if via = c.findDetour(direct, to); via != meta.NoNode {
			cancel()
		}
	})
	err := c.peers.Call(direct, to, name, in, out)
	cancel()
	if !probe.Stop() {
		<-probed
	}
	if err == nil || errors.Is(err, peer.ErrRemote) || errors.Is(err, peer.ErrNotLeader) {
		return err
	}
	if via == meta.NoNode && ctx.Err() == nil {
		via = c.findDetour(ctx, to)
	}
	if via == meta.NoNode {
		return err
	}
	c.log.Warn("cannot reach a node directly; relaying requests through another node", "node", to, "via", via)
	c.detours.set(to, detour{via, time.Now()})
	return c.relay(ctx, via, to, name, in, out)
}

// findDetour returns a node through which another one responds to a ping, if that one does not respond directly.
// Otherwise it returns NoNode.
func (c *Controller) findDetour(ctx context.Context, to meta.NodeID) meta.NodeID {
	ping := func(via meta.NodeID) bool {
		ctx, cancel := context.WithTimeout(ctx, pingTimeout)
		defer cancel()
		if via == to {
			return c.peers.Call(ctx, to, "ping", nil, nil) == nil
		}
		return c.relay(ctx, via, to, "ping", struct{}{}, nil) == nil
	}
	if ping(to) {
		return meta.NoNode
	}
	for _, n := range c.Image().Nodes() {
		if ctx.Err() == nil && n.ID != to && n.ID != c.Self() && !n.Fenced && ping(n.ID) {
			return n.ID
		}
	}
	return meta.NoNode
}

func (c *Controller) relay(ctx context.Context, via, to meta.NodeID, name string, in, out any) error {
	q := &relayRequest{To: to, Name: name, Body: peer.Encode(in)}
	if err := c.peers.Call(ctx, via, "relay", q, out); err != nil {
		return fmt.Errorf("call node %d through node %d: %w", to, via, err)
	}
	return nil
}

func (c *Controller) answerRelay(ctx context.Context, _ meta.NodeID, q *relayRequest) (cbor.RawMessage, error) {
	var out cbor.RawMessage
	err := c.peers.Call(ctx, q.To, q.Name, q.Body, &out)
	return out, err
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sluice/core/meta"
)

// findTimeout bounds the question to one address.
const findTimeout = 3 * time.Second

// movedNodes keeps where nodes are that have moved to other addresses while nobody led the metadata, which cannot be told of it then.
type movedNodes struct {
	mu   sync.Mutex
	list map[meta.NodeID]movedNode
}

type movedNode struct {
	addr    string
	instead string // the address that was known otherwise; another one is newer
}

// findRequest tells a node of the same cluster where nodes are, the sender among them. The answer is of the same kind.
type findRequest struct {
	Cluster string    `cbor:"1,keyasint"`
	Nodes   []address `cbor:"2,keyasint"`
}

// findOthers asks the addresses that this node was started with. It is for a cluster whose nodes have moved all at once: each asks at least one of the others,
// and tells what it has heard.
func (c *Controller) findOthers(ctx context.Context) {
	for _, addr := range c.o.Join {
		if err := c.find(ctx, addr); err != nil && ctx.Err() == nil {
			c.log.Debug("no node of this cluster found", "at", addr, "err", err)
		}
	}
}

func (c *Controller) find(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	var answer findRequest
	if _, err := c.askAddr(ctx, addr, "find", c.whereabouts(), &answer); err != nil {
		return err
	}
	return c.noteMoved(&answer)
}

func (c *Controller) answerFind(_ context.Context, _ meta.NodeID, q *findRequest) (*findRequest, error) {
	if _, led := c.Leader(); led {
		q.Nodes = nil // the sender can register its address, and is refused then if it is a copy of a node that runs
	}
	if err := c.noteMoved(q); err != nil {
		return nil, err
	}
	return c.whereabouts(), nil
}

// errOtherCluster is returned to a node that asks a node of another cluster.
var errOtherCluster = errors.New("the two nodes do not belong to the same cluster")

// whereabouts lists the nodes that have moved as far as this one knows, and itself.
func (c *Controller) whereabouts() *findRequest {
	q := &findRequest{Cluster: c.id.clusterID(), Nodes: []address{{ID: c.Self(), Addr: c.o.Self.Addr}}}
	c.moved.mu.Lock()
	defer c.moved.mu.Unlock()
	for id, m := range c.moved.list {
		q.Nodes = append(q.Nodes, address{ID: id, Addr: m.addr})
	}
	return q
}

func (c *Controller) noteMoved(q *findRequest) error {
	if q.Cluster == "" || q.Cluster != c.id.clusterID() {
		return fmt.Errorf("find the nodes of cluster %q: %w", q.Cluster, errOtherCluster)
	}
	for _, n := range q.Nodes {
		known, _ := c.lastKnown(n.ID)
		if n.ID == c.Self() {
			continue
		}
		c.moved.mu.Lock()
		if n.Addr == known {
			delete(c.moved.list, n.ID)
			c.moved.mu.Unlock()
			continue
		}
		news := c.moved.list[n.ID].addr != n.Addr
		c.moved.list[n.ID] = movedNode{addr: n.Addr, instead: known}
		c.moved.mu.Unlock()
		if news {
			c.log.Info("node address changed", "node", n.ID, "address", n.Addr, "before", known)
		}
	}
	return nil
}

// resolve tells the shards where a node may listen: at the address that its name has now, and at the one that it had when it was last heard of.
func (c *Controller) resolve(id meta.NodeID) []string {
	var out []string
	if name := c.nameOf(id); name != "" {
		out = append(out, name)
	}
	addr, ok := c.lastKnown(id)
	c.moved.mu.Lock()
	defer c.moved.mu.Unlock()
	switch m, has := c.moved.list[id]; {
	case has && m.instead == addr: // and the other one as well: the node may have come back to it
		out = append(out, m.addr)
	case has:
		delete(c.moved.list, id) // the metadata have heard of it since
	}
	if ok {
		out = append(out, addr)
	}
	return out
}

func (c *Controller) nameOf(id meta.NodeID) string {
	if n, ok := c.Image().Node(id); ok {
		return n.Name
	}
	return c.id.read().Names[id]
}

// lastKnown is what the metadata says, otherwise where a node was before the last stop.
func (c *Controller) lastKnown(id meta.NodeID) (addr string, ok bool) {
	if n, ok := c.Image().Node(id); ok && n.Addr != "" {
		return n.Addr, true
	}
	for _, p := range c.id.read().Peers {
		if p.ID == id {
			return p.Addr, true
		}
	}
	return "", false
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"sluice/core/meta"
)

const (
	// youngFor is how long a cluster that this node has begun gives way to an older one that counts this node among its own.
	youngFor = 24 * time.Hour
	// joinCheckTimeout bounds how long a start waits for the addresses of --join to say which cluster they belong to.
	joinCheckTimeout = time.Second
	// foundersWait is how long nodes that have begun a cluster together serve no clients while some of them have not joined: a topic that is created meanwhile would get fewer
	// replicas than it should have, or be refused for good. One that ends in that moment holds the others up no longer than clients wait for a connection.
	foundersWait = 10 * time.Second
)

var (
	// ErrClaimed is returned when the node would begin a cluster, or has just begun one, though it is a member of another.
	ErrClaimed = errors.New("this node is a member of a cluster that is not the one in its data directory")
	// ErrOtherCluster is returned when the data directory belongs to another cluster than the addresses in Join.
	ErrOtherCluster = errors.New("the data directory belongs to another cluster")
	// errNotAllThere is returned while nodes that are to begin a cluster together wait for each other.
	errNotAllThere = errors.New("waiting for all initial nodes of the new cluster")
)

// claim is the call of a node of another cluster that takes this one for a member.
type claim struct {
	cluster string
	by      meta.Server
}

// claimed notes a claim, unless one waits to be looked at.
func (c *Controller) claimed(cluster string, by meta.Server) {
	select {
	case c.claims <- claim{cluster: cluster, by: by}:
	default:
	}
}

func (c *Controller) errClaimed(x claim) error {
	return fmt.Errorf(
		"%w: node %d of cluster %s lists this node (id %d) as a member, "+
			"but the data directory %s has no data of that cluster. Check that the disk "+
			"is mounted", ErrClaimed, x.by.Node, x.cluster, c.Self(), c.o.DataDir)
}

// found makes this node the first and only voter of a new cluster's metadata. An empty directory may be a disk that is not mounted, so the node first
// listens whether members of a cluster call it. The cluster id is written last: cut short before that, it all happens again, and nobody has heard of the
// first try.
func (c *Controller) found(ctx context.Context) error {
	if err := c.barred(); err != nil {
		return err
	}
	listen := time.NewTimer(time.Until(c.opened.Add(c.o.FoundAfter)))
	defer listen.Stop()
	select {
	case <-listen.C:
	case x := <-c.claims:
		return c.bar(c.errClaimed(x))
	case <-ctx.Done():
		return fmt.Errorf("create cluster: %w", ctx.Err())
	}
	if err := c.groups.Bootstrap(meta.MetadataShard, []meta.Server{c.Server()}); err != nil {
		return fmt.Errorf("bootstrap the metadata raft group: %w", err)
	}
	id := newUUID()
	if err := c.id.change(func(f *identityJSON) { f.ClusterID, f.Young = id, true }); err != nil {
		return fmt.Errorf("create cluster: %w", err)
	}
	c.log.Info("created a new cluster", "cluster", id, "node", c.Self())
	return nil
}

// watchClaims ends a node that has begun a cluster by mistake: members of another one call it. A cluster that a second node has joined, or that has served for
// a day, stays, and the log tells of the calls.
func (c *Controller) watchClaims(ctx context.Context) error {
	old := time.NewTimer(youngFor)
	defer old.Stop()
	young, told := c.id.read().Young, told{}
	for {
		changed := c.Changed()
		if young && len(c.Image().Nodes()) > 1 {
			young = c.stays()
		}
		select {
		case x := <-c.claims:
			switch err := c.errClaimed(x); {
			case x.cluster == c.id.clusterID(): // called while it was joining
			case young:
				return c.bar(err)
			case told.news(x.cluster):
				c.log.Warn("contacted by a node of another cluster", "err", err)
			}
		case <-old.C:
			young = young && c.stays()
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// stays notes that the cluster is not young any more.
func (c *Controller) stays() (young bool) {
	if err := c.id.change(func(f *identityJSON) { f.Young = false }); err != nil {
		c.log.Warn("cannot record in node.json that the cluster is no longer new: check the data disk. "+
			"After a restart, this node may shut down if a node of another cluster contacts it", "err", err)
	}
	return false
}

// whoMessage tells which node listens at an address. Question and answer are of the same kind.
type whoMessage struct {
	Server  meta.Server `cbor:"1,keyasint"`
	Cluster string      `cbor:"2,keyasint,omitempty"`
	// Founders are the nodes that one without a cluster would begin one with, itself among them: those at the addresses of its Join, once all have answered.
	Founders []meta.Server `cbor:"3,keyasint,omitempty"`
	// Process is another one after each start.
	Process string `cbor:"4,keyasint,omitempty"`
}

func (c *Controller) who() *whoMessage {
	m := &whoMessage{Server: c.Server(), Cluster: c.id.clusterID(), Process: c.process}
	if f := c.founders.Load(); f != nil {
		m.Founders = *f
	}
	return m
}

func (c *Controller) answerWho(context.Context, meta.NodeID, *whoMessage) (*whoMessage, error) {
	return c.who(), nil
}

// neighbour is what an address of Join has said. A node of the first release cannot tell who it is; it belongs to a cluster, or will soon.
type neighbour struct {
	whoMessage
	addr     string
	answered bool
	err      error
}

func (n *neighbour) mayBeJoined() bool { return n.answered && (n.err != nil || n.Cluster != "") }

// askJoin asks all addresses of Join at once who they are.
func (c *Controller) askJoin(ctx context.Context) []neighbour {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	out := make([]neighbour, len(c.o.Join))
	done := make(chan struct{})
	for i, addr := range c.o.Join {
		go func() {
			n := &out[i]
			n.addr = addr
			n.answered, n.err = c.askAddr(ctx, addr, "who", c.who(), &n.whoMessage)
			done <- struct{}{}
		}()
	}
	for range c.o.Join {
		<-done
	}
	return out
}

// foundTogether begins a cluster with the nodes at the addresses of Join, all of which have answered and belong to none. The one with the lowest id does so, once
// each of the others counts the same nodes; they join it then.
func (c *Controller) foundTogether(ctx context.Context, others []neighbour) error {
	founders := []meta.Server{c.Server()}
	for _, n := range others {
		founders = append(founders, n.Server)
	}
	slices.SortFunc(founders, meta.CompareServers)
	founders = slices.Compact(founders)
	for i, s := range founders[1:] {
		if s.Node == founders[i].Node {
			return fmt.Errorf("%w: two nodes in --join have the id %d: give each node a unique id", ErrRefused, s.Node)
		}
	}
	c.founders.Store(&founders)
	if first := founders[0]; first != c.Server() {
		return fmt.Errorf("%w: node %d will create the cluster", errNotAllThere, first.Node)
	}
	for _, n := range others {
		if n.Server != c.Server() && !slices.Equal(n.Founders, founders) {
			return n.disagreement(founders)
		}
	}
	return c.found(ctx)
}

// disagreement explains why a neighbour does not count the same founders. In a normal start, it has not counted yet.
func (n neighbour) disagreement(founders []meta.Server) error {
	if len(n.Founders) == 0 {
		return fmt.Errorf("%w: node %d at %s has not reached all nodes of its --join yet",
			errNotAllThere, n.Server.Node, n.addr)
	}
	return fmt.Errorf("%w: node %d at %s expects %s, but this node expects %s: use the same --join on all nodes",
		errNotAllThere, n.Server.Node, n.addr, nodeList(n.Founders), nodeList(founders))
}

// awaitFounders returns when all nodes that begin the cluster together are in it.
func (c *Controller) awaitFounders(ctx context.Context) {
	founders := c.founders.Load()
	if founders == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, foundersWait)
	defer cancel()
	for {
		changed := c.Changed()
		missing := slices.DeleteFunc(slices.Clone(*founders), func(s meta.Server) bool { _, ok := c.Image().Node(s.Node); return ok })
		if len(missing) == 0 {
			return
		}
		err := fmt.Errorf("%w: %s has not joined yet", errNotAllThere, nodeList(missing))
		c.alone.Store(&err)
		select {
		case <-changed:
		case <-ctx.Done():
			c.log.Warn("serving clients although not all initial nodes of the new cluster have joined", "err", err)
			return
		}
	}
}

func nodeList(servers []meta.Server) string {
	var ids []string
	for _, s := range servers {
		ids = append(ids, fmt.Sprint(s.Node))
	}
	return "nodes " + strings.Join(ids, ", ")
}

// checkJoin finds out whether the data directory belongs to another cluster than the nodes that this one was started to join.
func (c *Controller) checkJoin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, joinCheckTimeout)
	defer cancel()
	for _, n := range c.askJoin(ctx) {
		if own := c.id.clusterID(); n.Cluster != "" && n.Cluster != own {
			return fmt.Errorf("%w: %s belongs to cluster %s, but node %d at %s belongs to cluster %s",
				ErrOtherCluster, c.o.DataDir, own, n.Server.Node, n.addr, n.Cluster)
		}
	}
	return nil
}

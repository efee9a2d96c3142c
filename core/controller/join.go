package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/wait"
)

const (
	// joinWait and joinWaitMax separate the tries to join a cluster that does not answer.
	joinWait    = 100 * time.Millisecond
	joinWaitMax = 2 * time.Second
	// joinTimeout bounds one try; it contains takeOverWait.
	joinTimeout = 15 * time.Second
	// announceInterval and announceTimeout: how often a node that hears of no leader asks the others
	// to register it, and how long it waits for each.
	announceInterval = time.Second
	announceTimeout  = 3 * time.Second
	// takeOverWait is how long the directory that has a node id now may take to be found dead,
	// when another one asks for the id. It is above fenceAfter.
	takeOverWait = fenceAfter + 2*time.Second
)

var (
	// ErrRefused is returned when the cluster does not want this node: its id is in use.
	ErrRefused = errors.New("cluster refused this node")
	// ErrRemoved is returned when this node was removed from the cluster: what its data directory holds is not needed any more.
	ErrRemoved = errors.New("this node was removed from the cluster")
	// errNotFencedYet is returned while a node's id belongs to a directory that does not answer and is not known to be dead.
	errNotFencedYet = errors.New("the node id is in use by another node, which is not responding " +
		"but was active recently")
	// errNotFounded is returned while the first leader has not yet committed the cluster's id.
	errNotFounded = errors.New("the cluster is being created")
)

type joinRequest struct {
	Node meta.Node `cbor:"1,keyasint"`
	// Level is the newest that the node can read; the first release does not tell.
	Level meta.Level `cbor:"2,keyasint,omitempty"`
	// Replace takes the node's id from a directory that has not been silent for long.
	Replace bool `cbor:"3,keyasint,omitempty"`
}

type joinAnswer struct {
	ClusterID string    `cbor:"1,keyasint"`
	Peers     []address `cbor:"2,keyasint"`
	Refused   string    `cbor:"3,keyasint,omitempty"`
	// Names are the addresses by name of the peers that have one.
	Names map[meta.NodeID]string `cbor:"4,keyasint,omitempty"`
}

// enterCluster makes sure that the data directory belongs to a cluster.
func (c *Controller) enterCluster(ctx context.Context) error {
	switch {
	case c.id.clusterID() != "":
		return c.barred()
	case len(c.o.Join) > 0:
		return c.join(ctx)
	}
	return c.found(ctx)
}

func (c *Controller) join(ctx context.Context) error {
	if c.HasReplica(meta.MetadataShard) { // of a cluster that was never founded: see found
		if err := c.groups.Remove(meta.MetadataShard); err != nil {
			return fmt.Errorf("join: %w", err)
		}
	}
	backoff, told := wait.Backoff(0), told{}
	for try := 0; ; try++ {
		err := c.tryJoin(ctx, try)
		if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, ErrClaimed) {
			c.alone.Store(nil)
			return err
		}
		waiting := fmt.Errorf("it cannot join or create a cluster with the nodes in --join yet: %w", err)
		c.alone.Store(&waiting)
		if told.news(err.Error()) {
			c.log.Info("cannot join the cluster yet", "err", err)
			backoff = 0 // something happens
		}
		if !wait.Sleep(ctx, backoff.Next(joinWait, joinWaitMax)) {
			return fmt.Errorf("join: %w", ctx.Err())
		}
	}
}

// told keeps a log from saying the same thing at each try: it has what was said, and when.
type told map[string]time.Time

const (
	// tellAgain is after how long something that has not changed is told again.
	tellAgain = time.Minute
	// toldMax texts are remembered.
	toldMax = 100
)

// ownPort is the end of a connection that is another one at each try.
var ownPort = regexp.MustCompile(`:\d+->`)

func (t *told) news(text string) bool {
	text = ownPort.ReplaceAllString(text, "->")
	if last, ok := (*t)[text]; ok && time.Since(last) < tellAgain {
		return false
	}
	if len(*t) >= toldMax || *t == nil {
		*t = told{}
	}
	(*t)[text] = time.Now()
	return true
}

// tryJoin joins the cluster that the addresses of Join belong to, each of which gets its turn, or begins one with them.
func (c *Controller) tryJoin(ctx context.Context, try int) error {
	neighbours := c.askJoin(ctx)
	var members []neighbour
	var silent error
	for _, n := range neighbours {
		switch {
		case n.mayBeJoined():
			members = append(members, n)
		case !n.answered:
			silent = errors.Join(silent, n.err)
		}
	}
	for _, n := range members {
		if first := members[0]; n.Cluster != "" && first.Cluster != "" && n.Cluster != first.Cluster {
			return fmt.Errorf("%w: --join lists nodes of two clusters: %s belongs to %s, and %s to %s",
				ErrRefused, first.addr, first.Cluster, n.addr, n.Cluster)
		}
	}
	switch {
	case len(members) > 0:
		return c.joinVia(ctx, members[try%len(members)].addr)
	case silent != nil:
		return silent
	}
	return c.foundTogether(ctx, neighbours)
}

// askAddr asks whoever listens at an address; answered is true also where it answers with an error.
func (c *Controller) askAddr(ctx context.Context, addr, name string, in, out any) (answered bool, err error) {
	raw, err := c.groups.DialAddr(ctx, addr, kindJoin)
	if err != nil {
		return false, err
	}
	defer raw.Close()
	err = peer.Ask(ctx, raw, name, in, out)
	return err == nil || errors.Is(err, peer.ErrRemote), err
}

func (c *Controller) joinVia(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	var answer joinAnswer
	if _, err := c.askAddr(ctx, addr, "join", &joinRequest{Node: c.o.Self, Level: c.level, Replace: c.o.Replace}, &answer); err != nil {
		return fmt.Errorf("join via %s: %w", addr, err)
	}
	if answer.Refused != "" {
		return fmt.Errorf("join via %s: %w: %s", addr, ErrRefused, answer.Refused)
	}
	if err := c.unbar(); err != nil {
		return err
	}
	c.log.Info("joined a cluster", "cluster", answer.ClusterID, "node", c.Self(), "via", addr)
	return c.id.change(func(f *identityJSON) { f.ClusterID, f.Peers, f.Names = answer.ClusterID, answer.Peers, answer.Names })
}

// acceptJoin registers the node. When its id belongs to another directory, that one gets the time
// to be found dead. It is called alive when it says so itself: to find that it is dead may take longer, as a new leader of the
// metadata begins to count anew.
func (c *Controller) acceptJoin(ctx context.Context, _ meta.NodeID, q *joinRequest) (*joinAnswer, error) {
	n := q.Node
	if c.Metadata() == nil {
		return nil, errors.New("this node has not joined a cluster yet")
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout-time.Second) // so that the node hears why
	defer cancel()
	deadline := time.Now().Add(takeOverWait)
	owner, known := c.Image().Node(n.ID)
	request := &registerRequest{Node: n, Level: q.Level, Replace: q.Replace && known, Owner: owner.Incarnation}
	for {
		changed := c.Changed()
		res, err := c.Submit(ctx, request)
		switch {
		case err != nil:
			return nil, err
		case res.Err != nil && res.Err.Code == notFreeYet:
			return nil, res.Err
		case res.Err == nil:
			return &joinAnswer{ClusterID: c.id.clusterID(), Peers: c.addresses(), Names: c.names()}, nil
		case c.waitFenced(ctx, n.ID, changed, deadline):
		case c.silentOwner(ctx, n):
			return nil, fmt.Errorf("%w: node id %d: %s", errNotFencedYet, n.ID, res.Err.Message)
		default:
			return &joinAnswer{Refused: res.Err.Message}, nil
		}
	}
}

// silentOwner tells whether the directory that a node's id belongs to is another one that does not answer.
func (c *Controller) silentOwner(ctx context.Context, n meta.Node) bool {
	owner, ok := c.Image().Node(n.ID)
	if !ok || owner.Incarnation == n.Incarnation || n.ID == c.Self() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var pong pingAnswer
	err := c.peers.Call(ctx, n.ID, "ping", nil, &pong)
	return err != nil || pong.Server != owner.Server()
}

// waitFenced waits until the node is fenced and returns false when it is not in time.
func (c *Controller) waitFenced(ctx context.Context, id meta.NodeID, changed <-chan struct{}, deadline time.Time) bool {
	t := time.NewTimer(time.Until(deadline))
	defer t.Stop()
	for {
		if n, ok := c.Image().Node(id); ok && n.Fenced {
			return time.Now().Before(deadline)
		}
		select {
		case <-changed:
			changed = c.Changed()
		case <-t.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// HasReplica tells whether there is a replica of a shard on disk, open or not.
func (c *Controller) HasReplica(id meta.ShardID) bool {
	_, err := c.o.FS.Stat(filepath.Join(c.o.DataDir, "shards", strconv.FormatUint(uint64(id), 10)))
	return err == nil
}

// addresses are the other nodes as the identity file keeps them.
func (c *Controller) addresses() []address {
	var out []address
	for _, n := range c.Image().Nodes() {
		out = append(out, address{ID: n.ID, Addr: n.Addr})
	}
	return out
}

// names are the addresses by name of the nodes that have one.
func (c *Controller) names() map[meta.NodeID]string {
	out := make(map[meta.NodeID]string)
	for _, n := range c.Image().Nodes() {
		if n.Name != "" {
			out[n.ID] = n.Name
		}
	}
	return out
}

// keepPeers writes down where the others are whenever that changes.
func (c *Controller) keepPeers(ctx context.Context) {
	for {
		changed := c.Changed()
		now, names, kept := c.addresses(), c.names(), c.id.read()
		if len(now) > 0 && (!slices.Equal(now, kept.Peers) || !maps.Equal(names, kept.Names)) {
			if err := c.id.change(func(f *identityJSON) { f.Peers, f.Names = now, names }); err != nil {
				c.log.Warn("cannot store the addresses of the other nodes", "err", err)
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

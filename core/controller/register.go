package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/wait"
)

const (
	// idFreeAfter is how long a node has to be silent before another data directory gets its id without being told to replace it: a node that is being restarted, or whose
	// disk is not mounted yet, must not lose its place.
	idFreeAfter = 10 * time.Minute
	// notFreeYet is the code of a registration that may be granted later.
	notFreeYet = kcode.BrokerNotAvailable
)

// registerRequest makes a node a member of the cluster, or tells its changed addresses. It goes over the wire as meta.RegisterNode did in the first release.
type registerRequest struct {
	Node  meta.Node  `cbor:"1,keyasint"`
	Level meta.Level `cbor:"2,keyasint,omitempty"`
	// Replace takes the node's id from a directory that has not been silent for long.
	Replace bool `cbor:"3,keyasint,omitempty"`
	// Returns is true of a directory that has belonged to the cluster.
	Returns bool `cbor:"4,keyasint,omitempty"`
	// Process is the one that asks, as in whoMessage.
	Process string `cbor:"5,keyasint,omitempty"`
	// Owner is the directory that had the id when a join arrived. The request may wait for seconds and outlive its
	// node, so it replaces no other. Earlier releases ignore it.
	Owner string `cbor:"6,keyasint,omitempty"`
}

// moveAnswer is what a node hears that has moved to another address.
type moveAnswer struct {
	Removed bool           `cbor:"1,keyasint,omitempty"` // it was removed from the cluster
	Refusal *kcode.Refusal `cbor:"2,keyasint,omitempty"` // its id belongs to another data directory, or to a copy of its own
}

// register tells the cluster of this node as it is now, then reports readiness.
// It waits for checked: the node serves nothing while it may be in the wrong cluster.
func (c *Controller) register(ctx context.Context, checked <-chan error) error {
	next, told := time.Now().Add(announceInterval), told{}
	for {
		err := c.tryRegister(ctx)
		if err == nil {
			if err := <-checked; err != nil {
				return err
			}
			c.awaitFounders(ctx)
			c.alone.Store(nil)
			close(c.ready)
			return nil
		}
		if !errors.Is(err, ErrRefused) && time.Now().After(next) {
			c.findOthers(ctx)
			if refused := c.announce(ctx); refused != nil {
				err = refused
			}
			if alone := c.noteAlone(ctx); alone != nil && told.news(alone.Error()) {
				c.log.Warn("waiting for the other nodes of the cluster", "why", alone)
			}
			next = time.Now().Add(announceInterval)
		}
		if errors.Is(err, ErrRefused) {
			return err
		}
		if refusal := (*kcode.Refusal)(nil); errors.As(err, &refusal) && told.news(refusal.Message) {
			c.log.Warn("this node is not registered yet", "err", refusal)
		}
		if !wait.Sleep(ctx, retryWait) {
			return nil
		}
	}
}

// announce asks the other nodes to register this one. It is for a node that has moved to another address while it was down, or whose id has another directory: the
// leader does not look for it where it is, so it never hears who leads. It returns why the node is refused.
func (c *Controller) announce(ctx context.Context) error {
	r := c.registration()
	for _, p := range c.id.read().Peers {
		if p.ID == c.Self() || ctx.Err() != nil {
			continue
		}
		call, cancel := context.WithTimeout(ctx, announceTimeout)
		var answer moveAnswer
		err := c.peers.Call(call, p.ID, "register", r, &answer)
		cancel()
		if answer.Removed {
			c.removedOnce.Do(func() { close(c.removed) })
		}
		if err == nil {
			return c.refused(answer.Refusal)
		}
		c.log.Debug("cannot announce this node to the cluster", "to", p.ID, "err", err)
	}
	return nil
}

// refused makes an error of a refusal: one that wraps ErrRefused is final.
func (c *Controller) refused(r *kcode.Refusal) error {
	switch {
	case r == nil:
		return nil
	case r.Code == notFreeYet:
		return r
	}
	return fmt.Errorf("register node %d: %w: %s", c.Self(), ErrRefused, r.Message)
}

// acceptMove registers a node of this cluster on its behalf.
func (c *Controller) acceptMove(ctx context.Context, _ meta.NodeID, q *registerRequest) (*moveAnswer, error) {
	n := q.Node
	if c.Image().Unregistered(n.Server()) {
		return &moveAnswer{Removed: true}, nil
	}
	known, ok := c.Image().Node(n.ID)
	if !ok || known.Incarnation != n.Incarnation && !q.Returns {
		return nil, fmt.Errorf("register node %d: not a node of this cluster", n.ID)
	}
	// A registration counts as a sign of life. A node that cannot finish its start repeats this request, and would never
	// be fenced. At an unchanged address it needs no help: the leader reaches it, and the pings decide.
	if c.knowsAddress(n) {
		if err := c.CatchUp(ctx); err != nil || c.knowsAddress(n) {
			return &moveAnswer{}, err
		}
	}
	res, err := c.Submit(ctx, q)
	if err == nil && res.Err != nil && (known.Incarnation != n.Incarnation || res.Err.Code == kcode.DuplicateBrokerRegistration) {
		return &moveAnswer{Refusal: res.Err}, nil
	}
	return &moveAnswer{}, OneError(res, err)
}

// knowsAddress reports whether the metadata has this data directory at this address for other nodes.
func (c *Controller) knowsAddress(n meta.Node) bool {
	image := c.Image()
	known, _ := image.Node(n.ID)
	return known.Server() == n.Server() && known.Addr == n.Addr &&
		(known.Name == n.Name || image.Level() < meta.LevelAddresses)
}

// registration says what this node is now.
func (c *Controller) registration() *registerRequest {
	return &registerRequest{Node: c.o.Self, Level: c.level, Replace: c.o.Replace, Returns: true, Process: c.process}
}

func (c *Controller) tryRegister(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if err := c.CatchUp(ctx); err != nil {
		return err
	}
	select {
	case <-c.current:
	default:
		close(c.current)
	}
	if c.Image().ClusterID() == "" {
		return errNotFounded
	}
	// Also when the metadata knows this node just so: the leader waits for it from here on, and what
	// was committed before is caught up with below. Else a node that was down for a moment would be
	// ready, and not yet waited for when changes are answered.
	res, err := c.Submit(ctx, c.registration())
	if err != nil {
		return err
	}
	if res.Err != nil {
		return c.refused(res.Err)
	}
	return c.CatchUp(ctx)
}

// keepRegistered tells the cluster this node's name and listeners once all nodes can keep them, which may be long after its start.
func (c *Controller) keepRegistered(ctx context.Context) {
	select {
	case <-c.ready:
	case <-ctx.Done():
		return
	}
	for ctx.Err() == nil {
		changed := c.Changed()
		image := c.Image()
		n, ok := image.Node(c.Self())
		if ok && n.Server() == c.Server() && image.Level() >= meta.LevelAddresses && !n.SameWays(c.o.Self) {
			if err := c.tryRegister(ctx); err != nil {
				c.log.Debug("cannot register this node's host names and listeners", "err", err)
				changed = c.tick.Wait()
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (x *execution) register(ctx context.Context, q *registerRequest) (meta.Result, error) {
	if err := x.ownerWaits(q); err != nil {
		return meta.Result{Err: err}, nil
	}
	if err := x.runsElsewhere(ctx, q); err != nil {
		return meta.Result{Err: err}, nil
	}
	res, err := x.commit(ctx, &meta.RegisterNode{Node: q.Node, Level: q.Level})
	if err == nil && res.Err == nil {
		x.setDown(q.Node.Server(), false)
	}
	x.membersChanged()
	return res, err
}

// runsElsewhere refuses new addresses of a node while another process answers as that node at the old one: a copy of its directory was started, as on a cloned machine.
func (l *lead) runsElsewhere(ctx context.Context, q *registerRequest) *kcode.Refusal {
	n := q.Node
	old, known := l.c.Image().Node(n.ID)
	if !known || old.Fenced || old.Server() != n.Server() || q.Process == "" || old.Addr == n.Addr && old.KafkaHost == n.KafkaHost && old.KafkaPort == n.KafkaPort {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	for _, addr := range []string{old.Addr, old.Name} { // its certificate may be for the name alone
		var there whoMessage
		if addr == "" {
			continue
		}
		if _, err := l.c.askAddr(ctx, addr, "who", l.c.who(), &there); err != nil || there.Server != n.Server() || there.Process == q.Process {
			continue
		}
		refusal := kcode.Refuse(kcode.DuplicateBrokerRegistration,
			"Node %d is already running at %s on a copy of this data directory. Stop one of the two nodes. "+
				"To add a node, use a new id and an empty directory", n.ID, addr)
		l.c.log.Warn("rejected a node that was started on a copy of a running node's data directory",
			"node", n.ID, "address", n.Addr, "answer", refusal.Message)
		return refusal
	}
	return nil
}

// ownerWaits returns why a node does not get its id, or not yet: it belongs to another data directory that was heard of not long ago.
func (l *lead) ownerWaits(q *registerRequest) *kcode.Refusal {
	image := l.c.Image()
	owner, known := image.Node(q.Node.ID)
	if !known || owner.Incarnation == q.Node.Incarnation || image.Unregistered(q.Node.Server()) {
		return nil
	}
	if q.Returns && !slices.Contains(owner.Former, q.Node.Incarnation) {
		return kcode.Refuse(kcode.BrokerIDNotRegistered,
			"This data directory is obsolete: node id %d now belongs to another data directory (unique id %s). "+
				"To rejoin, start the node with an empty directory",
			owner.ID, owner.Incarnation)
	}
	if q.Owner != "" && q.Owner != owner.Incarnation { // a node that lives asks again
		return kcode.Refuse(notFreeYet, "Another data directory (unique id %s) has taken node id %d meanwhile",
			owner.Incarnation, owner.ID)
	}
	if !owner.Fenced || q.Replace || l.silent(owner.Server()) >= idFreeAfter {
		return nil
	}
	refusal := kcode.Refuse(notFreeYet,
		"Node id %d belongs to another data directory (unique id %s), which was active less than %s ago. "+
			"To take over the id, start this node with --replace",
		owner.ID, owner.Incarnation, idFreeAfter)
	l.mu.Lock()
	news := l.mu.wantsID.news(q.Node.Server().String())
	l.mu.Unlock()
	if news {
		l.c.log.Warn("registration rejected: a new node uses the id of an unresponsive node, but lacks that node's data",
			"node", owner.ID, "address", q.Node.Addr, "answer", refusal.Message)
	}
	return refusal
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/shard"
	"sluice/core/wait"
)

const (
	// renewTimeout bounds one request to take a damaged replica out of its group.
	renewTimeout = 15 * time.Second
	// renewHold is how long a server that was taken out of a group is not added again by the leader that did it: until then what it answered before could
	// be taken for an answer of its new replica. It is above the time for which an answer counts in package shard.
	renewHold = 2 * time.Second
)

// Renew asks for the replica to be taken out of its group until somebody has done it, then deletes its log and checkpoint.
// The segment files stay: what of them matches the group's is not fetched again.
func (c *Controller) Renew(ctx context.Context, id meta.ShardID, wanted func() bool) bool {
	var backoff wait.Backoff
	for ctx.Err() == nil && wanted() {
		err := c.askToRenew(ctx, id)
		if err == nil {
			if err = c.groups.Remove(id); err == nil {
				c.recoveries.renewed.Inc()
				c.log.Info("rebuilding a corrupt replica", "shard", id)
				return true
			}
		}
		if ctx.Err() == nil && c.recoveries.Note(id, err) {
			c.log.Error("cannot rebuild a corrupt replica yet", "shard", id, "err", err, "hint", damageHint)
		}
		delay := backoff.Next(RecoveryWait, recoveryWaitMax)
		if errors.Is(err, errAlone) && delay == recoveryWaitMax {
			break // the caller opens the replica again: a read error may have passed, or a file may have been restored
		}
		wait.Sleep(ctx, delay)
	}
	return false
}

// errNotLed is returned by a node that does not lead the shard, or has no majority behind it.
var errNotLed = errors.New("not the shard's leader")

// errAlone is returned when a damaged replica has nobody to begin anew from.
var errAlone = errors.New("cannot rebuild the corrupt replica: no other node has a replica of the shard")

type renewRequest struct {
	Shard  meta.ShardID `cbor:"1,keyasint"`
	Server meta.Server  `cbor:"2,keyasint"`
}

// askToRenew asks the other members, of which one leads.
func (c *Controller) askToRenew(ctx context.Context, id meta.ShardID) error {
	var errs []error
	for _, node := range c.othersOf(id) {
		call, cancel := context.WithTimeout(ctx, renewTimeout)
		err := c.peers.Call(call, node, "renew", &renewRequest{Shard: id, Server: c.Server()}, nil)
		cancel()
		if err == nil {
			return nil
		}
		if errors.Is(err, peer.ErrNotLeader) {
			err = errNotLed
		}
		errs = append(errs, fmt.Errorf("node %d: %w", node, err))
	}
	if len(errs) == 0 {
		return errAlone
	}
	return errors.Join(errs...)
}

// othersOf are the other nodes that may have a replica of a shard.
func (c *Controller) othersOf(id meta.ShardID) (out []meta.NodeID) {
	if id == meta.MetadataShard {
		for _, p := range slices.Concat(c.addresses(), c.id.read().Peers) {
			out = append(out, p.ID)
		}
	} else if s := c.Image().Shard(id); s != nil {
		for _, v := range slices.Concat(s.Voters, s.Leaving) {
			out = append(out, v.Node)
		}
	}
	out = slices.DeleteFunc(out, func(n meta.NodeID) bool { return n == c.Self() })
	slices.Sort(out)
	return slices.Compact(out)
}

// serveRenew takes another node's damaged replica out of a group that this node leads. When it is answered without an
// error, that is committed, and only members that have what it had are left to decide anything. The members that are
// wanted have not changed, so it is added again as a new one.
func (c *Controller) serveRenew(ctx context.Context, from meta.NodeID, q *renewRequest) (struct{}, error) {
	if q.Server.Node != from || from == c.Self() {
		return struct{}{}, fmt.Errorf("rebuild replica of node %d: only that node may request the rebuild, "+
			"but the request came from node %d", q.Server.Node, from)
	}
	g, ok := c.groups.Group(q.Shard)
	if !ok {
		return struct{}{}, peer.ErrNotLeader
	}
	if _, ok := g.Serving(); !ok {
		return struct{}{}, peer.ErrNotLeader
	}
	return struct{}{}, c.takeOut(ctx, g, q)
}

func (c *Controller) takeOut(ctx context.Context, g *shard.Group, q *renewRequest) error {
	c.recoveries.Hold(q.Shard, q.Server, renewTimeout)
	defer c.recoveries.Hold(q.Shard, q.Server, renewHold)
	members, err := g.Committed(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(x shard.Replica) bool { return x.Server == q.Server }) {
		return nil
	}
	if err := g.RemoveServer(ctx, q.Server); err != nil {
		return err
	}
	c.log.Info("removed a corrupt replica from its shard", "shard", q.Shard, "server", q.Server)
	return nil
}

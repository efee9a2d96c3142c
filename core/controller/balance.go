package controller

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice/core/meta"
	"sluice/core/placement"
)

// balancer returns a balancer over the present image and what this leader knows of the nodes.
func (l *lead) balancer() *placement.Balancer {
	image := l.c.Image()
	b := &placement.Balancer{
		Image: image, Alive: l.live, DeadAfter: l.c.deadAfter(),
		Takes: func(id meta.NodeID) bool {
			n, ok := image.Node(id)
			return ok && !n.Draining && !n.Fenced && l.stable(n)
		},
		Silent: func(id meta.NodeID) time.Duration {
			n, ok := image.Node(id)
			if !ok || l.live(id) {
				return 0
			}
			return l.silent(n.Server())
		},
	}
	return b.WithSpace(func(id meta.NodeID) *placement.Space { return l.room(id).Space })
}

// knowsDisks reports whether every live node has been asked about its disk in this term.
func (l *lead) knowsDisks() bool {
	return !slices.ContainsFunc(l.c.Image().Nodes(), func(n meta.Node) bool {
		l.mu.Lock()
		_, asked := l.mu.room[n.ID]
		l.mu.Unlock()
		return !asked && n.ID != l.c.Self() && l.live(n.ID)
	})
}

// balanceNow wakes the balancer.
func (c *Controller) balanceNow() {
	select {
	case c.balanceWake <- struct{}{}:
	default:
	}
}

// runBalance has replicas moved while this node leads the metadata.
func (l *lead) runBalance(ctx context.Context) {
	for {
		tick := l.c.tick.Wait()
		if l.serving() == nil && ctx.Err() == nil {
			if err := l.balanceRound(ctx); err != nil && ctx.Err() == nil {
				l.c.log.Debug("balancing failed", "err", err)
			}
		}
		select {
		case <-tick:
		case <-l.c.balanceWake:
		case <-ctx.Done():
			return
		}
	}
}

// balanceRound plans and commits the next changes. It holds the lock of planning, so that no topic is placed meanwhile.
func (l *lead) balanceRound(ctx context.Context) error {
	if err := l.planning.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.planning.Release(1)
	if l.c.Image().ClusterID() == "" || !l.knowsDisks() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if done, err := l.refoundEmpty(ctx); done || err != nil {
		return err
	}
	if err := l.welcomeBack(ctx); err != nil {
		return err
	}
	b := l.balancer()
	request := b.Image.BalanceRequest()
	items := b.Plan(request != 0)
	switch {
	case len(items) > 0:
		_, err := l.propose(ctx, meta.RequestID{}, &meta.AssignShards{Items: items})
		l.tellMoves(items)
		if err == nil && l.c.AutoBalance() && request == 0 && completes(items) {
			_, err = l.propose(ctx, meta.RequestID{}, &meta.RequestBalance{})
		}
		return err
	case request != 0 && b.Moving() == 0 && !l.anyYoung():
		_, err := l.propose(ctx, meta.RequestID{}, &meta.EndBalance{Request: request})
		l.c.log.Info("replicas and leaders are balanced")
		return err
	case request == 0 && l.c.AutoBalance() && l.unshared():
		_, err := l.propose(ctx, meta.RequestID{}, &meta.RequestBalance{})
		l.c.log.Info("a node has no replicas; rebalancing replicas and leaders")
		return err
	}
	return errors.Join(l.growInternal(ctx, b), l.removeUnused(ctx, b.Blocked()))
}

// welcomeBack asks for balance when a node is back that was taken for dead. Where no other node could take its replicas it has kept them, and lost only its leads.
func (l *lead) welcomeBack(ctx context.Context) error {
	for _, n := range l.c.Image().Nodes() {
		if l.longDead(n.Server()) && !slices.Contains(l.wereDead, n.ID) {
			l.wereDead = append(l.wereDead, n.ID)
		}
	}
	dead := slices.DeleteFunc(slices.Clone(l.wereDead), l.live)
	if len(dead) < len(l.wereDead) && l.c.AutoBalance() {
		if _, err := l.propose(ctx, meta.RequestID{}, &meta.RequestBalance{}); err != nil {
			return fmt.Errorf("request balancing: %w", err)
		}
		l.c.log.Info("a node returned after a long absence; rebalancing replicas and leaders")
	}
	l.wereDead = dead
	return nil
}

// growAgain is the pause before the same partitions are grown again, after a node has cancelled that for lack of space.
const growAgain = time.Minute

// growInternal gives the internal topics the replicas that they could not have when they were made. Committed group offsets would otherwise go with one disk.
func (l *lead) growInternal(ctx context.Context, b *placement.Balancer) error {
	if !l.c.AutoBalance() {
		return nil
	}
	q := placement.GrowInternal(b.Image, l.c.o.Defaults, b.Takes)
	if q == nil || reflect.DeepEqual(q, l.grown) && time.Since(l.grownAt) < growAgain {
		return nil
	}
	cmd := l.planner(l.live).Reassign(q)
	if !slices.Contains(cmd.Refused, nil) {
		return fmt.Errorf("increase the replication factor of internal topics: %w", cmd.Refused[0])
	}
	if _, err := l.propose(ctx, meta.RequestID{}, cmd); err != nil {
		return fmt.Errorf("increase the replication factor of internal topics: %w", err)
	}
	l.grown, l.grownAt = q, time.Now()
	l.c.log.Info("increasing the replication factor of internal topics", "partitions", len(q.Items))
	return nil
}

// unshared tells whether a node has no replicas and would get some. One that has just come counts too, although it gets none before it is stable: new
// topics may have given it a few by then, and nobody would see any more that it lacks the others. The request waits for it.
func (l *lead) unshared() bool {
	b := l.balancer()
	stable := b.Takes
	b.Takes = func(id meta.NodeID) bool { return stable(id) || l.young(id) }
	return b.Unshared()
}

// young tells whether a node is alive, and not yet for so long that it may get replicas.
func (l *lead) young(id meta.NodeID) bool {
	n, ok := l.c.Image().Node(id)
	return ok && !n.Draining && l.live(id) && !l.stable(n)
}

// anyYoung tells whether a request to balance has to wait for a node: done without it, it would be forgotten before the node can take anything.
// A node that goes again is waited for no longer.
func (l *lead) anyYoung() bool {
	return slices.ContainsFunc(l.c.Image().Nodes(), func(n meta.Node) bool { return l.young(n.ID) })
}

// completes tells whether shards get replicas back that they lack since a dead node was removed: a new node takes its place, and
// shall lead its share too.
func completes(items []meta.ShardAssignment) bool {
	return slices.ContainsFunc(items, func(a meta.ShardAssignment) bool { return len(a.Voters) > len(a.From) })
}

func (l *lead) tellMoves(items []meta.ShardAssignment) {
	for _, a := range items {
		l.c.log.Info("reassigning the replicas of a shard",
			"shard", a.Shard, "from", serverNodes(a.From), "to", serverNodes(a.Voters))
	}
}

func serverNodes(servers []meta.Server) []meta.NodeID {
	out := make([]meta.NodeID, len(servers))
	for i, s := range servers {
		out[i] = s.Node
	}
	return out
}

// AutoBalance tells whether replicas and leaders are spread by themselves.
func (c *Controller) AutoBalance() bool {
	v, _ := c.Image().BrokerSetting(c.Self(), meta.AutoBalanceEnable)
	return strings.EqualFold(v, "true")
}

// deadAfter is how long a node is silent before its replicas are made elsewhere; 0: never.
func (c *Controller) deadAfter() time.Duration {
	v, _ := c.Image().BrokerSetting(c.Self(), meta.AutoBalanceDeadMs)
	ms, err := strconv.ParseInt(v, 10, 64)
	if err != nil || !c.AutoBalance() {
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

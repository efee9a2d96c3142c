package controller

import (
	"context"
	"fmt"
	"time"

	"sluice/core/meta"
	"sluice/core/placement"
	"sluice/core/shard"
)

// changeTimeout bounds one change of a group's members.
const changeTimeout = 10 * time.Second

// members keeps the metadata group's members: all registered nodes, an odd number of them with a vote.
type members struct {
	c  *Controller
	ch chan struct{}
}

func newMembers(c *Controller) *members { return &members{c: c, ch: make(chan struct{}, 1)} }

// poke has the members looked at now.
func (m *members) poke() {
	select {
	case m.ch <- struct{}{}:
	default:
	}
}

func (m *members) run(ctx context.Context) {
	for {
		tick := m.c.tick.Wait()
		for m.c.lead.serving() == nil && ctx.Err() == nil {
			changed, err := m.pass(ctx)
			if err != nil {
				m.c.log.Warn("cannot change the members of the metadata raft group", "err", err)
			}
			if !changed || err != nil {
				break
			}
		}
		select {
		case <-tick:
		case <-m.ch:
		case <-ctx.Done():
			return
		}
	}
}

func (m *members) pass(ctx context.Context) (changed bool, err error) {
	nodes := m.c.Image().Nodes()
	if len(nodes) == 0 {
		return false, nil
	}
	next := GroupOf(m.c.Metadata(), m.c.Server(), m.usable).TowardsQuorum(m.quorum())
	if next.Action == placement.Nothing {
		return false, nil
	}
	if err := ChangeMembers(ctx, m.c.Metadata(), next); err != nil {
		return false, err
	}
	m.c.log.Info("changed the members of the metadata group", "change", next.Action.String(), "server", next.Server, "members", len(m.c.Metadata().Replicas()))
	return true, nil
}

func (m *members) usable(s meta.Server) bool {
	return m.c.lead.live(s.Node) && !m.c.recoveries.Held(meta.MetadataShard, s)
}

// quorum says who shall vote. A node that drains counts, and keeps its vote where nobody can take it, until it has no replicas
// any more and is about to go.
func (m *members) quorum() *placement.Quorum {
	image := m.c.Image()
	q := &placement.Quorum{Bad: func(s meta.Server) bool {
		n, ok := image.Node(s.Node)
		return !ok || n.Draining || m.c.lead.longDead(s)
	}}
	staying := 0
	for _, n := range image.Nodes() {
		q.Nodes = append(q.Nodes, n.Server())
		if !n.Draining || placement.ReplicaCount(image, n.Server()) > 0 {
			staying++
		}
	}
	q.Target = placement.MetadataVoters(max(staying, 1))
	return q
}

// GroupOf returns a group that this node leads as package placement sees it.
func GroupOf(g *shard.Group, self meta.Server, usable func(meta.Server) bool) *placement.Group {
	out := &placement.Group{Self: self, Usable: usable}
	for _, r := range g.Replicas() {
		out.Members = append(out.Members, placement.Member{Server: r.Server, Voter: r.Voter, InSync: r.InSync})
	}
	return out
}

// ChangeMembers makes a change in a group that this node leads.
func ChangeMembers(ctx context.Context, g *shard.Group, x placement.Change) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	var err error
	switch x.Action {
	case placement.Add:
		err = g.AddNonvoter(ctx, x.Server)
	case placement.Promote:
		err = g.AddVoter(ctx, x.Server)
	case placement.Transfer:
		err = g.Transfer(ctx, x.Server.Node)
	case placement.Demote:
		err = g.Demote(ctx, x.Server)
	case placement.Remove:
		err = g.RemoveServer(ctx, x.Server)
	}
	if err != nil {
		return fmt.Errorf("%s member %s: %w", x.Action, x.Server, err)
	}
	return nil
}

package controller

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/meta"
	"sluice/core/peer"
	"sluice/core/shard"
)

// surveyTimeout limits the contact with one node. A node that accepts the connection and stays silent for this long
// is still treated as running.
const surveyTimeout = 5 * time.Second

// surveyAnswer is what a running node reports to `sluice cluster rescue`.
type surveyAnswer struct {
	Nodes    []address                      `cbor:"1,keyasint,omitempty"`
	Names    map[meta.NodeID]string         `cbor:"2,keyasint,omitempty"`
	Replicas map[meta.ShardID]surveyReplica `cbor:"3,keyasint,omitempty"`
}

// surveyReplica is one open replica, with its last entry.
type surveyReplica struct {
	Leads bool   `cbor:"1,keyasint,omitempty"`
	Term  uint64 `cbor:"2,keyasint"`
	Index uint64 `cbor:"3,keyasint"`
}

func (c *Controller) answerSurvey(context.Context, meta.NodeID, *struct{}) (*surveyAnswer, error) {
	a := &surveyAnswer{Nodes: c.addresses(), Names: c.names(), Replicas: make(map[meta.ShardID]surveyReplica)}
	for _, g := range c.groups.Groups() {
		leader, _, led := g.Leader()
		term, index := g.LastEntry()
		a.Replicas[g.ID()] = surveyReplica{Leads: led && leader == c.Self(), Term: term, Index: index}
	}
	return a, nil
}

// contact is a place at which a node is expected, and what was found there.
type contact struct {
	node  meta.NodeID // NoNode for an address of --join
	addrs []string

	accepted bool  // something accepts connections
	err      error // why it could not be identified
	who      whoMessage
	surveyAnswer
}

func (x *contact) identified() bool { return x.accepted && x.err == nil }

// survey contacts the nodes that a data directory knows, and then those at the addresses that these nodes know.
// It returns the contacts that accepted a connection, except for nodes of other clusters.
func survey(ctx context.Context, o *RescueOptions, f identityJSON) []*contact {
	tried := make(map[string]bool)
	untried := func(nodes []address, names map[meta.NodeID]string) (out []*contact) {
		for _, n := range nodes {
			addrs := slices.DeleteFunc([]string{names[n.ID], n.Addr}, func(a string) bool { return a == "" })
			if key := fmt.Sprint(n.ID, addrs); n.ID != f.NodeID && len(addrs) > 0 && !tried[key] {
				tried[key] = true
				out = append(out, &contact{node: n.ID, addrs: addrs})
			}
		}
		return out
	}
	nodes := slices.Clone(f.Peers)
	for _, addr := range o.Join {
		nodes = append(nodes, address{ID: meta.NoNode, Addr: addr})
	}
	var found []*contact
	for next := untried(nodes, f.Names); len(next) > 0; {
		round := next
		next = nil
		var wg sync.WaitGroup
		for _, x := range round {
			wg.Go(func() { x.ask(ctx, o) })
		}
		wg.Wait()
		for _, x := range round {
			if x.accepted && (x.who.Cluster == "" || x.who.Cluster == f.ClusterID) {
				found = append(found, x)
				next = append(next, untried(x.Nodes, x.Names)...)
			}
		}
	}
	return found
}

func (x *contact) ask(ctx context.Context, o *RescueOptions) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var accepted atomic.Bool
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := o.Dial(ctx, network, addr)
		if err == nil {
			accepted.Store(true)
		}
		return c, err
	}
	c, err := shard.DialAnonymous(ctx, shard.Options{Dial: dial, TLSClient: o.TLSClient, TLSOptional: true}, x.addrs)
	if x.accepted, x.err = accepted.Load(), err; err != nil {
		return
	}
	defer func() { _ = c.Close() }()
	if x.err = peer.Ask(ctx, c, "who", &whoMessage{}, &x.who); x.err != nil {
		return
	}
	if err := peer.Ask(ctx, c, "survey", nil, &x.surveyAnswer); !errors.Is(err, peer.ErrRemote) {
		x.err = err // ErrRemote: earlier releases do not know the request
	}
}

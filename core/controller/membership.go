package controller

import (
	"context"
	"slices"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/shard"
)

const (
	// joinStable is how long a node must have answered before it gets replicas: one that comes and goes would only cost copies.
	joinStable = 5 * time.Second
	// removedTimeout bounds the word to a node that it was removed.
	removedTimeout = time.Second
)

// moveRequest asks for other members of one shard.
type moveRequest struct {
	Shard meta.ShardID  `cbor:"1,keyasint"`
	Nodes []meta.NodeID `cbor:"2,keyasint"`
}

// removeRequest asks for a node to be removed from the cluster.
type removeRequest struct {
	Node meta.NodeID `cbor:"1,keyasint"`
	// Force removes a node that is dead: its shards get other members first, or go on with fewer.
	Force bool `cbor:"2,keyasint,omitempty"`
	// LoseData gives up the shards that only this node had.
	LoseData bool `cbor:"3,keyasint,omitempty"`
}

// balanceRequest asks for replicas and leaders to be spread evenly.
type balanceRequest struct{}

// Drain says that a node shall have no replicas, or with off that it may have some again. It returns when that is committed; the
// replicas go in their time.
func (c *Controller) Drain(ctx context.Context, node meta.NodeID, off bool) error {
	return OneError(c.Submit(ctx, &meta.DrainNode{Node: node, Drain: !off}))
}

// MoveShard gives a shard the members on these nodes, the preferred leader first. It returns when that is wanted, not when it is so.
func (c *Controller) MoveShard(ctx context.Context, id meta.ShardID, nodes []meta.NodeID) error {
	res, err := c.Submit(ctx, &moveRequest{Shard: id, Nodes: nodes})
	return OneError(firstError(res), err)
}

// RemoveNode removes a node that has no replicas any more from the cluster; with force also one that is dead and has some, and with
// loseData even if nobody else has its data.
func (c *Controller) RemoveNode(ctx context.Context, node meta.NodeID, force, loseData bool) error {
	r := &removeRequest{Node: node, Force: force, LoseData: loseData}
	return OneError(c.Submit(ctx, r))
}

// Balance has replicas and leaders spread evenly, also where that is not done by itself.
func (c *Controller) Balance(ctx context.Context) error {
	return OneError(c.Submit(ctx, &balanceRequest{}))
}

func (x *execution) drain(ctx context.Context, q *meta.DrainNode) (meta.Result, error) {
	defer x.membersChanged()
	res, err := x.commit(ctx, q)
	if err == nil && res.Err == nil && !q.Drain && x.c.AutoBalance() {
		_, err = x.propose(ctx, meta.RequestID{}, &meta.RequestBalance{})
	}
	return res, err
}

func (x *execution) requestBalance(ctx context.Context, _ *balanceRequest) (meta.Result, error) {
	defer x.membersChanged()
	return x.commit(ctx, &meta.RequestBalance{})
}

// replicasRemoved and replicasDeleted need no memory of their answers: committed twice they change nothing.

func (x *execution) replicasRemoved(ctx context.Context, q *meta.ReplicasRemoved) (meta.Result, error) {
	defer x.membersChanged()
	return x.propose(ctx, meta.RequestID{}, q)
}

func (x *execution) replicasDeleted(ctx context.Context, q *meta.ConfirmReplicaRemovals) (meta.Result, error) {
	defer x.membersChanged()
	return x.propose(ctx, meta.RequestID{}, q)
}

// membersChanged has the balancer and the metadata group's members looked at now.
func (l *lead) membersChanged() {
	l.c.balanceNow()
	l.c.members.poke()
}

func (x *execution) moveShard(ctx context.Context, q *moveRequest) (meta.Result, error) {
	defer x.membersChanged()
	image := x.c.Image()
	s := image.Shard(q.Shard)
	if s == nil {
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest, "Shard %d does not exist.", q.Shard)}, nil
	}
	if n := int(s.ReplicationFactor); len(q.Nodes) != n {
		return meta.Result{Err: kcode.Refuse(kcode.InvalidReplicaAssignment,
			"Shard %d has %d replicas: specify exactly one node for each replica.", s.ID, n)}, nil
	}
	a := meta.ShardAssignment{Shard: s.ID, Generation: s.Generation, From: s.Voters}
	for _, id := range q.Nodes {
		n, ok := image.Node(id)
		switch {
		case !ok:
			return meta.Result{Err: kcode.Refuse(kcode.InvalidReplicaAssignment, "Node %d is not registered.", id)}, nil
		case n.Draining:
			return meta.Result{Err: kcode.Refuse(kcode.InvalidReplicaAssignment,
				"Node %d is draining and cannot receive replicas.", id)}, nil
		}
		a.Voters = append(a.Voters, n.Server())
	}
	if err := x.balancer().CheckSpace(s, a.Voters); err != nil {
		return meta.Result{Err: err}, nil
	}
	res, err := x.commit(ctx, &meta.AssignShards{Items: []meta.ShardAssignment{a}})
	return firstError(res), err
}

// firstError makes the first refused item the answer.
func firstError(res meta.Result) meta.Result {
	for _, e := range res.Errors {
		if e != nil {
			return meta.Result{Err: e}
		}
	}
	return res
}

func (x *execution) removeNode(ctx context.Context, q *removeRequest) (meta.Result, error) {
	defer x.membersChanged()
	n, ok := x.c.Image().Node(q.Node)
	if !ok {
		return meta.Result{Err: kcode.Refuse(kcode.BrokerIDNotRegistered, "Node %d is not registered.", q.Node)}, nil
	}
	dead := n.Fenced && !x.live(n.ID)
	switch {
	case len(x.c.Image().Nodes()) == 1:
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"Node %d is the last one in the cluster and cannot be removed.", n.ID)}, nil
	case q.Force && !dead:
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"Node %d is alive: drain or stop it before you remove it.", n.ID)}, nil
	case !q.Force && x.votes(n.Server()):
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"Node %d is still a voter of the metadata group: drain it first.", n.ID)}, nil
	}
	if q.Force {
		if refused, err := x.abandon(ctx, n, q.LoseData); err != nil || refused != nil {
			return meta.Result{Err: refused}, err
		}
	}
	res, err := x.commit(ctx, &meta.UnregisterNode{Server: n.Server(), Dead: q.Force, LoseData: q.LoseData})
	if err == nil && res.Err == nil {
		x.c.log.Info("removed a node from the cluster", "node", n.ID, "incarnation", n.Incarnation)
		x.tellRemoved(ctx, n.ID)
		if x.c.AutoBalance() {
			_, err = x.propose(ctx, meta.RequestID{}, &meta.RequestBalance{})
		}
	}
	return res, err
}

// tellRemoved lets a node that is alive know that it is no longer one of the cluster: nobody replicates the metadata to it.
func (l *lead) tellRemoved(ctx context.Context, id meta.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, removedTimeout)
	defer cancel()
	if err := l.c.peers.Call(ctx, id, "removed", nil, nil); err != nil {
		l.c.log.Debug("cannot notify a node of its removal", "node", id, "err", err)
	}
}

// votes tells whether a server votes on the metadata.
func (l *lead) votes(s meta.Server) bool {
	return slices.ContainsFunc(l.c.Metadata().Replicas(), func(x shard.Replica) bool { return x.Server == s && x.Voter })
}

// abandon takes a dead node out of the wanted members of all shards. Where nobody can take its place, the shard goes on with fewer
// until somebody can.
func (l *lead) abandon(ctx context.Context, n meta.Node, loseData bool) (*kcode.Refusal, error) {
	b := l.balancer()
	b.Abandon()
	cmd := &meta.AssignShards{}
	for _, s := range l.c.Image().Shards() {
		at := slices.Index(s.Voters, n.Server())
		switch {
		case s.Lost:
			continue
		case slices.Contains(s.Leaving, n.Server()) && !loseData && !l.goesOn(s, n.ID):
			return kcode.Refuse(kcode.InvalidRequest,
				"Shard %d (%d partitions) cannot finish moving off node %d while that node is down. "+
					"Restart the node, or discard the data with --lose-data.", s.ID, s.Partitions, n.ID), nil
		case at < 0:
			continue
		}
		switch only := len(s.Voters) == 1 && len(s.Leaving) == 0; {
		case only && loseData:
			continue
		case only:
			return kcode.Refuse(kcode.InvalidRequest,
				"Node %d has the only replica of shard %d (%d partitions): "+
					"restart that node, or discard the data with --lose-data.", n.ID, s.ID, s.Partitions), nil
		case !b.HasMajority(s):
			return kcode.Refuse(kcode.InvalidRequest,
				"Shard %d does not have a majority of its replicas online: "+
					"first restart node %d or another node that has a replica of the shard. "+
					"If their disks are lost, `sluice doctor` shows the rescue command.",
				s.ID, n.ID), nil
		}
		cmd.Items = append(cmd.Items, b.Without(s, at))
	}
	if len(cmd.Items) == 0 {
		return nil, nil
	}
	res, err := l.propose(ctx, meta.RequestID{}, cmd)
	return firstError(res).Err, err
}

// goesOn tells whether a shard that is being moved has its data and a leader without a node that it is moved away from: its leader is
// alive, and so are as many of those that were in sync as the shard needs.
func (l *lead) goesOn(s *meta.Shard, without meta.NodeID) bool {
	up := 0
	for _, id := range s.ISR {
		if id != without && l.live(id) {
			up++
		}
	}
	return s.Leader != without && l.live(s.Leader) && up > len(s.Voters)/2
}

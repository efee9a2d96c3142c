package controller

import (
	"context"
	"errors"
	"slices"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/shard"
)

// recoverRequest asks for a shard whose data is lost to begin anew, with empty partitions.
type recoverRequest struct {
	Shard    meta.ShardID `cbor:"1,keyasint"`
	LoseCopy bool         `cbor:"2,keyasint,omitempty"`
}

// RecoverShard begins a shard anew whose data is lost. Its partitions are empty afterwards. With loseCopy also if a node has a copy that it
// cannot lead alone: the shard was being moved to it.
func (c *Controller) RecoverShard(ctx context.Context, id meta.ShardID, loseCopy bool) error {
	return OneError(c.Submit(ctx, &recoverRequest{Shard: id, LoseCopy: loseCopy}))
}

func (x *execution) recoverShard(ctx context.Context, q *recoverRequest) (meta.Result, error) {
	defer x.membersChanged()
	image := x.c.Image()
	s := image.Shard(q.Shard)
	if s != nil && !image.HasLost(s) && x.onlyReplicaIsCorrupt(ctx, s) {
		lose := &meta.LoseShard{Shard: s.ID, ModIndex: s.ModIndex, Term: s.Term}
		if res, err := x.propose(ctx, meta.RequestID{}, lose); err != nil || res.Err != nil {
			return res, err
		}
		image = x.c.Image()
		s = image.Shard(q.Shard)
	}
	switch {
	case s == nil:
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest, "Shard %d does not exist.", q.Shard)}, nil
	case !image.HasLost(s):
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"Shard %d still has its data and needs no recovery. If a partition has lost segment files, "+
				"run kafka-delete-records.sh up to the end offset of the last lost segment.",
			s.ID)}, nil
	case hasCopy(s) && !q.LoseCopy:
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"An unfinished reassignment left node %d with a full copy of shard %d. "+
				"The copy is unusable without the lost replica on node %d. "+
				"Restore the disk of node %d, or discard the copy with --lose-copy.",
			s.Voters[0].Node, s.ID, s.Leaving[0].Node, s.Leaving[0].Node)}, nil
	}
	cmd := x.refound(s)
	if cmd == nil {
		return meta.Result{Err: kcode.Refuse(kcode.InvalidRequest,
			"Shard %d cannot be recreated, because no node is available to host it.", s.ID)}, nil
	}
	return x.commit(ctx, cmd)
}

// onlyReplicaIsCorrupt reports whether a shard has a single replica, which its node cannot open because it is corrupt.
func (l *lead) onlyReplicaIsCorrupt(ctx context.Context, s *meta.Shard) (corrupt bool) {
	if len(s.Voters) != 1 || len(s.Leaving) > 0 {
		return false
	}
	if s.Voters[0] == l.c.Server() {
		return l.c.isCorrupt(s.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	return l.c.peers.Call(ctx, s.Voters[0].Node, "corrupt replica", s.ID, &corrupt) == nil && corrupt
}

func (c *Controller) isCorrupt(id meta.ShardID) bool {
	return errors.Is(c.recoveries.Cause(id), shard.ErrDamaged)
}

// hasCopy tells whether the server that a lost shard was being moved to had caught up: what was committed from then on needed both.
func hasCopy(s *meta.Shard) bool {
	return !s.Lost && s.Partitions > 0 && slices.Contains(s.ISR, s.Voters[0].Node)
}

// refound plans the new members of a lost shard: the nodes with the fewest replicas. It returns nil when there is none.
func (l *lead) refound(s *meta.Shard) *meta.RefoundShard {
	voters := l.balancer().Founders(s)
	if len(voters) == 0 {
		return nil
	}
	if len(s.Voters) > 1 {
		// The balancer adds the others. A founder deletes its empty replica first, and would forget a vote that it has given to a faster founder.
		voters = voters[:1]
	}
	return &meta.RefoundShard{Shard: s.ID, Voters: voters, Moving: !s.Lost}
}

// refoundEmpty begins lost shards anew that have no partitions, and so have lost nothing. It tells whether there was one.
func (l *lead) refoundEmpty(ctx context.Context) (bool, error) {
	if !l.c.AutoBalance() {
		return false, nil
	}
	image := l.c.Image()
	for _, s := range image.Shards() {
		if !image.HasLost(s) || s.Partitions > 0 {
			continue
		}
		if len(s.Voters) > 1 && slices.ContainsFunc(image.Nodes(), func(n meta.Node) bool { return len(n.Former) > 0 }) {
			continue // it would keep the former directories out, and other shards may need them
		}
		if cmd := l.refound(s); cmd != nil {
			res, err := l.propose(ctx, meta.RequestID{}, cmd)
			return err == nil && res.Err == nil, err
		}
	}
	return false, nil
}

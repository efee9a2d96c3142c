package replica

import (
	"context"
	"fmt"
	"slices"

	"sluice/core/meta"
	"sluice/core/partition"
)

type copiesRequest struct {
	Shard meta.ShardID `cbor:"1,keyasint"`
}

type copyState struct {
	Topic meta.TopicID `cbor:"1,keyasint"`
	Index int32        `cbor:"2,keyasint"`
	Move  uint64       `cbor:"3,keyasint"`
	Bytes int64        `cbor:"4,keyasint"`
	Left  int64        `cbor:"5,keyasint"`
	End   int64        `cbor:"6,keyasint"`
	Known bool         `cbor:"7,keyasint,omitempty"`
	Error string       `cbor:"8,keyasint,omitempty"`
}

type copiesAnswer struct {
	Copies []copyState `cbor:"1,keyasint,omitempty"`
}

type freezeRequest struct {
	Shard meta.ShardID `cbor:"1,keyasint"`
	Topic meta.TopicID `cbor:"2,keyasint"`
	Index int32        `cbor:"3,keyasint"`
	Move  uint64       `cbor:"4,keyasint"`
}

func (q *freezeRequest) key() partition.Key { return partition.Key{Topic: q.Topic, Index: q.Index} }

// freezeAnswer is the state of the frozen partition, and the leader epoch that clients have been told.
type freezeAnswer struct {
	Section     []byte `cbor:"1,keyasint"`
	LeaderEpoch int32  `cbor:"2,keyasint"`
}

type sealRequest struct {
	Topic   meta.TopicID `cbor:"1,keyasint"`
	Index   int32        `cbor:"2,keyasint"`
	Move    uint64       `cbor:"3,keyasint"`
	Section []byte       `cbor:"4,keyasint"`
}

// copies tells how far the copies for a shard are.
func (s *stages) copies(q *copiesRequest) *copiesAnswer {
	a := &copiesAnswer{}
	for _, r := range s.all() {
		if r.shard != q.Shard {
			continue
		}
		p := r.Progress()
		a.Copies = append(a.Copies, copyState{
			Topic: r.Key().Topic, Index: r.Key().Index, Move: r.Move(),
			Bytes: p.Bytes, Left: p.Left, End: p.End, Known: p.Known, Error: p.Error,
		})
	}
	slices.SortFunc(a.Copies, func(x, y copyState) int { return int(min(1, max(-1, int64(x.Move)-int64(y.Move)))) })
	return a
}

// seal brings a copy here to the state of the frozen partition. Nil means that all of it is on disk.
func (s *stages) seal(ctx context.Context, q *sealRequest) error {
	r := s.get(stageKey{partition.Key{Topic: q.Topic, Index: q.Index}, q.Move})
	if r == nil {
		return fmt.Errorf("%w: node %d has no copy of the partition that is being moved (move id %d)",
			errMissing, s.h.Self(), q.Move)
	}
	return r.Seal(ctx, q.Section)
}

// copiesOn asks a node how far its copies for a shard are.
func (h *Host) copiesOn(ctx context.Context, node meta.NodeID, q *copiesRequest) (*copiesAnswer, error) {
	if node == h.Self() {
		return h.stages.copies(q), nil
	}
	a := &copiesAnswer{}
	return a, h.Peers().Call(ctx, node, "move copies", q, a)
}

func (h *Host) sealOn(ctx context.Context, node meta.NodeID, q *sealRequest) error {
	if node == h.Self() {
		return h.stages.seal(ctx, q)
	}
	return h.Peers().Call(ctx, node, "move seal", q, nil)
}

// freeze has the leader of a shard freeze a partition, whoever that is.
func (h *Host) freeze(ctx context.Context, q *freezeRequest) (*freezeAnswer, error) {
	leader, _, ok := h.LeaderOf(q.Shard)
	switch {
	case !ok:
		return nil, fmt.Errorf("cannot stop writes to a partition in order to move it: shard %d has no leader", q.Shard)
	case leader == h.Self():
		return h.freezeHere(ctx, q)
	}
	a := &freezeAnswer{}
	return a, h.Peers().Call(ctx, leader, "move freeze", q, a)
}

// freezeHere freezes a partition of a shard that this node leads. Asked again, it only tells the state.
func (h *Host) freezeHere(ctx context.Context, q *freezeRequest) (*freezeAnswer, error) {
	r := h.replica(q.Shard)
	if r == nil {
		return nil, fmt.Errorf("%w: shard %d is not on node %d", errMissing, q.Shard, h.Self())
	}
	if err := h.WaitIndex(ctx, q.Move); err != nil { // the asker knows of the move already
		return nil, err
	}
	section, err := r.set.Frozen(q.key(), q.Move)
	if err != nil {
		if err := r.freeze(ctx, q); err != nil {
			return nil, fmt.Errorf("freeze partition %s: %w", q.key(), err)
		}
		section, err = r.set.Frozen(q.key(), q.Move)
	}
	if err != nil {
		return nil, fmt.Errorf("read the state of partition %s, which is being moved to another shard: %w", q.key(), err)
	}
	term, ok := r.group.Serving()
	p, there := r.set.Get(q.key())
	if !ok || !there {
		return nil, fmt.Errorf("cannot stop writes to partition %s in order to move it: "+
			"node %d is not the leader of shard %d",
			q.key(), h.Self(), q.Shard)
	}
	return &freezeAnswer{Section: section, LeaderEpoch: p.LeaderEpoch(term)}, nil
}

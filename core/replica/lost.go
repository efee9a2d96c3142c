package replica

import (
	"context"
	"slices"
	"time"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/wait"
)

// lostInterval is how often a node with an empty replica asks the other members of its shard, and how long they have to answer.
const lostInterval = 2 * time.Second

// emptyRequest asks whether a server's replica of a shard is empty.
type emptyRequest struct {
	Shard  meta.ShardID `cbor:"1,keyasint"`
	Server meta.Server  `cbor:"2,keyasint"`
}

// findLost marks shards as lost of which all replicas are empty. The metadata alone cannot tell that: a new replica may have caught up before the next disk was lost.
func (h *Host) findLost(ctx context.Context) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, lostInterval) {
		h.reportStopped(ctx)
		image := h.Image()
		if image.Level() < meta.LevelLost {
			continue
		}
		for _, s := range image.Shards() {
			if !s.Lost && s.Term > 0 && len(s.Voters) > 1 && s.Has(h.Server()) && h.isEmpty(s.ID) {
				h.markIfLost(ctx, image, s)
			}
		}
	}
}

// isEmpty tells whether this node's replica is open and has never been given an entry.
func (h *Host) isEmpty(id meta.ShardID) bool {
	r := h.replica(id)
	return r != nil && len(r.group.Replicas()) == 0
}

// markIfLost asks the other members of a shard. A member that does not answer may have the data.
func (h *Host) markIfLost(ctx context.Context, image *meta.Image, s *meta.Shard) {
	ctx, cancel := context.WithTimeout(ctx, lostInterval)
	defer cancel()
	for _, member := range slices.Concat(s.Voters, s.Leaving) {
		if n, ok := image.Node(member.Node); !ok || n.Server() != member || member == h.Server() {
			continue
		}
		var empty bool
		if h.Peers().Call(ctx, member.Node, "empty replica", &emptyRequest{Shard: s.ID, Server: member}, &empty) != nil || !empty {
			return
		}
	}
	if controller.OneError(h.Submit(ctx, &meta.LoseShard{Shard: s.ID, ModIndex: s.ModIndex, Term: s.Term})) == nil { // else the next round tries again
		h.log.Error("all replicas of a shard are empty: its data is lost", "shard", s.ID, "partitions", s.Partitions,
			"hint", "restore the previous data directories, or discard the records with sluice cluster recover")
	}
}

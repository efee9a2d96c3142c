package replica

import (
	"context"

	"sluice/core/meta"
	"sluice/core/peer"
)

// Kinds of connections between replicas: kindSegments for replicas of one shard, kindMoves for nodes that copy from another shard or from its leader.
const (
	kindSegments = "segments"
	kindMoves    = "moves"
)

// handleRequests registers what this node's replicas answer to others.
func (h *Host) handleRequests() {
	s := h.Requests()
	peer.Handle(s, "overview", func(context.Context, meta.NodeID, *struct{}) (*nodeReport, error) { return h.report(), nil })
	peer.Handle(s, "links", func(ctx context.Context, _ meta.NodeID, _ *struct{}) (map[meta.NodeID]string, error) {
		return h.unreachable(ctx), nil
	})
	peer.Handle(s, "move copies", func(_ context.Context, _ meta.NodeID, q *copiesRequest) (*copiesAnswer, error) {
		return h.stages.copies(q), nil
	})
	peer.Handle(s, "move freeze", func(ctx context.Context, _ meta.NodeID, q *freezeRequest) (*freezeAnswer, error) {
		return h.freezeHere(ctx, q)
	})
	peer.Handle(s, "move seal", func(ctx context.Context, _ meta.NodeID, q *sealRequest) (struct{}, error) {
		return struct{}{}, h.stages.seal(ctx, q)
	})
	peer.Handle(s, "compaction stage", func(ctx context.Context, _ meta.NodeID, q *stageRequest) (*stageAnswer, error) {
		return h.compact.serveStage(ctx, q)
	})
	peer.Handle(s, "lags", func(ctx context.Context, _ meta.NodeID, q *[]Position) ([]Lag, error) {
		return h.lagsHere(ctx, *q), nil
	})
	peer.Handle(s, "deleted partitions", func(_ context.Context, _ meta.NodeID, q *[]meta.Removal) ([]meta.Removal, error) {
		return h.deletedHere(*q), nil
	})
	peer.Handle(s, "empty replica", func(_ context.Context, _ meta.NodeID, q *emptyRequest) (bool, error) {
		return q.Server == h.Server() && h.isEmpty(q.Shard), nil
	})
	peer.Handle(s, "tier store", h.tiering.identity)
	peer.Handle(s, "tier verify",
		func(_ context.Context, _ meta.NodeID, q *TierVerification) (nodeVerification, error) {
			return h.tiering.verify(q), nil
		})
	h.groups.Handle(kindSegments, h.serveSegments)
	h.groups.Handle(kindMoves, h.stages.serve)
}

package replica

import (
	"errors"
	"slices"

	"sluice/core/meta"
	"sluice/core/shard"
)

// removeOutdated removes a replica of a shard that begins anew, when it is of the shard as it was: it is founded instead.
func (h *Host) removeOutdated(s *meta.Shard) error {
	r := h.replica(s.ID)
	if !h.shallFound(s) || r == nil && !h.forgetCorrupt(s) || r != nil && !isOutdated(h.Image(), s, r.group) {
		return nil
	}
	h.log.Info("shard was recreated; discarding this replica's data", "shard", s.ID)
	return h.removeReplica(s.ID)
}

// forgetCorrupt ends the attempts to open a corrupt only replica of a shard that was recreated, and reports whether
// there was one.
func (h *Host) forgetCorrupt(s *meta.Shard) bool {
	return s.Generation > 0 && len(s.Founding) == 1 && errors.Is(h.Recoveries().Cause(s.ID), shard.ErrDamaged) &&
		h.Recoveries().Forget(s.ID)
}

// isOutdated tells whether a replica belongs to what a shard was before it began anew. One that was opened while the shard was lost
// has been given nothing. One that the shard was being moved to has a member that is gone, is no founder, and was needed for a leader.
func isOutdated(image *meta.Image, s *meta.Shard, g *shard.Group) bool {
	members := g.Replicas()
	if _, _, led := g.Leader(); led || s.Generation == 0 {
		return len(members) == 0
	}
	return len(members) == 0 || slices.ContainsFunc(members, func(m shard.Replica) bool {
		n, ok := image.Node(m.Server.Node)
		return m.Voter && (!ok || n.Server() != m.Server) && !slices.Contains(s.Founding, m.Server)
	})
}

package replica

import (
	"time"

	"sluice/core/meta"
)

// orphanInterval separates two looks at the directories that were set aside.
const orphanInterval = time.Hour

// removeOrphans deletes what was set aside long ago and that no replica of this node can want any more. It belongs to the reconciler.
func (h *Host) removeOrphans(now time.Time) {
	if !h.isCurrent() {
		return
	}
	removed, err := h.dirs.RemoveStrays(now, h.mayWant)
	for _, name := range removed {
		h.log.Info("removed an orphaned directory", "directory", name)
	}
	if err != nil {
		h.log.Warn("cannot remove an orphaned directory", "err", err)
	}
}

// setAsideRemains finds what a power cut has left of partitions that were moved or deleted before their replica was
// opened again. Such a directory does not say which shard it belongs to, so this waits until no replica can want it.
func (h *Host) setAsideRemains() {
	if h.remainsChecked || !h.isCurrent() || h.mayWant(0, false) {
		return
	}
	h.remainsChecked = true
	if err := h.dirs.SetAsideRemains(); err != nil {
		h.log.Warn("cannot add the -stray suffix to an orphaned partition directory", "err", err)
	}
}

// mayWant tells whether the replica of a shard, or with known false any replica of this node, may still look for a directory: one that is open
// has claimed its own, and one that lacks data may be closed and opened again.
func (h *Host) mayWant(id meta.ShardID, known bool) bool {
	if known {
		return h.isUnsettled(id)
	}
	for _, s := range h.Image().Shards() {
		if h.isUnsettled(s.ID) {
			return true
		}
	}
	for id := range h.onDisk {
		if h.isUnsettled(id) {
			return true
		}
	}
	return false
}

// isUnsettled tells whether a shard's replica belongs here, or lies here, and is not open with all its data.
func (h *Host) isUnsettled(id meta.ShardID) bool {
	if id == meta.MetadataShard {
		return false // it has no partitions
	}
	if r := h.replica(id); r != nil {
		return r.group.Err() != nil || !r.set.Whole()
	}
	s := h.Image().Shard(id)
	return h.onDisk[id] || s != nil && s.Has(h.Server())
}

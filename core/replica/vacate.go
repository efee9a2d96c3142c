package replica

import (
	"context"
	"time"

	"sluice/core/meta"
	"sluice/core/partition"
)

// deletedTimeout bounds the question which partitions are deleted.
const deletedTimeout = 2 * time.Second

// vacate removes the files of deleted partitions of a shard whose replica has stopped on a full disk. The replica may have no space for what comes
// before the entry that deletes them, and where the other replicas went on without it that is a lot. It tells whether there were any.
//
// That a topic is not in the image proves nothing. Its deletion is proved by a Removal, or by another replica that has applied it.
func (h *Host) vacate(ctx context.Context, id meta.ShardID) bool {
	keys, err := h.dirs.Unclaimed(id)
	if err != nil {
		h.log.Warn("disk is full, and the directories of deleted partitions cannot be listed to free space",
			"shard", id, "err", err)
		return false
	}
	image := h.Image()
	var absent []meta.Removal
	for _, k := range keys {
		if image.TopicByID(k.Topic) == nil {
			absent = append(absent, meta.Removal{Shard: id, Topic: k.Topic, Index: k.Index})
		}
	}
	if len(absent) == 0 {
		return false
	}
	deleted := make(map[partition.Key]bool)
	for _, x := range append(image.Removals(id), h.askDeleted(ctx, id, absent)...) {
		if x.Move == 0 && image.TopicByID(x.Topic) == nil {
			deleted[partition.Key{Topic: x.Topic, Index: x.Index}] = true
		}
	}
	files, err := h.dirs.Vacate(id, deleted)
	if err != nil {
		h.log.Warn("disk is full, and some files of deleted partitions cannot be removed to free space",
			"shard", id, "err", err)
	}
	if files > 0 {
		h.log.Info("removed the files of deleted partitions from a full disk", "shard", id, "files", files)
	}
	return files > 0
}

// askDeleted asks the other replicas of a shard which of the partitions they have deleted.
func (h *Host) askDeleted(ctx context.Context, id meta.ShardID, absent []meta.Removal) (deleted []meta.Removal) {
	s := h.Image().Shard(id)
	if s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, deletedTimeout)
	defer cancel()
	for _, v := range s.Voters {
		var answer []meta.Removal
		if v.Node != h.Self() && h.Peers().Call(ctx, v.Node, "deleted partitions", &absent, &answer) == nil {
			deleted = append(deleted, answer...)
		}
	}
	return deleted
}

// deletedHere answers askDeleted. A partition that has only moved to another shard still has its topic.
func (h *Host) deletedHere(asked []meta.Removal) (deleted []meta.Removal) {
	image := h.Image()
	for _, x := range asked {
		if r := h.replica(x.Shard); r != nil && image.TopicByID(x.Topic) == nil && r.set.Deleted(partition.Key{Topic: x.Topic, Index: x.Index}) {
			deleted = append(deleted, x)
		}
	}
	return deleted
}

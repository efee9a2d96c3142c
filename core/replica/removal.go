package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/placement"
	"sluice/core/shard"
)

// keepMembers makes one change towards the wanted members of the shard. When there is nothing to change it says which members
// are gone, so that they delete their replicas.
func (r *replica) keepMembers(ctx context.Context, s *meta.Shard) error {
	next := controller.GroupOf(r.group, r.h.Server(), r.usable).Towards(s.Voters)
	if next.Action == placement.Nothing {
		return r.tellRemoved(ctx, s)
	}
	if next.Action == placement.Promote && r.targetIsLow(ctx, s, next.Server.Node) {
		return nil
	}
	if err := controller.ChangeMembers(ctx, r.group, next); err != nil {
		return err
	}
	r.h.log.Info("changed the members of a shard's raft group",
		"shard", r.id, "change", next.Action.String(), "server", next.Server)
	return nil
}

// tellRemoved lets the metadata know of members that have left the group. They may be members again in another generation of the
// wanted ones, so the word counts for this one only; and what Raft lists may not be committed, so a barrier comes first.
func (r *replica) tellRemoved(ctx context.Context, s *meta.Shard) error {
	if len(s.Leaving) == 0 || !slices.ContainsFunc(s.Leaving, func(x meta.Server) bool { return !isMember(r.group.Replicas(), x) }) {
		return nil
	}
	members, err := r.group.Committed(ctx)
	if err != nil {
		return err
	}
	gone := slices.DeleteFunc(slices.Clone(s.Leaving), func(x meta.Server) bool { return isMember(members, x) })
	if len(gone) == 0 {
		return nil
	}
	cmd := &meta.ReplicasRemoved{Shard: s.ID, Generation: s.Generation, Servers: gone}
	if err := controller.OneError(r.h.Submit(ctx, cmd)); err != nil {
		return fmt.Errorf("report to the controller that replicas were removed from shard %d: %w", s.ID, err)
	}
	return nil
}

func isMember(members []shard.Replica, s meta.Server) bool {
	return slices.ContainsFunc(members, func(x shard.Replica) bool { return x.Server == s })
}

// findReplicas notes the shards that have a replica on disk at the start: those are opened also when they are no longer wanted,
// for until they are removed others may need them.
func (h *Host) findReplicas() {
	h.onDisk, h.deleted = make(map[meta.ShardID]bool), make(map[meta.ShardID]bool)
	names, err := h.o.FS.List(filepath.Join(h.o.DataDir, "shards"))
	if err != nil {
		return // there is none yet
	}
	for _, name := range names {
		if id, err := strconv.ParseUint(name, 10, 32); err == nil {
			h.onDisk[meta.ShardID(id)] = true
		}
	}
}

// shallOpen tells whether a shard that is not open is to be opened. An old image may want a replica that has long been removed, so
// before the image is known to be recent only those that exist are opened.
func (h *Host) shallOpen(image *meta.Image, s *meta.Shard) bool {
	switch {
	case h.replica(s.ID) != nil || image.RemovesReplica(s.ID, h.Server()) || !h.Recoveries().MayOpen(s.ID) || h.o.Files.WholeFailed() != nil:
		return false
	case h.onDisk[s.ID] || h.Recoveries().Cause(s.ID) != nil:
		return true // a replica that is being moved away votes until its group has removed it
	case slices.Contains(s.Leaving, h.Server()):
		return h.isLateFounder(s) // it counts towards the majority until then, although it has never run
	}
	return s.Has(h.Server()) && (h.isCurrent() || h.HasReplica(s.ID))
}

// shallFound reports whether the shard is new and this node is one of its founders. An old image may not know of the
// shard's first leader.
func (h *Host) shallFound(s *meta.Shard) bool { return s.Term == 0 && h.isFounder(s) }

func (h *Host) isFounder(s *meta.Shard) bool {
	return h.isCurrent() && slices.Contains(s.Founding, h.Server())
}

// isLateFounder reports whether this node is a founder that has no trace of the shard. A directory of one of its
// partitions shows that the node had a replica and has lost it with its mark. It must not vote with an empty log then.
func (h *Host) isLateFounder(s *meta.Shard) bool {
	if !h.isFounder(s) || h.HasReplica(s.ID) {
		return false
	}
	for topic := range h.Image().ShardTopics(s.ID) {
		for i, p := range topic.Partitions {
			if p.Shard != s.ID {
				continue
			}
			dir := filepath.Join(h.o.DataDir, fmt.Sprintf("%s-%d", topic.Name, i))
			if _, err := h.o.FS.Stat(dir); !errors.Is(err, fs.ErrNotExist) && !h.belongsToReplica(dir, s) {
				return false
			}
		}
	}
	return true
}

// belongsToReplica reports whether a partition's directory belongs to a replica that this node still has, as it does
// if the partition was moved out of that shard while the node was down.
func (h *Host) belongsToReplica(dir string, s *meta.Shard) bool {
	owner, err := h.dirs.ShardOf(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return h.mayBeOfEarlierShard(s)
	}
	return err == nil && h.HasReplica(owner)
}

// mayBeOfEarlierShard reports whether a directory that a power cut has left without the name of its shard is to be
// attributed to another shard than s. That requires a partition that was moved into s: a replica of s would have synced
// its directory for the move. A node that started without any replica has lost them all.
func (h *Host) mayBeOfEarlierShard(s *meta.Shard) bool {
	hasPartitions := func(id meta.ShardID) bool { return id != meta.MetadataShard }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(h.onDisk)), hasPartitions) {
		return false
	}
	for topic := range h.Image().ShardTopics(s.ID) {
		for _, p := range topic.Partitions {
			if p.Shard == s.ID && p.Arrived != 0 {
				return true
			}
		}
	}
	return false
}

// removeReplicas deletes the replicas that have a record saying so, and says that it has. A record in an old image may be of an
// earlier time when the server was a member, so nothing goes before the image is known to be recent.
func (h *Host) removeReplicas(ctx context.Context) error {
	self := h.Server()
	if !h.isCurrent() {
		return nil
	}
	var errs []error
	cmd := &meta.ConfirmReplicaRemovals{}
	records := h.Image().ReplicaRemovals(self)
	maps.DeleteFunc(h.deleted, func(id meta.ShardID, _ bool) bool { return !slices.Contains(records, id) })
	for _, id := range records {
		if h.deleted[id] {
			continue // and said so: it comes back in the image
		}
		if !h.Recoveries().Forget(id) {
			continue // the reconciler is woken when the replica is released
		}
		if err := h.removeReplica(id); err != nil {
			errs = append(errs, fmt.Errorf("remove replica of shard %d: %w", id, err))
			continue
		}
		cmd.Removals = append(cmd.Removals, meta.ReplicaRemoval{Shard: id, Server: self})
	}
	if len(cmd.Removals) == 0 {
		return errors.Join(errs...)
	}
	if err := controller.OneError(h.Submit(ctx, cmd)); err != nil {
		return errors.Join(append(errs, err)...)
	}
	for _, r := range cmd.Removals {
		h.deleted[r.Shard] = true
	}
	return errors.Join(errs...)
}

// removeReplica deletes what there is of a replica, open or not. Cut short anywhere, it is done again after the start, since the
// record is still there.
func (h *Host) removeReplica(id meta.ShardID) error {
	r := h.replica(id)
	if r != nil {
		h.setReplica(id, nil)
		r.stop()
	}
	if err := h.groups.Remove(id); err != nil {
		if r != nil { // the next attempt deletes only directories that no open partition holds
			err = errors.Join(err, r.set.Close())
		}
		return err
	}
	if r != nil {
		if err := r.set.Destroy(); err != nil {
			return err
		}
	}
	delete(h.onDisk, id)
	h.remainsChecked = false
	if err := errors.Join(h.removeRemains(id), h.dirs.RemoveShard(id)); err != nil {
		return err
	}
	h.log.Info("deleted the replica of a shard", "shard", id)
	return nil
}

// removeRemains removes what a power cut has left of a shard's partitions before their first checkpoint.
func (h *Host) removeRemains(id meta.ShardID) error {
	var errs []error
	for topic := range h.Image().ShardTopics(id) {
		for _, p := range topic.Partitions {
			if p.Shard == id {
				errs = append(errs, h.dirs.RemoveRemains(partition.Key{Topic: topic.ID, Index: p.Index}, topic.Name))
			}
		}
	}
	return errors.Join(errs...)
}

// stop ends what the replica runs and waits for it.
func (r *replica) stop() {
	r.cancel()
	r.running.Wait()
}

package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/core/controller"
	"sluice/core/meta"
	"sluice/core/shard"
	"sluice/core/vfs"
)

// transferTimeout bounds one try to hand a shard over.
const transferTimeout = 10 * time.Second

// watchReplica wakes the reconciler when the replica stops by itself.
func (h *Host) watchReplica(ctx context.Context, r *replica) {
	select {
	case <-r.group.Failed():
		h.progress.Notify()
	case <-ctx.Done():
	}
}

// closeFailed closes the replicas that have stopped by themselves. A hung disk may hold each up, so each is closed by a
// goroutine of its own.
//
// After a failed sync of the whole file system nobody knows whose data is lost, so all of them are closed.
func (h *Host) closeFailed(ctx context.Context, run *errgroup.Group) {
	all := h.o.Files.WholeFailed()
	if all != nil && len(h.replicaMap()) == 0 && h.Recoveries().Idle() {
		h.renewWhole()
	}
	for id, r := range h.replicaMap() {
		err := cmp.Or(r.group.Err(), r.set.Err(), all)
		if err == nil || ctx.Err() != nil {
			continue
		}
		h.setReplica(id, nil)
		h.Recoveries().Failed(id, err, true, controller.FirstWait(r.group))
		h.log.Error("replica stopped and will be reopened", "shard", id, "err", err)
		run.Go(func() error {
			r.stop()
			h.groups.Stop(id)
			r.set.Flush()
			if err := r.set.Close(); err != nil {
				h.log.Warn("cannot close the partitions of a stopped replica", "shard", id, "err", err)
			}
			h.Recoveries().Release(id)
			h.progress.Notify()
			return nil
		})
	}
}

// renewWhole begins anew with syncing the whole file system, while no log is open.
func (h *Host) renewWhole() {
	if err := h.whole.Close(); err != nil {
		h.log.Warn("cannot close the file descriptor used to sync the whole file system", "err", err)
	}
	if err := h.openWhole(); err != nil {
		h.log.Error("cannot reopen the file descriptor used to sync the whole file system", "err", err)
	}
}

// openOrRecover opens a shard. One that cannot be opened is tried again later, and holds up no other.
func (h *Host) openOrRecover(ctx context.Context, run *errgroup.Group, s *meta.Shard) error {
	if !h.hasSpace(h.Recoveries().Cause(s.ID)) {
		if h.Recoveries().Postpone(s.ID) {
			return nil
		}
		if !h.vacate(ctx, s.ID) {
			h.disks.useSpare()
		}
	}
	err := h.openShard(ctx, run, s)
	switch {
	case err == nil:
		if since, was := h.Recoveries().Done(s.ID); was {
			h.log.Info("replica reopened", "shard", s.ID, "after", time.Since(since).Round(time.Millisecond).String())
		}
	case ctx.Err() != nil:
	case errors.Is(err, shard.ErrDamaged):
		h.Recoveries().Failed(s.ID, err, true, controller.RecoveryWait)
		h.log.Error("replica is corrupt and will be rebuilt", "shard", s.ID, "err", err)
		run.Go(func() error { h.renewShard(ctx, s.ID); return nil })
	default:
		h.Recoveries().Failed(s.ID, err, false, controller.RecoveryWait)
		if h.Recoveries().Note(s.ID, err) {
			h.log.Error("cannot open shard", "shard", s.ID, "err", err)
		}
	}
	return nil
}

// renewShard lets a damaged replica begin anew.
func (h *Host) renewShard(ctx context.Context, id meta.ShardID) {
	wanted := func() bool {
		s := h.Image().Shard(id)
		return s != nil && !h.Image().RemovesReplica(id, h.Server())
	}
	h.Renew(ctx, id, wanted)
	h.Recoveries().Release(id)
	h.progress.Notify()
}

// hasSpace tells whether it is worth while to open a replica that has stopped: where the disk was full, half of what the spare file holds must be free.
func (h *Host) hasSpace(cause error) bool {
	own := h.disks.own()
	if !errors.Is(cause, syscall.ENOSPC) || own == nil {
		return true
	}
	free, err := h.o.FS.Free(h.o.DataDir)
	return err != nil || free >= spareBytes(own.ReserveBytes)/2
}

// mustYield says why another replica should lead, "" when this one is as good.
func (r *replica) mustYield() string {
	switch {
	case !r.set.Complete():
		return "local segments are corrupt"
	case r.h.disks.full(r.h.Self()):
		return "local disk is nearly full"
	case r.leadsWhileStarting():
		return "this node is still starting"
	case r.leadsWithoutMetadata():
		return "this node's metadata replica has stopped"
	}
	return ""
}

// yield hands the shard to a voter that has everything, and space: clients need not wait until this one is well again. Where there
// is none this replica goes on to lead: it serves what is good.
func (r *replica) yield(ctx context.Context, why string) (handed bool) {
	for _, x := range r.group.Replicas() {
		usable := r.usable(x.Server) || r.leadsWhileStarting() && !r.h.isCurrent() // an old image has old fences
		if x.Server.Node == r.h.Self() || !x.Voter || !x.InSync || x.Rests || !usable || r.h.disks.full(x.Server.Node) {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, transferTimeout)
		err := r.group.Transfer(ctx, x.Server.Node)
		cancel()
		if err == nil {
			r.h.log.Info("transferred shard leadership", "shard", r.id, "node", x.Server.Node, "why", why)
			return true
		}
		r.h.log.Info("cannot transfer shard leadership", "shard", r.id, "to", x.Server.Node, "why", why, "err", err)
	}
	return false
}

var _ shard.Servable = setMachine{}

// unwellAfter is how long a replica may be away before the node counts as ill: most failures of a disk are over at once.
const unwellAfter = 5 * time.Second

const fullDiskFix = "Enlarge it, or delete unneeded files outside the data directory. " +
	"As a last resort, delete topics with all their records (sluice topic delete)"

// Health returns why this node cannot do its part: its disk has nothing left, or fails, so that replicas have stopped.
// A corrupt replica is a reason only while its shard has no leader from which it can be rebuilt.
func (h *Host) Health() error {
	if own := h.disks.own(); own != nil && own.spent() {
		if vfs.OutOfFiles(h.o.DataDir) {
			return fmt.Errorf(
				"the disk that holds %s is full: no inodes are left (df -i). "+fullDiskFix, h.o.DataDir)
		}
		return fmt.Errorf(
			"the disk that holds %s is full: %d bytes are free. "+fullDiskFix, h.o.DataDir, own.FreeBytes)
	}
	for _, r := range h.Recoveries().Status() {
		leader, _, led := h.LeaderOf(r.Shard)
		rebuilt := r.Damaged && (r.Shard == meta.MetadataShard || led && leader != h.Self())
		if !rebuilt && time.Since(r.Since) >= unwellAfter {
			return fmt.Errorf("the replica of shard %d has been stopped since %s: %s",
				r.Shard, r.Since.Format(time.RFC3339), r.Cause)
		}
	}
	return nil
}

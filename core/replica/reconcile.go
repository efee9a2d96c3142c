package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
	"sluice/core/wait"
)

const (
	// reconcileWait and reconcileWaitMax separate rounds that failed.
	reconcileWait    = 100 * time.Millisecond
	reconcileWaitMax = 5 * time.Second
	// openersMax shards are opened at one time: most of an opening is waiting for the disk, and the rest is work for few cores.
	openersMax = 4
)

// reconcile compares the shards that this node shall have with those that are open, opens what
// is missing, and deletes what an explicit record says is to go. One goroutine does it, on every change of the metadata.
func (h *Host) reconcile(ctx context.Context, run *errgroup.Group) {
	backoff, last := wait.Backoff(0), ""
	current := h.Current()
	h.findReplicas()
	sweep := time.NewTicker(orphanInterval)
	defer sweep.Stop()
	slow := time.After(slowStart)
	for {
		changed, progress := h.Changed(), h.progress.Wait()
		h.closeFailed(ctx, run)
		err := errors.Join(h.openWanted(ctx, run), h.removeReplicas(ctx))
		h.setAsideRemains()
		var retry <-chan time.Time
		if err != nil {
			if err.Error() != last {
				h.log.Error("cannot open or remove some shard replicas on this node", "err", err)
			}
			last = err.Error()
			retry = time.After(backoff.Next(reconcileWait, reconcileWaitMax))
			changed, progress = nil, nil
		} else {
			backoff, last = 0, ""
		}
		select {
		case <-changed:
		case <-progress:
		case <-current:
			current = nil
		case <-slow:
			h.startIsSlow = true
		case <-h.Recoveries().Due():
		case <-sweep.C:
			h.removeOrphans(time.Now())
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

func (h *Host) openWanted(ctx context.Context, run *errgroup.Group) error {
	image := h.Image()
	shards := slices.Concat(image.Shards(), h.unlistedShards(image))
	errs := make([]error, len(shards))
	var openers errgroup.Group
	openers.SetLimit(openersMax)
	for i, s := range shards {
		if err := h.removeOutdated(s); err != nil {
			errs[i] = fmt.Errorf("recreate shard %d: %w", s.ID, err)
			continue
		}
		if ctx.Err() == nil && h.shallOpen(image, s) {
			openers.Go(func() error { errs[i] = h.openOrRecover(ctx, run, s); return nil })
		}
	}
	_ = openers.Wait() // the errors are in errs, all of them
	return errors.Join(errs...)
}

// isCurrent tells whether the image is at least as new as the start of this node. Before that only
// replicas that exist are opened: an old image may want one that has long been replaced.
func (h *Host) isCurrent() bool {
	select {
	case <-h.Current():
		return true
	default:
		return false
	}
}

func (h *Host) openShard(ctx context.Context, run *errgroup.Group, s *meta.Shard) error {
	// A founder bootstraps its replica also after the others have elected a leader. Without a configuration it would
	// refuse to vote, and the shard would stop if one of them failed before the leader had reached it. Bootstrap does
	// nothing for a replica that has existed before, so a founder that was removed never returns as an empty voter.
	if h.shallFound(s) || h.isLateFounder(s) {
		if h.shallFound(s) && s.Generation > 0 && !h.HasReplica(s.ID) { // the shard was lost and is recreated
			if err := h.groups.Forget(s.ID); err != nil {
				return err
			}
		}
		if err := h.groups.Bootstrap(s.ID, s.Founding); err != nil {
			return fmt.Errorf("bootstrap shard %d: %w", s.ID, err)
		}
	}
	set, err := partition.Open(partition.Options{
		FS: h.o.FS, Dirs: h.dirs, Shard: s.ID, Files: h.o.Files, Logger: h.log,
		Peers: func() []partition.Peer { return h.shardPeers(s.ID) }, In: h.stages.in, Out: h.stages.out,
		Follows: func() bool { return h.follows(s.ID) }, Tier: h.tiering.store,
	})
	if err != nil {
		return fmt.Errorf("open partitions of shard %d: %w", s.ID, err)
	}
	group, err := h.groups.Open(s.ID, setMachine{set})
	if err != nil {
		return errors.Join(fmt.Errorf("open shard %d: %w", s.ID, err), set.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	r := &replica{h: h, id: s.ID, group: group, set: set, cancel: cancel}
	r.moving.init()
	r.running.Add(4)
	h.setReplica(s.ID, r)
	run.Go(func() error { defer r.running.Done(); r.runMoves(ctx); return nil })
	run.Go(func() error { defer r.running.Done(); r.run(ctx); return nil })
	run.Go(func() error { defer r.running.Done(); h.runSet(ctx, r); return nil })
	run.Go(func() error { defer r.running.Done(); h.watchReplica(ctx, r); return nil })
	return nil
}

// follows tells whether another node is known to lead a shard.
func (h *Host) follows(id meta.ShardID) bool {
	r := h.replica(id)
	if r == nil {
		return false
	}
	leader, _, ok := r.group.Leader()
	return ok && leader != h.Self()
}

// setReplica makes a replica known, or with nil unknown.
func (h *Host) setReplica(id meta.ShardID, r *replica) {
	h.replacing.Lock()
	defer h.replacing.Unlock()
	next := maps.Clone(h.replicaMap())
	if next[id] = r; r == nil {
		delete(next, id)
	}
	h.replicas.Store(&next)
}

func (h *Host) runSet(ctx context.Context, r *replica) {
	if err := r.set.Run(ctx); err != nil && ctx.Err() == nil {
		h.log.Error("a shard's partitions are unavailable on this node after an error", "shard", r.id, "err", err)
		h.progress.Notify()
	}
}

// shardPeers are the other members of a shard, to fetch segments from.
func (h *Host) shardPeers(id meta.ShardID) []partition.Peer {
	s := h.Image().Shard(id)
	if s == nil {
		return unknownPeers
	}
	var out []partition.Peer
	for _, v := range slices.Concat(s.Voters, s.Leaving) { // those that leave have the data still
		if v.Node == h.Self() {
			continue
		}
		out = append(out, partition.Peer{
			Name: v.String(),
			Dial: func(ctx context.Context) (net.Conn, error) { return h.groups.Dial(ctx, v.Node, kindSegments) },
		})
	}
	return out
}

// serveSegments lets a replica elsewhere fetch segments from one here.
func (h *Host) serveSegments(ctx context.Context, from meta.NodeID, conn net.Conn) {
	err := partition.Serve(ctx, conn, func(id meta.ShardID) (*partition.Set, bool) {
		r := h.replica(id)
		if r == nil {
			return nil, false
		}
		return r.set, true
	})
	if err != nil && ctx.Err() == nil {
		h.log.Debug("segment transfer connection closed", "node", from, "err", err)
	}
}

// setMachine is a partition set as its group sees it: package partition does not know package
// shard, so each has its own interface for a checkpoint.
type setMachine struct{ *partition.Set }

// Capture takes a checkpoint of the set.
func (m setMachine) Capture() (shard.Checkpoint, error) {
	checkpoint, err := m.Set.Capture()
	if err != nil {
		return nil, err
	}
	return checkpoint, nil
}

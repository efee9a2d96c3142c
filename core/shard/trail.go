package shard

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/wait"
)

// retryCheckpoint is the pause after a checkpoint that failed, for example because a change of
// members was under way.
const retryCheckpoint = time.Second

// tellFailures in a row are more than a change of members explains.
const tellFailures = 5

// incompleteFactor times the checkpoint interval is written between the checkpoints of a replica that lacks data. It
// equals trailingFactor, so the log needs about as much space as for a follower that is behind.
const incompleteFactor = trailingFactor

// checkpointInterval returns the bytes of log after which a checkpoint is due.
//
// A replica that lacks data keeps its log for longer. If the leader fails, this replica may have the newest log and be
// elected. It must then send entries to the follower that has the data: a checkpoint would make that follower drop its
// log and fetch segments that neither of them has in full.
func (g *Group) checkpointInterval() int64 {
	if g.sm.Complete() {
		return g.node.o.CheckpointBytes
	}
	return incompleteFactor * g.node.o.CheckpointBytes
}

// checkpointWhenDue takes a checkpoint whenever enough log was written since the last.
func (g *Group) checkpointWhenDue() {
	failures := 0
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.due:
		}
		if g.sinceBytes.Load() < g.checkpointInterval() {
			continue
		}
		err := g.Checkpoint(g.ctx)
		if err == nil || g.ctx.Err() != nil {
			if failures >= tellFailures {
				g.slog.Info("checkpoints succeed again", "failures", failures)
			}
			failures = 0
			continue
		}
		if failures++; failures == tellFailures {
			g.slog.Warn("checkpoint failed; the raft log keeps growing", "err", err)
		}
		wait.Sleep(g.ctx, retryCheckpoint)
		signal(g.due)
	}
}

// Checkpoint takes a checkpoint now, unless nothing was applied since the last, and lets the log
// drop its head. One at a time is taken; a checkpoint from the leader is not installed meanwhile.
// A replica that is copying segments keeps its checkpoint while it may need it to lead.
func (g *Group) Checkpoint(ctx context.Context) error { return g.checkpointUpTo(ctx, 0) }

// checkpointUpTo is Checkpoint. It also takes one if the last is below an index, which may be that of a barrier.
func (g *Group) checkpointUpTo(ctx context.Context, least uint64) error {
	g.checkpointing.Lock()
	defer g.checkpointing.Unlock()
	if err := errors.Join(ctx.Err(), g.Err()); err != nil {
		return fmt.Errorf("checkpoint of shard %d: %w", g.id, err)
	}
	if index, _ := g.points.current(); max(g.fsm.applied.Load(), least) <= index || g.needsItsCheckpoint() {
		return nil
	}
	since := g.sinceBytes.Load()
	err := g.raft().Snapshot().Error()
	if err == nil {
		err = g.dropLog(g.trailing())
	}
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return fmt.Errorf("checkpoint of shard %d: %w", g.id, err)
	}
	g.sinceBytes.Add(-since)
	return nil
}

// dropLog deletes the entries up to an index, as far as the checkpoint covers them. The caller holds checkpointing.
func (g *Group) dropLog(last uint64) error {
	index, _ := g.points.current()
	if err := g.log.DeleteRange(0, min(last, index)); err != nil {
		return fmt.Errorf("delete the raft log entries that the checkpoint covers: %w", err)
	}
	return nil
}

// trailing returns the last entry that the log drops after a checkpoint. It keeps one checkpoint interval of bytes, so
// that a follower that was away for a moment is not sent the checkpoint, and as much as a member that still answers
// needs, up to trailingFactor intervals. It always keeps the entries that are not held.
func (g *Group) trailing() uint64 {
	keep := g.log.Back(g.node.o.CheckpointBytes)
	least := g.log.Back(trailingFactor * g.node.o.CheckpointBytes)
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if answers, _, _, index := g.peers.get(s.ID); answers && index < keep {
			keep = max(index, least)
		}
	}
	return min(keep, g.droppable())
}

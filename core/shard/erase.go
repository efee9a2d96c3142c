package shard

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"sluice/core/wait"
)

// The log has every record that was written, also after the state machine has removed it. See "Erasure" in DESIGN.md.
const (
	// eraseDelay gathers the removals that belong together, such as the partitions of a topic.
	eraseDelay = 5 * time.Second
	// eraseInterval separates two rounds. Each costs a checkpoint and a new log file.
	eraseInterval = time.Minute
	// eraseAbsentAfter is how long a round waits for a member that is behind, which needs a checkpoint afterwards. It
	// covers the restart of a machine.
	eraseAbsentAfter = 10 * time.Minute
	// erasePoll is how often a round checks its progress.
	erasePoll = 8 * Moment

	// eraseName is an empty file in the replica's directory that exists while a round is due.
	eraseName = "erase"
)

// eraser may be implemented by a StateMachine whose entries can remove what earlier entries have stored.
type eraser interface {
	// Erasures returns a number that increases whenever data is removed.
	Erasures() uint64
}

// erasure tracks the removals whose data may still be in the log.
type erasure struct {
	sm  eraser        // nil if the state machine removes nothing
	due chan struct{} // a round is due

	installs atomic.Uint64 // checkpoints from a leader, which may cover removals
	done     uint64        // the count when the last finished round began; guarded by Group.checkpointing
	marked   bool          // the file eraseName exists; guarded by Group.checkpointing
}

func (e *erasure) count() uint64 { return e.sm.Erasures() + e.installs.Load() }

func (g *Group) eraseFile() string { return path.Join(g.node.dir(g.id), eraseName) }

// openErasure resumes a round that a restart has interrupted.
func (g *Group) openErasure() {
	e := &g.erasure
	if e.sm, _ = g.sm.(eraser); e.sm == nil {
		return
	}
	e.due = make(chan struct{}, 1)
	seen := uint64(0)
	g.fsm.afterApply = func() {
		if n := e.sm.Erasures(); n != seen {
			seen = n
			signal(e.due)
		}
	}
	g.fsm.beforePersist = g.markErasure
	if _, err := g.node.o.FS.Stat(g.eraseFile()); !errors.Is(err, fs.ErrNotExist) {
		e.marked = true
		signal(e.due)
	}
}

// markErasure is called before a checkpoint is stored, because a restart does not apply the removals that it covers
// again. The checkpoint syncs the directory. A failure must not prevent it: it may be what frees a full disk.
func (g *Group) markErasure() {
	e := &g.erasure
	if e.marked || e.count() == e.done {
		return
	}
	f, err := g.node.o.FS.Create(g.eraseFile())
	e.marked = err == nil && f.Close() == nil
}

// eraseAfterInstall is called before a leader's checkpoint is installed. The caller holds checkpointing.
func (g *Group) eraseAfterInstall() {
	if e := &g.erasure; e.sm != nil && g.log.Info().Last > 0 {
		e.installs.Add(1)
		g.markErasure()
		signal(e.due)
	}
}

// eraseWhenDue runs the rounds.
func (g *Group) eraseWhenDue() {
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-g.erasure.due:
		}
		if !wait.Sleep(g.ctx, eraseDelay) {
			return
		}
		if err := g.erase(); err != nil && g.ctx.Err() == nil && g.Err() == nil {
			g.slog.Warn("cannot erase deleted records from the raft log; will retry", "err", err)
			signal(g.erasure.due)
		}
		wait.Sleep(g.ctx, eraseInterval-eraseDelay)
	}
}

// erase removes all entries that the log has now, and their files.
func (g *Group) erase() error {
	select {
	case <-g.erasure.due: // this round covers it
	default:
	}
	count, began := g.erasure.count(), time.Now()
	last, err := g.log.Seal()
	if err != nil {
		return err
	}
	var covered uint64 // the index of the first checkpoint that covers last
	for {
		last = min(last, g.raft().LastIndex()) // a new leader may have replaced uncommitted entries by fewer
		if index, _ := g.points.current(); covered == 0 && index < last && g.CommitIndex() >= last {
			if err := g.checkpointUpTo(g.ctx, last); err != nil {
				return err
			}
		}
		if index, _ := g.points.current(); covered == 0 && index >= last {
			covered = index
		}
		if covered >= last && g.heldIndex() >= last && g.sm.Complete() &&
			(g.held.everywhere.Load() >= covered || time.Since(began) >= eraseAbsentAfter) {
			return g.finishErasure(last, count)
		}
		if !wait.Sleep(g.ctx, UntilEven(erasePoll)) || g.Err() != nil {
			return errors.Join(g.ctx.Err(), g.Err())
		}
	}
}

func (g *Group) finishErasure(last, count uint64) error {
	g.checkpointing.Lock()
	defer g.checkpointing.Unlock()
	if err := g.dropLog(last); err != nil {
		return err
	}
	e := &g.erasure
	if e.done = count; e.count() != count {
		return nil
	}
	e.marked = false
	if err := g.node.o.FS.Remove(g.eraseFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the file that marks an erasure as due: %w", err)
	}
	return nil
}

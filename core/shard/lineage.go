package shard

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Raft relies on two things: a leader has everything that was ever committed, and entries with the same index and term are the same. Both are wrong after most
// nodes were started on older copies of their directories. A replica may have applied then what its leader does not know, and its records differ from the others' at
// the same offsets. So a follower compares what it has with what a leader sends. One that finds a difference deletes
// its log and checkpoint, and follows the leader from the beginning, but only if a majority has accepted the leader's
// log (dispute.go).

// ErrContradicts is why such a replica has stopped. It can be opened again at once.
var ErrContradicts = errors.New(
	"replica's log conflicts with the leader's (were nodes started from outdated copies of their data directories?)")

// lineage is what a replica knows of the logs that it has followed.
type lineage struct {
	term uint64 // of the last leader whose log was compared with the replica's; belongs to the goroutine that takes requests
	// dispute is the latest contradiction, or nil. It belongs to the same goroutine.
	dispute *dispute
	// bound is the last entry that a replica which begins anew had in common with its leader. It had confirmed it, so it must not help to elect who lacks it. Nil once its
	// log has come that far again.
	bound atomic.Pointer[commit]
}

// lacks tells whether a log with this last entry is without something that this replica has confirmed, and does not have itself any more.
func (l *lineage) lacks(term, index uint64) bool {
	b := l.bound.Load()
	return b != nil && (term < b.term || term == b.term && index < b.index)
}

// agrees compares what a leader sends with this replica. Where a request says only which entry comes before, it asks for that entry, once for each leader: again
// is the answer then.
func (g *Group) agrees(a *raft.AppendEntriesRequest) (again bool, err error) {
	if isHeartbeat(a) || a.Term < g.term() { // a deposed leader may lack anything
		return false, nil
	}
	if g.disputes(a.Term) {
		return false, g.resolveDispute(a)
	}
	common := commit{term: a.PrevLogTerm, index: a.PrevLogEntry}
	last, err := g.log.LastIndex()
	if err != nil {
		return false, err
	}
	for _, e := range a.Entries {
		if e.Index > max(last, g.fsm.applied.Load()) {
			break // it is new here
		}
		if err := g.compare(e); err != nil {
			return false, g.beginDispute(a, common, err)
		}
		common = commit{term: e.Term, index: e.Index}
	}
	if g.lineage.term == a.Term {
		return false, nil
	}
	var own raft.Log
	known, err := g.head(a.PrevLogEntry, &own)
	checkpoint, _ := g.points.current()
	if err != nil || !known && a.PrevLogEntry > checkpoint || known && own.Term != a.PrevLogTerm {
		return false, err // the library refuses it, and the leader goes further back: nothing has been compared yet
	}
	g.lineage.term = a.Term
	return !own.AppendedAt.IsZero(), nil
}

// compare returns an error when an entry of a leader is not the one that this replica has, or has applied.
func (g *Group) compare(e *raft.Log) error {
	var own raft.Log
	applied := e.Index <= g.fsm.applied.Load()
	switch known, err := g.head(e.Index, &own); {
	case err != nil:
		return err
	case !known:
		return g.compareWithCheckpoint(e)
	}
	differ := !own.AppendedAt.IsZero() && !e.AppendedAt.IsZero() && own.AppendedAt.UnixNano() != e.AppendedAt.UnixNano()
	if own.Term == e.Term && differ || own.Term != e.Term && applied { // what was never committed gives way
		return fmt.Errorf("%w: entry %d has term %d and time %s here, but term %d and time %s on the leader",
			ErrContradicts, e.Index, own.Term, own.AppendedAt.UTC(), e.Term, e.AppendedAt.UTC())
	}
	return nil
}

// compareWithCheckpoint returns an error if an entry's term rules out that the checkpoint contains it.
func (g *Group) compareWithCheckpoint(e *raft.Log) error {
	index, term := g.points.current()
	if e.Index < index && e.Term > term || e.Index == index && e.Term != term {
		return fmt.Errorf("%w: raft entry %d has term %d on the leader, but this replica's checkpoint ends at entry %d "+
			"with term %d",
			ErrContradicts, e.Index, e.Term, index, term)
	}
	return nil
}

// head reads an entry without its data. It is not known when the log does not hold it.
func (g *Group) head(index uint64, l *raft.Log) (known bool, err error) {
	_, err = g.log.GetHead(index, l)
	if errors.Is(err, raft.ErrLogNotFound) {
		return false, nil
	}
	return err == nil, err
}

// beginAnew deletes what a replica has applied and will apply. It goes on knowing its term and its vote. The mark stays until its log has come to where it
// agreed with its leader, so that a start in between begins here.
func (d *disk) beginAnew(mark string) error {
	common, err := parseContradicts(mark)
	if err != nil {
		return err
	}
	d.common = &common
	if info := d.log.Info(); info.Last > 0 {
		if err := d.log.DeleteRange(info.First, info.Last); err != nil {
			return fmt.Errorf("reset replica: %w", err)
		}
	}
	return d.points.remove()
}

// unbind ends what binds a replica once its log has come far enough again.
func (g *Group) unbind() {
	if g.lineage.bound.Load() == nil {
		return
	}
	index, term := g.points.current()
	if info := g.log.Info(); info.Last > index {
		var last raft.Log
		if known, err := g.head(info.Last, &last); err != nil || !known {
			return
		}
		index, term = last.Index, last.Term
	}
	if !g.lineage.lacks(term, index) && g.node.setMark(g.id, markHad) == nil {
		g.lineage.bound.Store(nil)
	}
}

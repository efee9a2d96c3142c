package iceberg

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// horizonLocked returns the latest commit that this process has known for at least grace. It measures elapsed time, so
// neither a wrong clock nor a step of the clock shortens the grace time.
func (w *Warehouse) horizonLocked(grace time.Duration) (sequence int64) {
	for _, s := range w.mu.seen {
		if time.Since(s.at) >= grace {
			sequence = s.sequence
		}
	}
	return sequence
}

// unpinned returns the latest commit whose replaced files may be deleted.
func (w *Warehouse) unpinned(grace time.Duration) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	sequence := w.horizonLocked(grace)
	for s := range w.mu.pins {
		sequence = min(sequence, s.p.Sequence)
	}
	return sequence
}

// Expire deletes the snapshots and files that commits replaced at least grace ago, except those of this process's open
// snapshots. The grace time is for other processes' readers; it starts again when the location is opened.
//
// Expire also writes the files for other programs again if they are damaged or outdated, or the location has moved, and
// calls Repair if a read has met damage. One of the processes should call it after Open, and then about once a minute.
func (w *Warehouse) Expire(ctx context.Context, grace time.Duration) error {
	if w.options.ReadOnly {
		return errReadOnly
	}
	if err := w.Refresh(ctx); err != nil {
		return err
	}
	// Deleting comes first and needs no space, so that a full disk recovers.
	horizon, deleted := w.unpinned(grace), map[string]bool{}
	err := w.emptyTrash(ctx, horizon, deleted)
	for more := true; more; {
		failure := w.Commit(ctx, func(tx *Tx) error {
			tx.expire(horizon, deleted)
			return tx.republish(ctx)
		})
		if failure != nil {
			return errors.Join(err, failure)
		}
		more = false
		for _, t := range w.current().Tables {
			more = more || t.Location != w.location || !t.Portable
		}
	}
	if w.cache.setBroken(false) {
		if failure := w.Repair(ctx); failure != nil {
			w.cache.setBroken(true)
			return errors.Join(err, failure)
		}
	}
	return err
}

// emptyTrash deletes the files that commits up to horizon have replaced, and records their names in deleted.
func (w *Warehouse) emptyTrash(ctx context.Context, horizon int64, deleted map[string]bool) error {
	p := w.current()
	if len(p.Trash) == 0 || p.Trash[0].Sequence > horizon {
		return nil
	}
	// A recovery from an outdated copy of the pointer needs that copy's files.
	if second, err := w.readCopy(ctx, pointerCopy); err == nil && second.Sequence < horizon {
		if w.put(ctx, pointerCopy, p.encode()) != nil {
			horizon = second.Sequence
		}
	}
	for _, t := range p.Trash {
		if t.Sequence > horizon {
			break
		}
		if err := w.remove(ctx, t); err != nil {
			return err
		}
		deleted[t.Name] = true
	}
	return nil
}

func (w *Warehouse) remove(ctx context.Context, t trash) error {
	w.cache.remove(t.Name)
	for _, name := range t.names() {
		if err := w.store.Remove(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// expire drops deleted files from the trash, and the revisions that commits up to horizon have replaced.
func (tx *Tx) expire(horizon int64, deleted map[string]bool) {
	tx.next.Trash = slices.DeleteFunc(tx.next.Trash, func(t trash) bool { return deleted[t.Name] })
	tx.changed = tx.changed || len(tx.next.Trash) < len(tx.p.Trash)
	for name, t := range tx.next.Tables {
		for len(t.Revisions) > 1 && t.Revisions[1].Sequence <= horizon {
			t.Revisions = t.Revisions[1:]
			tx.edit(name)
		}
	}
}

// Collect deletes orphans: files that a writer has left without committing them, at least grace ago. It measures all
// other files for Usage. It calls Repair, lists the location and reads all manifests, so call it rarely.
//
// Any grace time is safe. If it is shorter than another process takes from Batch.Name to Commit, that commit fails with
// ErrStale. The files that this process is writing are not affected.
func (w *Warehouse) Collect(ctx context.Context, grace time.Duration) error {
	if err := w.Repair(ctx); err != nil {
		return err
	}
	if err := w.Commit(ctx, func(tx *Tx) error {
		tx.next.Floor = max(tx.p.Floor, w.floor(grace))
		tx.changed = tx.changed || tx.p.Sequence > 0
		return nil
	}); err != nil {
		return err
	}
	stray, err := w.removeOrphans(ctx)
	if err != nil {
		return err
	}
	return w.Commit(ctx, func(tx *Tx) error {
		tx.next.Stray, tx.changed = stray, tx.changed || stray != tx.p.Stray
		return nil
	})
}

// Expired reports whether Expire has deleted the files that the commits up to a sequence number have replaced.
func (s *Snapshot) Expired(sequence int64) bool {
	return !slices.ContainsFunc(s.p.Trash, func(t trash) bool { return t.Sequence <= sequence })
}

// Collected reports whether Collect deletes all uncommitted files from before a commit.
func (s *Snapshot) Collected(sequence int64) bool { return s.p.Floor >= sequence }

// Spares reports whether Collect keeps files that lost metadata may have listed.
func (s *Snapshot) Spares() bool { return len(s.p.Spared) > 0 }

// floor returns the sequence number below which uncommitted files are taken for orphans.
func (w *Warehouse) floor(grace time.Duration) int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	floor := w.horizonLocked(grace)
	if grace == 0 {
		floor++
	}
	for _, u := range w.mu.pending {
		floor = min(floor, u.sequence)
	}
	return floor
}

// removeOrphans returns the size of the files that remain, although the pointer does not account for them.
func (w *Warehouse) removeOrphans(ctx context.Context) (stray int64, err error) {
	sizes := map[string]int64{}
	for o, err := range w.store.AllFiles(ctx, "") {
		if err != nil {
			return 0, err
		}
		sizes[o.Name] = o.Size
	}
	if err := w.Refresh(ctx); err != nil { // after the listing, so that the pointer is not older than any file
		return 0, err
	}
	s := w.Snapshot()
	defer s.Close()
	if err := s.subtractKnown(ctx, sizes); err != nil {
		return 0, err
	}
	for name, size := range sizes {
		if sequence, ok := sequenceOf(name); ok && s.p.mayAdd(name, sequence) {
			continue // probably about to be committed
		} else if !s.p.isOrphan(name) {
			stray += size
		} else if err := w.store.Remove(ctx, name); err != nil {
			return 0, err
		}
	}
	return stray, nil
}

// subtractKnown removes the files from sizes that Usage counts.
func (s *Snapshot) subtractKnown(ctx context.Context, sizes map[string]int64) error {
	known := []string{pointerName, pointerCopy}
	for name, t := range s.p.Tables {
		known = append(known, t.metadataName(name), name+hintName)
	}
	for _, t := range s.p.Trash {
		known = append(known, t.names()...)
	}
	for _, name := range known {
		delete(sizes, name)
	}
	return s.walk(ctx, func(name string) error {
		delete(sizes, name)
		delete(sizes, copyOf(name))
		return nil
	}, func(f File) error {
		delete(sizes, f.Name)
		return nil
	})
}

// isOrphan reports whether a file that the pointer does not name can be deleted.
func (p *pointer) isOrphan(name string) bool {
	if base, temporary := strings.CutSuffix(name, ".tmp"); temporary && !ownName.MatchString(name) {
		// The file of an interrupted or running upload. Deleting it makes the latter fail, and Expire repeat it.
		base = base[:max(0, strings.LastIndexByte(base, '.'))]
		return base == pointerCopy || metadataName.MatchString(base) || strings.HasSuffix(base, hintName)
	}
	if m := metadataName.FindStringSubmatch(name); m != nil {
		version, _ := strconv.ParseInt(m[2], 10, 64)
		return p.Tables[m[1]] != nil && version != p.Tables[m[1]].Version
	}
	sequence, ok := sequenceOf(name)
	for prefix, highest := range p.Spared {
		ok = ok && (!strings.HasPrefix(name, prefix) || sequence > highest)
	}
	return ok && !p.mayAdd(name, sequence)
}

// mayAdd reports whether a later commit can still add a file. Metadata is written for the next sequence number, and
// loses the compare-and-swap once another commit has that number.
func (p *pointer) mayAdd(name string, sequence int64) bool {
	if strings.Contains(name, dataDir) {
		return sequence >= p.Floor
	}
	return sequence > p.Sequence
}

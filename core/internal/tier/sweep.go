package tier

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

const (
	// fullSweepEvery so many intervals, a day by default, all objects of a partition are compared with its log. That
	// finds the uploads that arrived after their leader had given up.
	fullSweepEvery = 288
	// sweepDeletes objects are deleted in one round, so that uploads continue meanwhile.
	sweepDeletes = 1000
)

// sweeps schedules the deletion of a partition's objects.
type sweeps struct {
	// log was published at the time since. What it does not refer to is deleted after the delay.
	log   *Log
	since time.Time
	full  bool

	floor    int64     // of the last sweep
	lastFull time.Time // zero before the first sweep of the term
	orphans  uint64    // a change with this number may have left orphans
}

func (w *sweeps) suspect(seq uint64) { w.orphans = max(w.orphans, seq) }

func (k *Keeper) sweep(ctx context.Context) error {
	w, l := &k.sweeps, k.v.Log
	if w.log == nil || w.log.Life != l.Life {
		k.planSweep()
		return nil
	}
	if time.Since(w.since) < deleteDelay*k.s.o.Interval {
		return nil
	}
	if err := k.publish(ctx); err != nil || !k.isPublished() || k.v.Log.Life != w.log.Life {
		return err
	}
	if err := k.p.CheckNodes(ctx); err != nil { // in the wrong store, the sweep would miss the objects
		return err
	}
	switch err := k.s.sweep(ctx, k.at, w.log, w.full); {
	case errors.Is(err, errSweepLimit):
		k.more = true
		return nil
	case errors.Is(err, ErrUnreadable): // without a page, only expired objects are known to be unused
		w.full = false
		return err
	case err != nil:
		return err
	}
	swept := w.log
	w.log, w.floor = nil, swept.Floor
	if k.v.Delete && k.cleared && w.full && swept.Mark == l.Mark {
		return k.end(ctx)
	}
	return nil
}

func (k *Keeper) planSweep() {
	w, l := &k.sweeps, k.v.Log
	suspected := w.orphans > 0 && w.orphans <= l.Seq
	w.log, w.full = nil, suspected || k.v.Delete || time.Since(w.lastFull) >= fullSweepEvery*k.s.o.Interval
	if suspected {
		w.orphans = 0
	}
	if w.full {
		w.lastFull = time.Now()
	}
	if w.full || l.Floor > w.floor {
		w.log, w.since = l, time.Now()
	}
}

// end removes the head of a life that has no objects left.
func (k *Keeper) end(ctx context.Context) error {
	k.published, k.cleared = 0, false
	if err := k.s.remove(ctx, k.at.head(k.v.Log.Life)); err != nil {
		return err
	}
	return k.commit(ctx, k.next(OpEnd))
}

var (
	errSweepLimit = errors.New("the sweep has deleted its share of objects")
	errSweepDone  = errors.New("the sweep has passed the expired objects")
)

// sweep deletes the objects of l's life that neither l nor any later log can refer to. Unless full is set, those are
// only the expired ones.
func (s *Store) sweep(ctx context.Context, at Place, l *Log, full bool) error {
	var open pages
	deleted := 0
	err := s.list(ctx, at.dir(l.Life), func(ctx context.Context, name string) error {
		o, ours := parseObject(name)
		switch {
		case !ours || o.Seq > l.Seq: // a later change may commit it
			return nil
		case o.Next <= l.Floor:
		case !full:
			return errSweepDone
		default:
			if open == nil {
				open = s.pages(ctx, at)
			}
			if used, err := l.refersTo(at, name, o.Next, open); used || err != nil {
				return err
			}
		}
		if deleted++; deleted > sweepDeletes {
			return errSweepLimit
		}
		return s.delete(ctx, name)
	})
	if errors.Is(err, errSweepDone) {
		return nil
	}
	return err
}

func (s *Store) delete(ctx context.Context, name string) error {
	err := s.remove(ctx, name)
	if err == nil {
		s.deleted.Inc()
	}
	return err
}

// refersTo reports whether the log has the object of this name, which ends at the offset next.
func (l *Log) refersTo(at Place, name string, next int64, open pages) (used bool, err error) {
	for list := l.Extents; err == nil; {
		i := after(list, next-1)
		if i == len(list) {
			break
		}
		if used = at.object(list[i]) == name; used || list[i].Depth == 0 {
			break
		}
		list, err = open(list[i])
	}
	return used, err
}

// Purge deletes the objects of a deleted topic. It belongs to one goroutine.
type Purge struct {
	s         *Store
	at        Place
	announced time.Time
}

// NewPurge returns the purge of a topic.
func (s *Store) NewPurge(topic [16]byte) *Purge { return &Purge{s: s, at: s.place(topic, 0)} }

// Round announces the deletion in the topic's heads, and deletes after the delay. It reports whether it has finished.
func (p *Purge) Round(ctx context.Context) (done bool, err error) {
	s := p.s
	if time.Since(p.announced) < deleteDelay*s.o.Interval {
		return false, nil
	}
	heads, corrupt, err := s.loadHeads(ctx, p.at.heads())
	if err != nil {
		return false, err
	}
	if len(corrupt) > 0 { // it may have marked the objects as shared
		return false, corrupt[slices.Min(slices.Collect(maps.Keys(corrupt)))]
	}
	for _, h := range heads {
		if h.Held > time.Now().UnixMilli() {
			p.announced = time.Now()
			return false, nil
		}
		if h.Deleted && h.Shared {
			s.log.Warn("the tiered objects of a deleted topic are kept, because a copy of this cluster uses them",
				"topic", h.Topic.Name, "heads", p.at.heads(), "see", "docs/operate/tiered-storage.md")
			return true, nil
		}
	}
	for _, h := range heads {
		if !h.Deleted && !h.Shared {
			h.Deleted, p.announced = true, time.Time{}
			if err := s.storeHead(ctx, h); err != nil {
				return false, err
			}
		}
	}
	if p.announced.IsZero() {
		p.announced = time.Now()
		return false, nil
	}
	for _, h := range heads {
		if err := p.delete(ctx, h); err != nil {
			return false, err
		}
	}
	return true, nil
}

// delete removes the objects of a life, and last its head, by which an interrupted purge finds them again.
func (p *Purge) delete(ctx context.Context, h *head) error {
	s := p.s
	if h.Shared {
		s.log.Warn("some tiered objects of a deleted topic are kept, because they are shared",
			"topic", h.Topic.Name, "objects", h.dir(h.Log.Life), "see", "docs/operate/tiered-storage.md")
		return nil
	}
	if err := s.list(ctx, h.dir(h.Log.Life), func(ctx context.Context, name string) error {
		if _, ours := parseObject(name); !ours {
			return nil
		}
		return s.delete(ctx, name)
	}); err != nil {
		return err
	}
	return s.remove(ctx, h.head(h.Log.Life))
}

package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice/core/objstore"
)

const (
	// One round uploads up to roundSegments, and begins no further segment after roundBytes. The other duties and
	// partitions get their turn after that.
	roundSegments = fanout
	roundBytes    = 64 << 20
)

// View is a partition as its shard's leader has it now.
type View struct {
	Log        *Log
	LocalStart int64
	Segments   Segments
	// Uploads are the stable segments after Log, oldest first.
	Uploads []Extent
	// TrimTo is where the local retention wants the local log to start.
	TrimTo    int64
	Retention Retention
	Topic     Topic
	// Delete is set if tiering was turned off with the request to delete the objects.
	Delete bool
	// Paused is set if nothing may be uploaded, and CanReplace if the cluster knows OpReplace.
	Paused, CanReplace bool
	// Complete is a time (ms) by which no record after Log had arrived, or zero.
	Complete int64
}

// Partition is a partition that this node leads, in one term.
type Partition interface {
	// View returns false once the term has ended, or the partition is frozen, moved or deleted.
	View() (View, bool)
	// Commit returns nil when the change is committed and applied.
	Commit(ctx context.Context, c Change) error
	// Expire raises the log start offset.
	Expire(ctx context.Context, offset int64) error
	// CatchUp makes the next View reflect all that the metadata and the shard have committed by now.
	CatchUp(ctx context.Context) error
	// CheckNodes returns an error unless the other nodes confirm that they use the same store.
	CheckNodes(ctx context.Context) error
}

// errGone ends a round for a partition that this node no longer leads.
var errGone = errors.New("this node no longer leads the partition")

// Keeper does the leader's duties for one partition. It holds nothing that a new leader could not find out again.
type Keeper struct {
	s  *Store
	p  Partition
	at Place

	v         View
	published ID        // the mark that the store's head had when it was last checked
	checked   time.Time // when that was
	head      head      // as it was then
	retained  time.Time
	cleared   bool
	more      bool // the round has left work that needs no waiting
	sweeps    sweeps
	scrub     scrub
}

// NewKeeper returns the keeper of a partition.
func (s *Store) NewKeeper(topic [16]byte, index int32, p Partition) *Keeper {
	return &Keeper{s: s, p: p, at: s.place(topic, index)}
}

// Round does what is due, and reports whether more is due at once. An idle round sends no request.
func (k *Keeper) Round(ctx context.Context) (more bool, err error) {
	k.more = false
	if err = k.refresh(ctx); err == nil && k.v.Log == nil && len(k.v.Uploads) > 0 {
		err = k.begin(ctx)
	}
	if err == nil {
		err = k.perform(ctx)
		k.report()
	}
	if err == nil {
		return k.more, nil
	}
	if _, leads := k.p.View(); !leads {
		return false, nil // the next leader continues
	}
	return false, err
}

// perform runs the duties. One that fails does not hold up the others.
func (k *Keeper) perform(ctx context.Context) (err error) {
	if k.v.Log == nil {
		return errors.Join(k.survey(ctx), k.finishRequest(ctx))
	}
	duties := []func(context.Context) error{
		k.retain, k.expire, k.survey, k.heal, k.upload, k.trim, k.fold, k.sweep, k.read, k.finishRequest,
	}
	if k.v.Delete {
		duties = []func(context.Context) error{k.clear, k.sweep}
	}
	for i := 0; i < len(duties) && k.isPublished(); i++ {
		err = errors.Join(err, duties[i](ctx))
	}
	return err
}

// isPublished reports whether the store has the current log, which every change and deletion requires.
func (k *Keeper) isPublished() bool { return k.v.Log != nil && k.published == k.v.Log.Mark }

// refresh gets a new view, and brings the head up to date.
func (k *Keeper) refresh(ctx context.Context) error {
	var leads bool
	if k.v, leads = k.p.View(); !leads {
		return errGone
	}
	if k.v.Log == nil || k.isPublished() && time.Since(k.checked) < k.s.o.Interval && k.head.Topic.equal(k.v.Topic) {
		return nil
	}
	return k.publish(ctx)
}

// next returns a change to the current log.
func (k *Keeper) next(op Op) Change {
	c := Change{Op: op, Mark: newID()}
	if k.v.Log != nil {
		c.Prior = k.v.Log.Mark
	}
	return c
}

// named returns an extent with the name that it gets in a change.
func (k *Keeper) named(e Extent, c Change) Extent {
	e.Life, e.Seq, e.Mark = k.v.Log.Life, k.v.Log.Seq+1, c.Mark
	return e
}

func (k *Keeper) commit(ctx context.Context, c Change) error {
	if err := k.p.Commit(ctx, c); err != nil {
		k.published = 0 // it may still be committed
		return err
	}
	return k.refresh(ctx)
}

func (k *Keeper) begin(ctx context.Context) error {
	c := k.next(OpBegin)
	c.Life, c.Number = newID(), k.v.Retention.NowMs
	return k.commit(ctx, c)
}

// publish writes the log to the store, and reads it back.
func (k *Keeper) publish(ctx context.Context) error {
	l := k.v.Log
	k.published = 0
	for written := false; ; written = true {
		began := time.Now()
		h, err := k.s.loadHead(ctx, k.at.head(l.Life))
		if err != nil {
			return err
		}
		k.notice(h)
		switch {
		case h.version != "" && h.conflicts(l):
			return k.fork(ctx)
		case h.Log.Mark == l.Mark && h.Topic.equal(k.v.Topic) && h.Scrub.equal(k.scrub.progress):
			k.published, k.checked, k.head = l.Mark, began, *h
			return nil
		case written:
			return fmt.Errorf("%s does not return %s as it was just written", k.s, k.at.head(l.Life))
		case h.version == "":
			if err := k.prepareHead(ctx); err != nil {
				return err
			}
		}
		h = &head{Place: k.at, Topic: k.v.Topic, Written: k.v.Retention.NowMs, Log: *l, Complete: k.v.Complete,
			Scrub: k.scrub.progress, version: h.version}
		if err := k.s.storeHead(ctx, h); err != nil && !errors.Is(err, objstore.ErrConflict) {
			return err
		}
	}
}

// notice takes over the scrub of the previous leader, and distrusts a store that has lost the last head of this one.
func (k *Keeper) notice(h *head) {
	c := &k.scrub
	if !c.adopted {
		c.progress, c.adopted = h.Scrub, true
		c.Suspects, c.Acknowledged = slices.Clone(c.Suspects), slices.Clone(c.Acknowledged)
	}
	if h.Log.Seq < k.head.Log.Seq {
		c.distrust()
	}
}

// prepareHead comes before the first head of a life, and before a lost one is written again.
func (k *Keeper) prepareHead(ctx context.Context) error {
	l := k.v.Log
	if len(l.Extents) > 0 { // the head may be in the store that the other nodes use
		if err := k.p.CheckNodes(ctx); err != nil {
			return err
		}
	}
	// A later leader or a purge may have deleted the head, and nothing would delete it again.
	if err := k.confirmLeader(ctx); err != nil {
		return err
	}
	if l.Parent == 0 {
		return nil
	}
	return k.s.editHead(ctx, k.at.head(l.Parent), func(h *head) { h.Shared = true })
}

// confirmLeader returns an error for a leader that was deposed, or has missed the deletion of the topic.
func (k *Keeper) confirmLeader(ctx context.Context) error {
	if err := k.p.CatchUp(ctx); err != nil {
		return err
	}
	if _, leads := k.p.View(); !leads {
		return errGone
	}
	return nil
}

// fork begins a new life after a conflict. A deposed leader, or one that has missed the deletion of the topic, sees a
// conflict too.
func (k *Keeper) fork(ctx context.Context) error {
	c, old := k.next(OpBegin), k.at.dir(k.v.Log.Life)
	c.Life, c.Number = newID(), k.v.Retention.NowMs
	if err := k.confirmLeader(ctx); err != nil {
		return err
	}
	if err := k.p.Commit(ctx, c); err != nil {
		return err
	}
	k.s.forks.Inc()
	k.s.log.Warn("tiered objects are shared with a copy or a lost state of this cluster, and will never be deleted",
		"topic", k.v.Topic.Name, "partition", k.at.Index, "objects", old, "see", "docs/operate/tiered-storage.md")
	return k.refresh(ctx)
}

// retain applies the retention inside pages. Whole extents also expire without the store.
func (k *Keeper) retain(ctx context.Context) error {
	if time.Since(k.retained) < k.s.o.Interval {
		return nil
	}
	k.retained = time.Now()
	start, err := k.v.Log.retentionStart(k.v.Retention, k.s.pages(ctx, k.at))
	if start <= k.v.Log.Start {
		return err
	}
	return errors.Join(err, k.p.Expire(ctx, start), k.refresh(ctx))
}

// expire announces that the objects below the log start offset will be deleted.
func (k *Keeper) expire(ctx context.Context) (err error) {
	l := k.v.Log
	if l.Floor == l.Start {
		return nil
	}
	c := k.next(OpExpire)
	c.Offset = l.Start
	c.Number, err = l.expiredBytes(l.Start, k.s.pages(ctx, k.at))
	if err != nil && !errors.Is(err, ErrUnreadable) { // a lost page only makes the reported size too large
		return err
	}
	return k.commit(ctx, c)
}

func (k *Keeper) upload(ctx context.Context) (err error) {
	c := k.next(OpAppend)
	for _, e := range k.v.Uploads {
		if len(c.Extents) == roundSegments || bytesOf(c.Extents) >= roundBytes {
			k.more = true
			break
		}
		if e, err = k.s.upload(ctx, k.at, k.named(e, c), k.v.Segments); err != nil {
			k.sweeps.suspect(e.Seq)
			err = fmt.Errorf("upload segment %d: %w", e.Base, err)
			break
		}
		c.Extents = append(c.Extents, e)
	}
	if len(c.Extents) == 0 {
		return err
	}
	return errors.Join(err, k.commitObjects(ctx, c))
}

// commitObjects commits a change that adds objects.
func (k *Keeper) commitObjects(ctx context.Context, c Change) error {
	err := k.commit(ctx, c)
	if err != nil {
		k.sweeps.suspect(c.Extents[0].Seq)
	}
	return err
}

// trim drops local segments. Their objects may have been verified days ago, so it checks that they still exist.
func (k *Keeper) trim(ctx context.Context) error {
	l := k.v.Log
	list := l.Extents[after(l.Extents, k.v.LocalStart):]
	if list = list[:after(list, k.v.TrimTo)]; len(list) == 0 {
		return nil
	}
	if allowed, err := k.mayTrim(); !allowed {
		return err
	}
	if len(list) > roundSegments {
		list, k.more = list[:roundSegments], true
	}
	if err := k.p.CheckNodes(ctx); err != nil {
		return err
	}
	for _, e := range list {
		if err := k.s.exists(ctx, k.at, e); errors.Is(err, ErrUnreadable) {
			k.scrub.distrust()
			return fmt.Errorf("%w; the segment is still on disk, and is uploaded again", err)
		} else if err != nil {
			return err
		}
	}
	c := k.next(OpTrim)
	c.Offset = list[len(list)-1].Next
	return k.commit(ctx, c)
}

func (k *Keeper) fold(ctx context.Context) error {
	for k.isPublished() {
		list := k.v.Log.foldable(k.v.LocalStart)
		if list == nil {
			break
		}
		c := k.next(OpFold)
		page, err := k.s.uploadPage(ctx, k.at, k.named(pageOf(list, k.v.Retention.NowMs), c), list)
		if err != nil {
			k.sweeps.suspect(page.Seq)
			return err
		}
		c.Extents = []Extent{page}
		if err := k.commitObjects(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// clear forgets all objects, which makes them orphans. That includes those of an upload that was never committed.
func (k *Keeper) clear(ctx context.Context) error {
	if k.cleared && len(k.v.Log.Extents) == 0 {
		return nil
	}
	// A leader whose metadata lags may not know that tiering was turned on again, and that segments were trimmed since.
	if err := k.p.CatchUp(ctx); err != nil {
		return err
	}
	if err := k.refresh(ctx); err != nil || !k.v.Delete || !k.isPublished() {
		return err
	}
	k.scrub.gaps, k.scrub.onDisk = nil, nil
	k.scrub.distrust()
	err := k.commit(ctx, k.next(OpClear))
	k.cleared = err == nil
	return err
}

package position

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice/bridge/health"
	"sluice/core/systopic"
)

// ErrRestoring is returned for a partition that a restore is writing.
var ErrRestoring = errors.New("waiting for a restore to finish; if it was interrupted, run `sluice restore` again")

// Resume verifies and translates the stored positions in a topic, reports what happened to them, and begins to track
// them. Consume from each result's Next, and advance the result instead of the stored position.
//
// With an error, the result has the partitions that could be resumed.
func (t *Tracker) Resume(ctx context.Context, topic string, stored map[int32]Position) (map[int32]Position, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	logs, err := t.inspect(ctx, topic)
	if err != nil {
		return nil, err
	}
	resolved, failed := map[int32]*resolution{}, error(nil)
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		r := &resolution{Tracker: t, log: logs[id], stored: stored[id]}
		if err := r.resolve(ctx); err != nil {
			failed = cmp.Or(failed, Partition{topic, id}.wrap(err))
		} else {
			resolved[id] = r
		}
	}
	// Offsets are listed by the topic's name, so they are valid only if the topic has not been replaced meanwhile.
	after, err := t.describe(ctx, topic)
	if err != nil {
		return nil, err
	}
	positions := map[int32]Position{}
	for id, r := range resolved {
		if after[id] == nil || after[id].topicID != r.log.topicID {
			failed = cmp.Or(failed, r.log.wrap(ErrChanged))
			continue
		}
		for _, e := range r.events {
			t.events.Report(e)
		}
		r.stable = r.log.stable
		positions[id], t.partitions[r.log.Partition] = r.at, &r.tracked
	}
	return positions, failed
}

// resolution finds the current position in one partition.
type resolution struct {
	*Tracker
	tracked
	log    *partitionLog
	stored Position
	events []Event
}

var errNoPartition = errors.New("the topic or the partition does not exist")

func (r *resolution) resolve(ctx context.Context) error {
	if r.log == nil {
		return errNoPartition
	}
	if r.log.err != nil {
		return r.log.err
	}
	// Listing offsets needs only the permission to describe. This finds a missing permission to read.
	if _, _, err := r.fetch(ctx, r.log, r.log.end, 1, readUncommitted); err != nil {
		return err
	}
	id := FormatID(r.log.topicID)
	r.at = r.stored
	if r.at.TopicID = cmp.Or(r.at.TopicID, id); r.at.TopicID != id {
		r.at = r.at.moveTo(id)
	}
	if err := r.rollBack(ctx); err != nil {
		return err
	}
	if err := r.translate(ctx); err != nil {
		return err
	}
	if r.at.Next < r.log.start {
		if r.stored.TopicID != "" || r.stored.Next > 0 {
			r.report(Event{Kind: Lost, From: r.at.Next, To: r.log.start})
		}
		r.at.Next = r.copies.skip(r.log.start)
	}
	if r.at.Trail.last.next == r.at.Next {
		return nil
	}
	// Without a mark, a rollback before the next record would go unnoticed.
	record, err := r.recordAt(ctx, r.log, r.at.Next-1)
	if record != nil {
		r.at.Trail.add(markOf(record))
	}
	return err
}

func (r *resolution) report(e Event) {
	e.Topic, e.TopicID, e.Partition = r.log.Topic, r.at.TopicID, r.log.ID
	r.events = append(r.events, e)
}

// rollBack moves the position back if the log has lost records that the reader has processed.
func (r *resolution) rollBack(ctx context.Context) error {
	v, err := verify(ctx, r.cluster, r.log, r.at)
	if err != nil || v.next == r.at.Next && !v.truncated {
		return err
	}
	if v.truncated {
		r.report(Event{Kind: Truncated, From: r.at.Next, To: v.next, Duplicates: !v.exact})
	}
	r.at.rewind(v.next)
	return nil
}

// translate finds the records that a restore has copied from a topic in which the reader has processed them.
func (r *resolution) translate(ctx context.Context) error {
	copied, unusable, err := r.findCopies(ctx)
	if err != nil {
		return err
	}
	before := r.at.Next
	r.copies, r.at.Next = copied.spans, copied.spans.skip(before)
	r.awaitsRestore = r.at.Trail.hasOrigins() && copied.backup == "" && unusable == ""
	moved := r.stored.TopicID != "" && r.stored.TopicID != r.at.TopicID
	switch {
	case copied.backup != "" && (moved || len(r.copies.from(before)) > 0):
		r.report(Event{Kind: Restored, From: r.stored.Next, To: r.at.Next, Detail: "backup " + copied.backup})
	case moved && (r.stored.Next > 0 || unusable != ""): // at offset 0, a restore looks like a recreation
		r.report(Event{Kind: Recreated, From: r.stored.Next, To: r.at.Next, Duplicates: unusable != "", Detail: unusable})
	}
	return nil
}

// findCopies returns the copies, or why the mappings are unusable, or an error if a retry may succeed.
func (r *resolution) findCopies(ctx context.Context) (copied processed, unusable string, err error) {
	if !r.at.Trail.hasOrigins() {
		return processed{}, "", nil
	}
	to := target{r.at.TopicID, r.log.ID}
	if err = r.mappings.refresh(ctx, r.log.leader); err == nil {
		if slices.ContainsFunc(r.mappings.copies[to], func(c *indexedCopy) bool { return !c.finished }) {
			return processed{}, "", ErrRestoring
		}
		r.restores = len(r.mappings.copies[to])
		copied, err = r.mappings.copied(ctx, to, &r.at.Trail)
	}
	if health.Denied(err) || errors.Is(err, errMapping) {
		return processed{}, fmt.Sprintf("cannot use the offset mappings in %s: %v", systopic.Restores, err), nil
	}
	if n := len(copied.spans); err == nil && n > 0 && copied.spans[n-1].next > r.log.end {
		// The restore has finished since the log was inspected, or the log has been rolled back since the restore.
		return processed{}, "the partition no longer has all the records that were restored into it", r.confirmEnd(ctx)
	}
	for _, w := range copied.witnesses {
		record, err := r.recordAt(ctx, r.log, w.next-1)
		if err != nil || record != nil && markOf(record).sum != w.sum {
			return processed{}, "the backup's records differ from those this reader processed at the same offsets", err
		}
	}
	return copied, "", err
}

// confirmEnd returns ErrRestoring if the log has grown since it was inspected.
func (r *resolution) confirmEnd(ctx context.Context) error {
	records, _, err := r.fetch(ctx, r.log, r.log.end, 1, readUncommitted)
	if len(records) > 0 {
		return ErrRestoring
	}
	return err
}

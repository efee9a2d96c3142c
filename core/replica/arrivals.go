package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice/core/meta"
	"sluice/core/partition"
)

// arrivalsInterval is how often a shard's leader tells the replicas what has arrived. Retention counts from then, so records may stay longer by so much.
const arrivalsInterval = 30 * time.Second

// clockWasSet is older than every release: an earlier time is that of a machine that has no battery for its clock and has not asked the network yet.
var clockWasSet = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

// arrivedEntry returns the entry that tells the replicas what has arrived by now, nil when there is nothing to tell. By a clock that was not set records would
// look old as soon as it is, so that only the beginnings of logs are told then.
func (r *replica) arrivedEntry(items []partition.Arrived) []byte {
	now := r.h.o.Now()
	if now.Before(clockWasSet) {
		items = slices.DeleteFunc(items, func(a partition.Arrived) bool { return a.Offset > 0 })
	}
	if len(items) == 0 {
		return nil
	}
	return partition.EncodeArrived(max(now.UnixMilli(), 0), items)
}

// firstArrival is what a partition begins with, or what it has when the cluster gets the level: later arrivals are counted from there.
func firstArrival(key partition.Key, p *partition.Partition) []partition.Arrived {
	switch {
	case p == nil:
		return []partition.Arrived{{Key: key}}
	case p.Arrivals() < 0:
		return []partition.Arrived{{Key: key, Offset: p.End()}}
	}
	return nil
}

// noteArrivals tells the replicas of records that have arrived since the last time, and which segments have been written to for long enough.
func (r *replica) noteArrivals(ctx context.Context, image *meta.Image) error {
	if image.Level() < meta.LevelArrivals || time.Since(r.noted) < min(arrivalsInterval, r.h.o.RetentionInterval) {
		return nil
	}
	r.noted = time.Now()
	now := r.h.o.Now().UnixMilli()
	var items []partition.Arrived
	for t := range image.ShardTopics(r.id) {
		if t.Internal && t.Name != meta.AuditTopic { // its coordinator says what may go
			continue
		}
		for i := range t.Partitions {
			key := partition.Key{Topic: t.ID, Index: t.Partitions[i].Index}
			if p, ok := r.set.Get(key); ok && p.ArrivalsDue(now) {
				items = append(items, partition.Arrived{Key: key, Offset: p.End()})
			}
		}
	}
	entry := r.arrivedEntry(items)
	if entry == nil {
		return nil
	}
	if _, err := r.group.Propose(entry).Wait(ctx); err != nil {
		return fmt.Errorf("replicate the arrival times of records (used for retention) in shard %d: %w", r.id, err)
	}
	return nil
}

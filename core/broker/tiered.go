package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
)

// tieredWait is below the 10 s for which clients wait beyond a request's own time.
// Limit: Time for which a Fetch request with a maximum wait of 0 waits for a download from tiered storage.
const tieredWait = 5 * time.Second

// checkTiering rejects the settings of tiered storage on a node that has no store.
func (b *Broker) checkTiering(c meta.ConfigChange) *kcode.Refusal {
	if name := c.TieringSetting(); name != "" && !b.ctl.HasTierStore() {
		return kcode.Refuse(kcode.InvalidConfig, "The setting %s requires tiered storage, which is off on node %d: "+
			"set tiering.location in the configuration of every node.", name, b.self())
	}
	return nil
}

// tiered reports whether the requested offset is only in tiered storage.
func (r *fetchRead) tiered() bool {
	return r.out.ErrorCode == kcode.None && r.part != nil && r.want.offset < r.part.LocalStart()
}

// awaitTiered serves a fetch that does not want to wait. Such clients look up a record, and conclude from an empty
// response that the log does not have it. So they get the record or a retriable error.
func (f *fetch) awaitTiered(ctx context.Context) {
	empty := func() bool {
		return f.bytes == 0 && slices.ContainsFunc(f.reads, func(r *fetchRead) bool { return r.pending })
	}
	if !empty() {
		return
	}
	timer := time.NewTimer(tieredWait)
	defer timer.Stop()
	for {
		w := f.waiters(ctx, timer.C)
		if f.readAll(ctx); !empty() {
			return
		}
		if f.urgent || !w.wait() {
			break
		}
	}
	for _, r := range f.reads {
		if r.pending {
			r.fail(r.readCode(partition.ErrPending, f.req.Version))
		}
	}
}

// tieredSearch is a partition of a ListOffsets request that waits for a download.
type tieredSearch struct {
	part  *partition.Partition
	retry func() (pending bool)
}

// awaitTiered repeats the searches until they have their downloads. All partitions download at the same time. One that
// does not finish keeps its retriable error.
func (l *listOffsets) awaitTiered(ctx context.Context, searches []tieredSearch) {
	for len(searches) > 0 {
		w := &waiters{done: ctx.Done(), stopping: l.stopping}
		for _, s := range searches {
			w.changes = append(w.changes, s.part.Waiter())
		}
		searches = slices.DeleteFunc(searches, func(s tieredSearch) bool { return !s.retry() })
		if len(searches) > 0 && !w.wait() {
			return
		}
	}
}

// tieredOffset returns the last uploaded offset or the first one that is not, as the timestamp asks, or -1 if nothing
// is uploaded.
func tieredOffset(p *partition.Partition, timestamp int64) int64 {
	l := p.Tiered()
	switch {
	case l == nil || l.End() == l.Start:
		return -1
	case timestamp == timestampLatestTiered:
		return l.End() - 1
	}
	return l.End()
}

// addTierBytes serves the extensions kafka.SetTierBytes and kafka.SetTierGaps.
func (b *Broker) addTierBytes(p *partition.Partition, out *kmsg.ListOffsetsResponseTopicPartition) {
	image := b.ctl.Image()
	if t := image.TopicByID(p.Key().Topic); p.Tiered() != nil || t != nil && image.TopicSettings(t).RemoteStorage {
		kafka.SetTierBytes(&out.UnknownTags, p.Bytes(), p.Tiered().Bytes())
		kafka.SetTierGaps(&out.UnknownTags, b.ctl.AcknowledgedGaps(p.Key()))
	}
}

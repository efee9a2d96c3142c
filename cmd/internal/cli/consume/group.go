package consume

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// joined is called with the partitions that a session of the group adds, none as well.
func (r *consumer) joined(_ context.Context, _ *kgo.Client, added map[string][]int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.member.reported {
		r.note("joined group %s", r.group)
	}
	r.mu.member = membership{now: true, ever: true}
	if len(added) > 0 {
		r.mu.idle = time.Time{}
	} else if r.mu.idle.IsZero() {
		r.mu.idle = time.Now()
	}
}

// onAssigned is called with the assigned partitions and their committed offsets, which are negative if absent.
func (r *consumer) onAssigned(
	_ context.Context, offsets map[string]map[int32]kgo.Offset,
) (map[string]map[int32]kgo.Offset, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, partitions := range offsets {
		for partition, offset := range partitions {
			t, p := r.mu.topics[name], r.partLocked(name, partition)
			p.assigned, p.next = true, offset.EpochOffset().Offset
			if t.rewind[partition] {
				p.next, t.rewind[partition] = unknownOffset, false
			}
			switch {
			case p.next >= 0:
			case p.listed:
				p.next = p.from
				partitions[partition] = kgo.NewOffset().At(p.from)
			default:
				p.next = unknownOffset
				partitions[partition] = r.fromLocked(t, p).ConsumerOffset()
			}
		}
	}
	r.mu.wake()
	return offsets, nil
}

// revoked commits what was printed before other members receive the partitions.
func (r *consumer) revoked(ctx context.Context, client *kgo.Client, list map[string][]int32) {
	const gracePeriod = time.Second // a slow reader of the output must not delay the rebalance
	for late := time.After(gracePeriod); ; {
		r.mu.Lock()
		r.mu.wake()
		r.mu.Unlock()
		select {
		case r.turn <- struct{}{}:
			defer func() { <-r.turn }()
		case <-time.After(10 * time.Millisecond):
			continue
		case <-late:
		}
		break
	}
	if err := client.CommitMarkedOffsets(ctx); err != nil && ctx.Err() == nil {
		r.note("commit offsets: %v; the last records may be delivered again", err)
	}
	r.lost(ctx, client, list)
}

// lost is called with partitions that other members may already own.
func (r *consumer) lost(_ context.Context, _ *kgo.Client, list map[string][]int32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.member.now = false // until joined is called for the next session
	for name, partitions := range list {
		for _, partition := range partitions {
			r.partLocked(name, partition).assigned = false
		}
	}
}

// checkGroupProgress determines whether the group has read everything, so that an idle member can exit.
func (r *consumer) checkGroupProgress(ctx context.Context) error {
	committed, err := kadm.NewClient(r.metadata).FetchOffsetsForTopics(ctx, r.group, r.names...)
	if err != nil {
		return nil // a group that nobody has used yet has no offsets
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.others = true
	for _, name := range r.names {
		for partition, p := range r.mu.topics[name].parts {
			at := p.from
			if o, ok := committed.Lookup(name, partition); ok && o.At >= 0 {
				at = o.At
			}
			r.mu.others = r.mu.others && p.listed && at >= p.span.until
		}
	}
	r.mu.wake()
	return nil
}

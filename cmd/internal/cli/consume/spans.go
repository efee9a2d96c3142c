package consume

import (
	"context"
	"maps"
	"slices"
	"time"

	"sluice/core/admin"
)

// spans resolves the requested ranges. It omits partitions whose leaders do not respond.
func (r *consumer) spans(
	ctx context.Context, topic string, from map[int32]admin.Position, ends map[int32]int64,
) map[int32]span {
	r.noteBeyond(topic, ends)
	partitions := slices.Sorted(maps.Keys(from))
	starts := r.offsets(ctx, topic, partitions, admin.Earliest)
	at := func(p admin.Position) map[int32]int64 {
		if p.Kind != admin.AtTime {
			return nil
		}
		return r.offsets(ctx, topic, partitions, p.Time.UnixMilli())
	}
	begins, stops := at(r.from), map[int32]int64(nil)
	if r.until != nil {
		stops = at(*r.until)
	}
	out := make(map[int32]span, len(partitions))
	for _, p := range partitions {
		start, ok := starts[p]
		end := ends[p]
		begin, known := begins[p]
		stop, sure := stops[p]
		if !ok || from[p].Kind == admin.AtTime && !known || r.until != nil && r.until.Kind == admin.AtTime && !sure {
			continue
		}
		s := span{start: start, from: from[p].Between(start, end, orEnd(begin, end)), until: end}
		if r.until != nil {
			s.until = r.until.Between(start, end, orEnd(stop, end))
		}
		out[p] = s
	}
	return out
}

// noteBeyond reports once per topic that --from is an offset beyond its end. Such a number is often meant as a time.
func (r *consumer) noteBeyond(topic string, ends map[int32]int64) {
	if r.from.Kind != admin.AtOffset || len(ends) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t, end := r.mu.topics[topic], slices.Max(slices.Collect(maps.Values(ends)))
	if t.ahead || t.recreated || r.from.Offset <= end {
		return
	}
	t.ahead = true
	r.note("--from %d is an offset beyond the end of topic %s (highest end offset: %d); "+
		"if you meant a time, write it as %s or -90m",
		r.from.Offset, topic, end, timeMeant(r.from.Offset))
}

// timeMeant formats a number as a time if it looks like a Unix timestamp, and otherwise returns an example.
func timeMeant(n int64) string {
	const first, last = 1e9, 1e10 // seconds: the years 2001 to 2286
	switch {
	case n >= first*1000 && n < last*1000:
		return time.UnixMilli(n).UTC().Format(time.RFC3339Nano)
	case n >= first && n < last:
		return time.Unix(n, 0).UTC().Format(time.RFC3339)
	}
	return "2026-01-31T14:00:00Z"
}

// orEnd returns the end for a time that is later than all records.
func orEnd(at, end int64) int64 {
	if at < 0 {
		return end
	}
	return at
}

// offsets calls admin.ListOffsets with the isolation level of the command.
func (r *consumer) offsets(ctx context.Context, topic string, partitions []int32, at int64) map[int32]int64 {
	return admin.ListOffsets(ctx, r.metadata, topic, partitions, at, r.committed)
}

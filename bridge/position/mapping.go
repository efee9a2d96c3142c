package position

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sort"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
)

// scanBytes is the size of a fetch from systopic.Restores.
const scanBytes = 1 << 20

// span is the offsets from first to next-1.
type span struct{ first, next int64 }

// spans are sorted and disjoint.
type spans []span

// from returns the spans that end after an offset.
func (s spans) from(offset int64) spans {
	return s[sort.Search(len(s), func(i int) bool { return s[i].next > offset }):]
}

// skip returns the first offset from the given one on that is in no span.
func (s spans) skip(offset int64) int64 {
	if s = s.from(offset); len(s) > 0 && s[0].first <= offset {
		return s[0].next
	}
	return offset
}

func merge(all []span) spans {
	slices.SortFunc(all, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	merged := all[:0]
	for _, s := range all {
		if n := len(merged); n > 0 && s.first <= merged[n-1].next {
			merged[n-1].next = max(merged[n-1].next, s.next)
		} else {
			merged = append(merged, s)
		}
	}
	return merged
}

// processed is what a reader has processed of a partition, there or in the topics that it was restored from.
type processed struct {
	spans     spans
	witnesses []mark // of some of these records, to check the mapping with; their epochs are meaningless
	backup    string // of the latest restore that concerns the reader
}

// translate adds the copies of what was processed in the source.
func (p *processed) translate(source processed, runs []run) {
	all := p.spans
	for _, r := range runs {
		shift, end := r.target-r.source, r.source+r.length
		for _, s := range source.spans.from(r.source) {
			if s.first >= end {
				break
			}
			all = append(all, span{max(s.first, r.source) + shift, min(s.next, end) + shift})
		}
		for _, w := range source.witnesses {
			if w.next > r.source && w.next <= end {
				p.witnesses = append(p.witnesses, mark{next: w.next + shift, sum: w.sum})
			}
		}
	}
	p.spans = merge(all)
}

// mappings is an index of systopic.Restores. The runs stay in the topic, because compacted topics can have millions.
type mappings struct {
	cluster
	log    *partitionLog // nil if the topic does not exist
	next   int64         // the first offset that is not indexed
	copies map[target][]*indexedCopy
}

type target struct {
	topicID   string
	partition int32
}

type indexedCopy struct {
	Copy
	offsets  []int64 // of its records with runs, or with an unknown format
	finished bool
}

// refresh indexes new records. It asks the leader of a data partition whether the topic exists, because a node that is
// cut off from the cluster would deny it.
func (m *mappings) refresh(ctx context.Context, leader int32) error {
	m.describer = node{cluster{client: m.client}, leader, requestTimeout}
	logs, err := m.inspect(ctx, systopic.Restores)
	if err != nil {
		return err
	}
	l := logs[0]
	if l != nil && l.err != nil {
		return l.wrap(l.err)
	}
	if l == nil || m.log == nil || l.topicID != m.log.topicID || l.epoch != m.log.epoch || l.end < m.next {
		m.next, m.copies = 0, map[target][]*indexedCopy{}
	}
	for m.log = l; l != nil && max(m.next, l.start) < l.end; {
		records, next, err := m.fetch(ctx, l, max(m.next, l.start), scanBytes, readUncommitted)
		if err == nil && next <= max(m.next, l.start) {
			err = errOmitted
		}
		if err != nil {
			return l.wrap(err)
		}
		for _, r := range records {
			m.index(r)
			l.end = max(l.end, r.Offset+1)
		}
		m.next = next
	}
	return nil
}

func (m *mappings) index(r *kgo.Record) {
	var c Copy
	// Records that are appended to their own topic are new records: the topic's ids cannot tell them apart.
	if json.Unmarshal(r.Key, &c) != nil || c.SourceID == c.TargetID || c.SourceID == "" {
		return
	}
	to := target{c.TargetID, c.Partition}
	i := slices.IndexFunc(m.copies[to], func(known *indexedCopy) bool { return known.Copy == c })
	if i < 0 {
		i, m.copies[to] = len(m.copies[to]), append(m.copies[to], &indexedCopy{Copy: c})
	}
	switch known := m.copies[to][i]; string(r.Value) {
	case string([]byte{mappingFormat, typeBegin}):
	case string([]byte{mappingFormat, typeEnd}):
		known.finished = true
	default:
		known.offsets = append(known.offsets, r.Offset)
	}
}

// copied returns the records of a partition that are copies of what the owner of a trail has processed elsewhere.
// It follows chains of restores. The path has the topic ids that the chain has passed.
func (m *mappings) copied(ctx context.Context, to target, trail *Trail, path ...string) (p processed, err error) {
	path = append(slices.Clip(path), to.topicID)
	for _, c := range m.copies[to] {
		if slices.Contains(path, c.SourceID) {
			continue
		}
		source, err := m.copied(ctx, target{c.SourceID, to.partition}, trail, path...)
		if err != nil {
			return processed{}, err
		}
		if o, ok := trail.origin(c.SourceID); ok {
			source.spans, source.witnesses = merge(append(source.spans, span{0, o.next})), append(source.witnesses, o.last)
		} else if source.backup == "" {
			continue
		}
		p.backup = c.Backup
		for _, offset := range c.offsets {
			runs, err := m.runsAt(ctx, offset)
			if err != nil {
				return processed{}, err
			}
			p.translate(source, runs)
		}
	}
	return p, nil
}

func (m *mappings) runsAt(ctx context.Context, offset int64) ([]run, error) {
	r, err := m.recordAt(ctx, m.log, offset)
	if err != nil {
		return nil, m.log.wrap(err)
	}
	if r == nil {
		return nil, errMapping
	}
	return decodeRuns(r.Value)
}

package partition

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"sluice/core/commitlog"
	"sluice/core/internal/tier"
)

// kindArrived says when records have arrived. It is only proposed once every replica knows it.
const kindArrived = 7

// Arrived says that the records below an offset had all arrived when the entry was made.
type Arrived struct {
	Key    Key
	Offset int64
}

type arrivedBody struct {
	_     struct{} `cbor:",toarray"`
	Time  int64
	Items []startItem
}

// EncodeArrived returns the entry that tells all replicas what has arrived by now, in ms.
func EncodeArrived(nowMs int64, items []Arrived) []byte {
	body := arrivedBody{Time: nowMs, Items: make([]startItem, len(items))}
	for i, it := range items {
		body.Items[i] = startItem{Topic: it.Key.Topic, Index: it.Key.Index, Offset: it.Offset}
	}
	return encodeBody(kindArrived, body)
}

func (s *Set) applyArrived(body []byte) any {
	var b arrivedBody
	if err := sectionDecoding.Unmarshal(body, &b); err != nil {
		return s.refuseEntry(fmt.Errorf("%w: %w", ErrInvalidEntry, err))
	}
	var errs []error
	for _, it := range b.Items {
		errs = append(errs, s.arrived(Key{it.Topic, it.Index}, arrival{Offset: it.Offset, Time: b.Time}))
	}
	return errors.Join(errs...)
}

func (s *Set) arrived(k Key, a arrival) error {
	p := s.partitions[k]
	switch {
	case p == nil:
		return nil // deleted or moved since
	case a.Offset < 0 || a.Offset > p.next || a.Time < 0:
		return fmt.Errorf("%w: partition %s: invalid offset (%d) or time (%d) "+
			"in a raft entry that stores when records arrived",
			ErrInvalidEntry, k, a.Offset, a.Time)
	case p.frozen.Load() != 0:
		return nil // the target of the move has its state already
	}
	s.write(p) // which rows are kept depends on the segments
	p.state.Lock()
	defer p.state.Unlock()
	base := p.log.SegmentBase(p.next)
	if p.state.arrivals.add(a, base) {
		p.version++
	}
	if p.overdueLocked(base, a.Time) {
		p.state.arrivals.closed = p.next
		p.version++
	}
	return nil
}

// overdueLocked tells whether the segment that is written to, which begins at base, got its first record so long ago that the next one begins another. The
// log sees to that by the records' own times, as far as they have any.
func (p *Partition) overdueLocked(base, nowMs int64) bool {
	first, ok := p.state.arrivals.first(base)
	ms := p.state.config.SegmentMs
	return ok && ms > 0 && nowMs-first > ms && p.state.arrivals.closed < p.log.End()
}

// arrival says that the records below Offset had arrived at Time, by the clock of the shard's leader.
type arrival struct {
	_      struct{} `cbor:",toarray"`
	Offset int64    `json:"offset"`
	Time   int64    `json:"time"` // ms
}

// arrivals tells how long records have been here: their own times may be wrong, missing, or much older than their arrival. Offsets rise; the times do as long
// as the leaders' clocks agree. There are a few rows for each segment. What lies below the first offset is older than the cluster's level.
type arrivals struct {
	rows []arrival
	// closed is an offset at which a segment begins, whatever is in the one before it.
	closed int64
}

// savedArrivals is arrivals as it lies in a section.
type savedArrivals struct {
	_      struct{} `cbor:",toarray"`
	Closed int64
	Rows   []arrival
}

// add returns false for what is known already. Of the segment that is written to, which begins at base, only the first row and the last are kept: no segment
// ends between them.
func (t *arrivals) add(a arrival, base int64) bool {
	n := len(t.rows)
	if n > 0 && t.rows[n-1].Offset >= a.Offset {
		return false
	}
	if n > 1 && t.rows[n-2].Offset > base {
		n--
	}
	t.rows = append(t.rows[:n:n], a) // readers may hold the old ones
	return true
}

// fit forgets the rows that no segment needs any more, because compaction has made one of several.
func (t *arrivals) fit(segments []commitlog.SegmentInfo) {
	if len(t.rows) == 0 || len(segments) == 0 {
		return
	}
	kept := []arrival{t.rows[0]}
	for _, a := range t.rows[1:] {
		before := kept[len(kept)-1].Offset
		i := sort.Search(len(segments), func(i int) bool { return segments[i].Next > before })
		if a.Offset > segments[len(segments)-1].Base || i < len(segments) && segments[i].Next <= a.Offset {
			kept = append(kept, a)
		}
	}
	t.rows = kept
}

// trim forgets what only tells of records below start.
func (t *arrivals) trim(start int64) {
	drop := 0
	for drop+1 < len(t.rows) && t.rows[drop+1].Offset <= start {
		drop++
	}
	if drop > 0 {
		t.rows = slices.Clone(t.rows[drop:])
	}
}

// end is the offset from which on nothing is known yet.
func (t *arrivals) end() int64 {
	if len(t.rows) == 0 {
		return -1
	}
	return t.rows[len(t.rows)-1].Offset
}

// first returns when the first record of the segment that is written to had arrived.
func (t *arrivals) first(base int64) (ms int64, ok bool) {
	i := sort.Search(len(t.rows), func(i int) bool { return t.rows[i].Offset > base })
	if i == len(t.rows) {
		return 0, false
	}
	return t.rows[i].Time, true
}

// last returns when the last record of a segment arrived, at the latest; false when that is not known yet. For records that are older than the cluster's
// level their own time counts, or else the moment when the cluster got it.
func (t *arrivals) last(seg commitlog.SegmentInfo, nowMs int64) (ms int64, ok bool) {
	if len(t.rows) == 0 {
		return seg.MaxTimestamp, seg.MaxTimestamp >= 0
	}
	if first := t.rows[0]; seg.Next <= first.Offset {
		if seg.MaxTimestamp >= 0 {
			return min(seg.MaxTimestamp, first.Time), true
		}
		return first.Time, true
	}
	for _, a := range t.rows {
		if a.Time > nowMs {
			continue // of a leader whose clock was ahead: what came later tells, too
		}
		if ms = max(ms, a.Time); a.Offset >= seg.Next {
			return ms, true
		}
	}
	return 0, false
}

// around returns between which times the record at an offset has arrived, as far as the rows tell; -1: not known.
func (t *arrivals) around(offset int64) (afterMs, beforeMs int64) {
	i := sort.Search(len(t.rows), func(i int) bool { return t.rows[i].Offset > offset })
	afterMs, beforeMs = -1, -1
	if i > 0 {
		afterMs = t.rows[i-1].Time
	}
	if i < len(t.rows) {
		beforeMs = t.rows[i].Time
	}
	return afterMs, beforeMs
}

// ArrivedAt returns about when the record at an offset, or the next one, arrived (ms): the record's own time, unless the shard's leaders know better. A
// reading that waited on a gateway for days has arrived only now. ok is false when there is no such record, or nothing is known of its time.
func (p *Partition) ArrivedAt(offset int64) (ms int64, ok bool, err error) {
	if p.Removed() {
		return 0, false, ErrRemoved
	}
	ms, ok, err = p.log.TimeOf(offset)
	if r, tiered := p.remoteAt(offset); tiered {
		ms, ok = r.Arrived(offset)
		return ms, ok, nil
	}
	if err != nil || !ok {
		return 0, false, err
	}
	p.state.Lock()
	known := p.state.arrivals
	p.state.Unlock()
	after, before := known.around(offset)
	if before >= 0 {
		ms = min(ms, before)
	}
	ms = max(ms, after)
	return ms, ms >= 0, nil
}

// ArrivalsDue tells whether the shard's leader has news for the replicas: records have arrived since it told them last, or a segment is to be closed.
func (p *Partition) ArrivalsDue(nowMs int64) bool {
	p.state.Lock()
	defer p.state.Unlock()
	end := p.log.End()
	return !p.Frozen() && (p.state.arrivals.end() < end || p.overdueLocked(p.log.SegmentBase(end), nowMs))
}

// Arrivals returns the offset below which it is known when the records arrived, -1 when nothing is.
func (p *Partition) Arrivals() int64 {
	p.state.Lock()
	defer p.state.Unlock()
	return p.state.arrivals.end()
}

// RetentionStart returns where the log would start under the given retention:
// what the shard's leader proposes with EncodeStart when it is above Start.
// Limits are in ms and bytes, -1 is none. Time counts from the arrival of a segment's last record.
func (p *Partition) RetentionStart(nowMs, retentionMs, retentionBytes int64) int64 {
	p.state.Lock()
	known := p.state.arrivals
	p.state.Unlock()
	local := p.log.RetentionStart(known.expired(nowMs, retentionMs), retentionBytes)
	// That is at least the local start, so it applies only if all that was trimmed has expired too. The tiered log is
	// loaded afterwards, because a partition may be tiered and trimmed at any time.
	if l := p.tiered.Load(); l != nil {
		pending := bytesOf(p.pendingSegments(l))
		r := tier.Retention{NowMs: nowMs, Ms: retentionMs, Bytes: retentionBytes, Pending: pending}
		if start := l.RetentionStart(r); start < p.log.Start() {
			return start
		}
	}
	return max(p.Start(), local)
}

// expired returns a test for segments whose last record arrived more than retentionMs ago, unless that is negative.
func (t *arrivals) expired(nowMs, retentionMs int64) func(commitlog.SegmentInfo) bool {
	return func(seg commitlog.SegmentInfo) bool {
		arrived, ok := t.last(seg, nowMs)
		return retentionMs >= 0 && ok && arrived < nowMs-retentionMs
	}
}

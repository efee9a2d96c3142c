package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"sluice/core/commitlog"
	"sluice/core/internal/tier"
	"sluice/core/meta"
)

// kindTier changes the tiered part of a partition. It is only proposed from meta.LevelTiering on.
const kindTier = 14

type tierBody struct {
	_      struct{} `cbor:",toarray"`
	Topic  meta.TopicID
	Index  int32
	Change tier.Change
}

// EncodeTier returns the entry that changes the tiered part of a partition.
func EncodeTier(k Key, c tier.Change) []byte {
	return encodeBody(kindTier, tierBody{Topic: k.Topic, Index: k.Index, Change: c})
}

func (s *Set) applyTier(body []byte) any {
	var b tierBody
	if err := decodeBody(body, &b); err != nil {
		return s.refuseEntry(err)
	}
	p := s.partitions[Key{b.Topic, b.Index}]
	switch {
	case p == nil:
		return ErrUnknownPartition
	case p.frozen.Load() != 0:
		return ErrFrozen
	}
	s.write(p) // which segments are closed must not depend on how entries are grouped
	if s.Err() != nil {
		return nil
	}
	stable := below(p.state.arrivals.closedOf(p.log.Segments()), p.state.txns.lastStable(p.next))
	start := p.logStart()
	next, err := p.tiered.Load().Apply(b.Change, tier.Local{Start: p.log.Start(), Stable: stable})
	if err != nil {
		return err
	}
	p.tiered.Store(next)
	if b.Change.Op == tier.OpTrim {
		s.dropLocal(p, b.Change.Offset)
	}
	if p.logStart() > start {
		p.trimEpochs()
	}
	p.version++
	s.touch(p)
	return nil
}

// closedOf returns the segments that no record will be appended to.
func (t *arrivals) closedOf(segments []commitlog.SegmentInfo) []commitlog.SegmentInfo {
	if n := len(segments) - 1; n >= 0 && segments[n].Next != t.closed {
		return segments[:n]
	}
	return segments
}

// below returns the segments that end at or before offset.
func below(segments []commitlog.SegmentInfo, offset int64) []commitlog.SegmentInfo {
	if i := slices.IndexFunc(segments, func(seg commitlog.SegmentInfo) bool { return seg.Next > offset }); i >= 0 {
		return segments[:i]
	}
	return segments
}

// logStart is the log start offset as applied. The commit log starts there too, or later if it was trimmed.
func (p *Partition) logStart() int64 {
	if l := p.tiered.Load(); l != nil {
		return l.Start
	}
	return p.log.Start()
}

// Tiered returns the tiered part of the partition, or nil.
func (p *Partition) Tiered() *tier.Log { return p.tiered.Load() }

// LocalStart returns the first offset that is on disk.
func (p *Partition) LocalStart() int64 {
	if p.tiered.Load() == nil {
		return p.Start()
	}
	return p.log.Start()
}

// TierOptions are the time and the local retention of a topic. A negative limit means none.
type TierOptions struct{ NowMs, LocalMs, LocalBytes int64 }

// TierView describes a partition for its keeper, except for the topic and its total retention. It also returns when
// the oldest closed segment without an object had arrived, which is NowMs if there is none.
func (s *Set) TierView(p *Partition, o TierOptions) (v tier.View, oldestMs int64) {
	v = tier.View{Log: p.tiered.Load(), LocalStart: p.log.Start(), Segments: localSegments{s, p}}
	v.Retention.NowMs, oldestMs = o.NowMs, o.NowMs
	stable := p.LastStable()
	p.state.Lock()
	known := p.state.arrivals
	p.state.Unlock()
	complete, _ := known.around(v.Log.End())
	v.Complete = max(complete, 0)
	pending := p.pendingSegments(v.Log)
	v.Retention.Pending = bytesOf(pending)
	for _, seg := range known.closedOf(pending) {
		arrived, ok := known.last(seg, o.NowMs)
		if !ok {
			arrived = o.NowMs
		}
		if oldestMs = min(oldestMs, arrived); seg.Next <= stable {
			v.Uploads = append(v.Uploads, tier.ExtentOf(seg, arrived))
		}
	}
	v.TrimTo = p.log.RetentionStart(known.expired(o.NowMs, o.LocalMs), max(o.LocalBytes, -1))
	return v, oldestMs
}

// pendingSegments returns the local segments that have no object.
func (p *Partition) pendingSegments(l *tier.Log) []commitlog.SegmentInfo {
	segments := p.log.Segments()
	return segments[len(below(segments, l.End())):]
}

func bytesOf(segments []commitlog.SegmentInfo) (n int64) {
	for _, seg := range segments {
		n += seg.Bytes
	}
	return n
}

// localSegments implements tier.Segments.
type localSegments struct {
	s *Set
	p *Partition
}

func (l localSegments) Read(base, position, length int64) ([]byte, error) {
	chunk, err := l.p.log.ReadSegment(base, position, length)
	if err != nil {
		return nil, err
	}
	defer chunk.Release()
	data, err := chunk.Bytes()
	if errors.Is(err, commitlog.ErrCorrupt) {
		l.Corrupt(base, err)
	}
	return data, err
}

func (l localSegments) Aborted(from, to int64) (list []tier.Aborted) {
	aborted, _ := l.p.Aborted(from, to) // those below the log start offset are never needed
	for _, a := range aborted {
		list = append(list, tier.Aborted{Producer: a.Producer, FirstOffset: a.FirstOffset, LastOffset: a.LastOffset})
	}
	return list
}

func (l localSegments) Corrupt(base int64, err error) { l.s.damageSeen(l.p, base, err) }

// isUploaded reports whether the store can supply a local segment.
func (s *Set) isUploaded(p *Partition, seg commitlog.SegmentInfo) bool {
	l := p.tiered.Load()
	return s.o.Tier != nil && l != nil && l.End() > l.Start && seg.Next <= l.End()
}

// download fills a copy of a segment from the store, and commits it. It is the source of last resort for catch-up and
// repair, so that a store that hangs never delays a copy from another replica.
func (s *Set) download(ctx context.Context, p *Partition, seg commitlog.SegmentInfo, w commitlog.SegmentWriter) error {
	defer w.Close()
	l := p.tiered.Load()
	if l == nil {
		return ErrMissing
	}
	if err := s.o.Tier.Download(ctx, p.key.Topic, p.key.Index, l, seg, w.Resume(), w); err != nil {
		return fmt.Errorf("download from tiered storage: %w", err)
	}
	return w.Commit()
}

// downloadLost fetches the missing segments that every peer lacks too, and reports whether it got any.
func (s *Set) downloadLost(ctx context.Context, answers lacking, peers int) (progress bool) {
	for _, work := range s.catchUp.list() {
		for _, seg := range work.missing {
			if answers[segmentKey{work.p, seg.Base}] < peers || !s.isUploaded(work.p, seg) {
				continue
			}
			w, err := work.p.log.WriteSegment(seg)
			if err == nil {
				err = s.download(ctx, work.p, seg, w)
			}
			if err != nil {
				s.metrics.fetchErrors.Inc()
				s.log.Info("cannot fetch a segment from tiered storage", "partition", work.p.dir, "segment", seg.Base,
					"err", err)
				return progress
			}
			s.fetched(work.p, seg)
			progress = true
		}
	}
	return progress
}

// repairFromStore replaces a corrupt segment that no peer can repair.
func (s *Set) repairFromStore(ctx context.Context, p *Partition, seg commitlog.SegmentInfo) error {
	w, err := p.log.RepairSegment(seg)
	if err != nil {
		return err
	}
	return s.download(ctx, p, seg, w)
}

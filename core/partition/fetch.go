package partition

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/wait"
)

const (
	// Between two rounds over all peers that brought nothing the fetcher waits
	// this long, doubling, with full jitter.
	backOffMin = 100 * time.Millisecond
	backOffMax = 5 * time.Second
)

// Run fetches what a restored checkpoint names and this replica lacks, and repairs
// what is found damaged, until ctx ends. It returns nil then, or the error that has stopped the set.
func (s *Set) Run(ctx context.Context) error {
	var repairs sync.WaitGroup
	defer repairs.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	repairs.Go(func() { s.repair(ctx) })
	return s.catchUpRounds(ctx)
}

func (s *Set) catchUpRounds(ctx context.Context) error {
	var delay wait.Backoff
	for round := 0; ; round++ {
		if err := s.Err(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
		if s.catchUp.complete() {
			select {
			case <-s.catchUp.wake:
				delay = 0
			case <-ctx.Done():
			}
			continue
		}
		if s.round(ctx, round) {
			delay = 0
			continue
		}
		wait.Sleep(ctx, time.Duration(rand.Int64N(int64(delay.Next(backOffMin, backOffMax))))+backOffMin/2)
	}
}

// round checks and syncs what is here, then asks one peer after the other for
// what is not. It tells whether it came forward.
func (s *Set) round(ctx context.Context, round int) (progress bool) {
	progress = s.settle(ctx)
	if s.o.Peers == nil || s.catchUp.segments() == 0 || s.Err() != nil {
		return progress
	}
	peers, answers := s.o.Peers(), lacking{}
	for i := range peers {
		peer := peers[(i+round)%len(peers)]
		n, err := s.fetchFrom(ctx, peer, answers)
		if err != nil && ctx.Err() == nil {
			s.metrics.fetchErrors.Inc()
			s.log.Info("cannot fetch segments from peer", "peer", peer.Name, "fetched", n, "err", err)
		}
		progress = progress || n > 0
		if s.catchUp.segments() == 0 || ctx.Err() != nil || s.Err() != nil {
			return progress
		}
	}
	if len(peers) > 0 || round >= lonelyRounds {
		s.noteLost(answers, len(peers))
		progress = s.downloadLost(ctx, answers, len(peers)) || progress
	}
	return progress
}

// settle verifies and syncs what is here of incomplete partitions.
func (s *Set) settle(ctx context.Context) (progress bool) {
	for _, w := range s.catchUp.list() {
		for _, seg := range w.unverified {
			if ctx.Err() != nil || s.Err() != nil {
				return progress
			}
			s.verify(ctx, w.p, seg)
			progress = true
		}
		if !w.unsynced || s.Err() != nil {
			continue
		}
		if err := s.syncRestored(w.p); err != nil {
			s.fail(err)
			return progress
		}
		s.catchUp.update(w.p, func(w *incomplete) { w.unsynced = false })
		progress = true
	}
	return progress
}

// syncRestored makes durable what a restored partition has: its segments with
// their names, and its own name.
func (s *Set) syncRestored(p *Partition) error {
	err := s.syncFiles(p)
	if err == nil {
		err = s.o.Dirs.at(p.dir).SyncDir(p.dir)
	}
	if err == nil {
		err = s.o.Dirs.Sync()
	}
	if err != nil && !p.Removed() {
		return fmt.Errorf("sync restored %s-%d: %w", p.name, p.key.Index, err)
	}
	return nil
}

// verify compares a segment with its checksum and syncs it; one that differs is
// set aside and becomes missing.
func (s *Set) verify(ctx context.Context, p *Partition, seg commitlog.SegmentInfo) {
	err := p.log.Verify(seg.Base, false, func(n int) error { return s.catchUp.fetch.Wait(ctx, int64(n)) })
	if err == nil {
		err = s.syncSegment(p, seg.Base)
	}
	switch {
	case ctx.Err() != nil:
		return
	case errors.Is(err, fs.ErrNotExist): // it got another name at this moment: the next round looks again
	case err == nil || errors.Is(err, commitlog.ErrMissing) || !contains(p.log.Segments(), seg.Base): // whole, or dropped meanwhile
		s.catchUp.update(p, func(w *incomplete) { w.unverified = without(w.unverified, seg.Base) })
		p.wake()
	case errors.Is(err, commitlog.ErrCorrupt):
		s.log.Warn("segment does not match the checkpoint and will be fetched from another replica",
			"partition", p.dir, "segment", seg.Base, "err", err)
		s.quarantine(p, seg.Base)
	default:
		s.fail(fmt.Errorf("verify restored segment: %w", err))
	}
}

func (s *Set) quarantine(p *Partition, base int64) {
	_, err := p.log.Quarantine(base)
	if errors.Is(err, commitlog.ErrMissing) {
		return // another segment has taken its place meanwhile
	}
	if err != nil {
		s.fail(fmt.Errorf("quarantine corrupt segment: %w", err))
		return
	}
	s.catchUp.update(p, func(w *incomplete) {
		w.unverified = without(w.unverified, base)
		w.missing, w.lost = p.log.Missing(), false
	})
}

// syncSegment makes a segment durable that the log takes for synced.
func (s *Set) syncSegment(p *Partition, base int64) error {
	f, err := s.o.Dirs.at(p.dir).Open(p.segmentPath(base))
	if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	if err := f.Sync(); err != nil {
		return errors.Join(fmt.Errorf("sync segment: %w", err), f.Close())
	}
	return f.Close()
}

func contains(list []commitlog.SegmentInfo, base int64) bool {
	return slices.ContainsFunc(list, func(seg commitlog.SegmentInfo) bool { return seg.Base == base })
}

func without(list []commitlog.SegmentInfo, base int64) []commitlog.SegmentInfo {
	return slices.DeleteFunc(slices.Clone(list), func(seg commitlog.SegmentInfo) bool { return seg.Base == base })
}

// fetchFrom fetches what one peer can serve and returns how many segments came.
func (s *Set) fetchFrom(ctx context.Context, peer Peer, answers lacking) (fetched int, err error) {
	from, err := dialMember(ctx, peer, s.o.Shard)
	if err != nil {
		return 0, err
	}
	defer from.close()
	var refused error
	for _, w := range s.catchUp.list() {
		for _, seg := range w.missing {
			err := s.fetchSegment(ctx, from, w.p, seg)
			switch {
			case err == nil:
				fetched++
			case errors.Is(err, errLacksToo):
				answers[segmentKey{w.p, seg.Base}]++
			case errors.Is(err, ErrPeer):
				refused = err // another segment may be there
			default:
				return fetched, err
			}
		}
	}
	return fetched, refused
}

// fetchSegment fetches one segment, going on where an earlier attempt ended.
func (s *Set) fetchSegment(ctx context.Context, from *source, p *Partition, seg commitlog.SegmentInfo) error {
	w, err := p.log.WriteSegment(seg)
	if err != nil {
		return s.fetchFailed(p, seg, err)
	}
	defer w.Close()
	err = s.transfer(ctx, from, p, seg, w)
	if own, ok := errors.AsType[storeError](err); ok {
		return s.fetchFailed(p, seg, own.error)
	}
	if err != nil {
		return err
	}
	if err := w.Commit(); err != nil {
		if errors.Is(err, commitlog.ErrCorrupt) {
			return fmt.Errorf("%w: received data does not match segment %d of %s-%d: %w",
				ErrPeer, seg.Base, p.name, p.key.Index, err)
		}
		return s.fetchFailed(p, seg, err)
	}
	s.fetched(p, seg)
	return nil
}

// fetched takes a segment off the list of missing ones.
func (s *Set) fetched(p *Partition, seg commitlog.SegmentInfo) {
	s.metrics.fetchedSegments.Inc()
	s.catchUp.update(p, func(w *incomplete) { w.missing, w.lost = without(w.missing, seg.Base), false })
	p.wake()
	if len(p.log.Missing()) == 0 {
		if err := p.log.RemoveStale(); err != nil {
			s.metrics.sweepErrors.Inc()
			s.log.Warn("cannot remove obsolete segment files", "partition", p.dir, "err", err)
		}
	}
}

// fetchFailed stops the set for an error of its own storage, unless the segment
// is no longer wanted: its partition was deleted, its log's start moved above it,
// or another checkpoint was restored.
func (s *Set) fetchFailed(p *Partition, seg commitlog.SegmentInfo, err error) error {
	err = fmt.Errorf("store fetched segment %d of %s-%d: %w", seg.Base, p.name, p.key.Index, err)
	if !p.Removed() && slices.Contains(p.log.Missing(), seg) {
		s.fail(err)
		return err
	}
	return fmt.Errorf("%w: the partition no longer needs the segment that was being fetched: %w", ErrPeer, err)
}

// transfer fetches what a file lacks of a segment, at the rate of a replica that catches up.
func (s *Set) transfer(ctx context.Context, from *source, p *Partition, seg commitlog.SegmentInfo, w commitlog.SegmentWriter) error {
	s.catchUp.partial.Store(w.Resume())
	defer s.catchUp.partial.Store(0)
	t := &transfer{from: from, key: p.key, seg: seg, pace: paced(s.catchUp.fetch, movePiece), wrote: func(n int) {
		s.catchUp.partial.Add(int64(n))
		s.metrics.fetchedBytes.Add(n)
	}}
	_, err := t.run(ctx, w)
	return err
}

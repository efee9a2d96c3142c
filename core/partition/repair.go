package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/wait"
)

const (
	// corruptMax damaged segments are kept in mind. A disk that has more is found out again by the next scrub; one list
	// entry is 100 bytes.
	corruptMax = 4096
	// A segment that could not be repaired is tried again after repairWait, doubling: what is missing may be a peer that
	// restarts, or one that comes next week.
	repairWait    = 200 * time.Millisecond
	repairWaitMax = time.Minute
)

// corruptSegment is a segment that is damaged here, or may be.
type corruptSegment struct {
	p    *Partition
	base int64
	// Guarded by corruptSegments.mu.
	cause        error
	sure         bool // all of it was read and its checksum is wrong
	unrepairable bool // every peer was asked and none has it whole
	reported     bool
	due          time.Time
	wait         wait.Backoff
}

// corruptSegments is what is known of damage since the set was opened. Reads and the scrubber add, the set's Run takes away.
type corruptSegments struct {
	mu struct {
		sync.Mutex
		list []*corruptSegment
	}
	wake chan struct{} // buffered
}

func (w *corruptSegments) init() { w.wake = make(chan struct{}, 1) }

// add notes damage and tells whether it was not known.
func (w *corruptSegments) add(p *Partition, base int64, sure bool, cause error) (news bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := w.findLocked(p, base); i >= 0 {
		w.mu.list[i].sure = w.mu.list[i].sure || sure
		return false
	}
	if len(w.mu.list) >= corruptMax || p.Removed() {
		return false
	}
	w.mu.list = append(w.mu.list, &corruptSegment{p: p, base: base, sure: sure, cause: cause})
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return true
}

// sure tells whether all of the segment has been read since, or need not be.
func (w *corruptSegments) sure(x *corruptSegment) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return x.sure
}

func (w *corruptSegments) findLocked(p *Partition, base int64) int {
	return slices.IndexFunc(w.mu.list, func(x *corruptSegment) bool { return x.p == p && x.base == base })
}

func (w *corruptSegments) has(p *Partition, base int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.findLocked(p, base) >= 0
}

func (w *corruptSegments) whole(x *corruptSegment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.list = slices.DeleteFunc(w.mu.list, func(y *corruptSegment) bool { return x == y })
}

// forget drops what is known of a partition that is deleted.
func (w *corruptSegments) forget(p *Partition) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.list = slices.DeleteFunc(w.mu.list, func(x *corruptSegment) bool { return x.p == p })
}

// change edits what is known of one.
func (w *corruptSegments) change(x *corruptSegment, edit func(*corruptSegment)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	edit(x)
}

// repairable counts the segments that peers may still repair.
func (w *corruptSegments) repairable() int {
	n, unrepairable := w.count()
	return n - unrepairable
}

func (w *corruptSegments) count() (all, unrepairable int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, x := range w.mu.list {
		if x.unrepairable {
			unrepairable++
		}
	}
	return len(w.mu.list), unrepairable
}

// next returns the segment that is due first, and when.
func (w *corruptSegments) next() (x *corruptSegment, due time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.list) == 0 {
		return nil, time.Time{}
	}
	x = slices.MinFunc(w.mu.list, func(a, b *corruptSegment) int { return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.base, b.base)) })
	return x, x.due
}

// damageSeen is told by the logs of reads that found something wrong. A read looks at a part only: Run looks at the rest.
func (s *Set) damageSeen(p *Partition, base int64, cause error) {
	if s.corrupt.add(p, base, false, cause) {
		s.metrics.damageSeen.Inc()
		s.log.Error("corrupt segment found while reading", "partition", p.dir, "segment", base, "err", cause)
	}
}

// repair repairs damaged segments one by one until ctx ends.
func (s *Set) repair(ctx context.Context) {
	for ctx.Err() == nil && s.Err() == nil {
		x, due := s.corrupt.next()
		var timer <-chan time.Time
		if x != nil {
			if wait := time.Until(due); wait <= 0 {
				s.repairSegment(ctx, x)
				continue
			} else {
				timer = time.After(wait)
			}
		}
		select {
		case <-s.corrupt.wake:
		case <-timer:
		case <-ctx.Done():
		}
	}
}

// repairSegment tries to repair one segment.
func (s *Set) repairSegment(ctx context.Context, x *corruptSegment) {
	info, ok := x.p.log.Info(x.base)
	if !ok || x.p.Removed() { // dropped, or about to be fetched whole
		s.corrupt.whole(x)
		return
	}
	if !s.confirm(ctx, x) || ctx.Err() != nil {
		return
	}
	unrepairable, err := s.repairFromPeers(ctx, x, info)
	if unrepairable && s.isUploaded(x.p, info) {
		err = s.repairFromStore(ctx, x.p, info)
	}
	if ctx.Err() != nil {
		return
	}
	if err == nil {
		s.metrics.repaired.Inc()
		s.corrupt.whole(x)
		s.log.Info("segment repaired from a peer", "partition", x.p.dir, "segment", x.base, "bytes", info.Bytes)
		x.p.wake()
		return
	}
	s.metrics.repairErrors.Inc()
	s.postpone(x, unrepairable, err)
}

// confirm reads all of a segment of which a read has found a part wrong. It returns false when the segment is whole.
func (s *Set) confirm(ctx context.Context, x *corruptSegment) bool {
	if s.corrupt.sure(x) {
		return true
	}
	err := x.p.log.Verify(x.base, false, func(n int) error { return s.catchUp.fetch.Wait(ctx, int64(n)) })
	switch {
	case ctx.Err() != nil:
		return false
	case err == nil, errors.Is(err, commitlog.ErrMissing), errors.Is(err, commitlog.ErrClosed):
		s.corrupt.whole(x)
		s.log.Warn("segment is intact; no repair is needed", "partition", x.p.dir, "segment", x.base)
		return false
	}
	s.corrupt.change(x, func(x *corruptSegment) { x.sure = true })
	return true
}

func (s *Set) postpone(x *corruptSegment, unrepairable bool, err error) {
	s.corrupt.change(x, func(x *corruptSegment) {
		x.unrepairable, x.cause = unrepairable, err
		x.sure = !unrepairable // what nobody can repair may have been a loose cable: it is read again
		x.due = time.Now().Add(x.wait.Next(repairWait, repairWaitMax))
		if !unrepairable || x.reported {
			return
		}
		x.reported = true
		s.log.Error("corrupt segment has no intact replica; the file is kept and its corrupt records are not served",
			"partition", x.p.dir, "segment", x.base, "err", err,
			"hint", "start a replica that has the segment, or skip the segment with DeleteRecords")
	})
}

// errNoPeer is returned when there is nobody to repair from.
var errNoPeer = errors.New("the partition has no other replica to repair the segment from")

// repairFromPeers asks one peer after the other. It is unrepairable when all have answered that they cannot, and none
// of them is merely behind or ahead of this replica.
func (s *Set) repairFromPeers(ctx context.Context, x *corruptSegment, info commitlog.SegmentInfo) (unrepairable bool, err error) {
	var peers []Peer
	if s.o.Peers != nil {
		peers = s.o.Peers()
	}
	unrepairable, err = true, errNoPeer
	for _, peer := range peers {
		if err = s.repairFrom(ctx, peer, x.p, info); err == nil || ctx.Err() != nil {
			return false, err
		}
		s.log.Info("cannot repair segment from peer",
			"peer", peer.Name, "partition", x.p.dir, "segment", x.base, "err", err)
		unrepairable = unrepairable && errors.Is(err, ErrPeer) && !errors.Is(err, errOutOfStep)
	}
	return unrepairable, err
}

func (s *Set) repairFrom(ctx context.Context, peer Peer, p *Partition, info commitlog.SegmentInfo) error {
	from, err := dialMember(ctx, peer, s.o.Shard)
	if err != nil {
		return err
	}
	defer from.close()
	w, err := p.log.RepairSegment(info)
	if err != nil {
		return err
	}
	defer w.Close()
	if err := s.transfer(ctx, from, p, info, w); err != nil {
		return err // of whatever kind: the damaged file is still there
	}
	if err := w.Commit(); errors.Is(err, commitlog.ErrCorrupt) && w.Resume() == 0 {
		return fmt.Errorf("%w: received data is corrupt: %w", ErrPeer, err)
	} else if err != nil {
		return err
	}
	return nil
}

package buffer

import (
	"context"
	"math"
	"sync/atomic"
	"time"
)

// keepEvery is how often age and the disk's free space are looked at.
const keepEvery = time.Second

// Confirm says that the uplink is done with everything below offset: it may go. The buffer does not remember it over a
// restart, the uplink's journal does.
func (b *Buffer) Confirm(offset int64) {
	for {
		old := b.confirmed.Load()
		if offset <= old {
			return
		}
		if b.confirmed.CompareAndSwap(old, offset) {
			nudge(b.trim)
			return
		}
	}
}

// Confirmed is the highest offset given to Confirm, or where the log began.
func (b *Buffer) Confirmed() int64 { return b.confirmed.Load() }

// span is a range of offsets, from included and to not.
type span struct{ from, to int64 }

func (s span) has(offset int64) bool { return s.from <= offset && offset < s.to }

// and is what the two have in common; the zero span when that is nothing.
func (s span) and(o span) span {
	both := span{max(s.from, o.from), min(s.to, o.to)}
	if both.from >= both.to {
		return span{}
	}
	return both
}

// Hold says that the uplink has planned what lies in [from, to) and the core has not confirmed it: it is not dropped, however full the buffer is.
// The uplink is done with what lies before.
func (b *Buffer) Hold(from, to int64) {
	b.dropping.Lock()
	defer b.dropping.Unlock()
	b.held = span{from, to}
	if from <= to && to < math.MaxInt64 {
		b.planned = max(b.planned, to)
	}
	nudge(b.holding)
}

// lanes is what the core has of each lane of the uplink: all of its records below to. Those before from are the default lane's, "".
type lanes map[string]span

func (l lanes) has(lane string, offset int64) bool {
	if s, ok := l[lane]; ok && offset >= s.from {
		return offset < s.to
	}
	return offset < l[""].to
}

// Passed says that the core has all records of a lane below to, those of other names before from excepted: nobody has to be told when they go.
func (b *Buffer) Passed(lane string, from, to int64) {
	b.dropping.Lock()
	defer b.dropping.Unlock()
	b.passed[lane] = span{from, to}
}

// A Floor keeps the log from its offset on for someone's recovery.
type Floor struct {
	b  *Buffer
	at atomic.Int64
}

// NewFloor keeps the log from offset on. Call it before Run.
func (b *Buffer) NewFloor(offset int64) *Floor {
	f := &Floor{b: b}
	f.at.Store(offset)
	b.floors = append(b.floors, f)
	return f
}

// Set moves the floor: what lies below is not needed any more.
func (f *Floor) Set(offset int64) {
	f.at.Store(offset)
	nudge(f.b.trim)
}

// floor is the lowest of all floors.
func (b *Buffer) floor() int64 {
	lowest := int64(math.MaxInt64)
	for _, f := range b.floors {
		lowest = min(lowest, f.at.Load())
	}
	return lowest
}

// keep trims what is confirmed and watches budget, age and disk until ctx ends.
func (b *Buffer) keep(ctx context.Context) {
	tick := time.NewTicker(keepEvery)
	defer tick.Stop()
	b.watchDisk()
	for {
		if b.countRecovered() {
			nudge(b.trim)
		}
		b.look(ctx)
		select {
		case <-b.trim:
			if b.written.Load() > b.slack.Load() {
				b.watchDisk()
			}
		case <-tick.C:
			b.watchDisk()
			if b.o.BudgetAge > 0 {
				b.dropAged(ctx)
			}
			if b.o.Clock != nil {
				nudge(b.wake) // the committer looks at it, also while there is nothing to write
			}
		case <-ctx.Done():
			return
		}
	}
}

// look gives back what may go, then says whether messages are refused.
func (b *Buffer) look(ctx context.Context) {
	b.removeBelow(min(b.confirmed.Load(), b.floor()))
	if b.o.WhenFull != Refuse && b.log.Bytes() > b.limit() {
		b.shrink(ctx)
		if b.disk.low {
			b.watchDisk()
		}
	}
	b.refuse(b.why())
	b.catchUp()
}

// catchUp lets those go on who wait since the log was an eighth larger than it may be: the next ones are told by refuse that there is no room.
func (b *Buffer) catchUp() {
	limit := b.limit()
	b.overrunAt.Store(limit + min(limit/8, math.MaxInt64-limit))
	if b.overrun.Swap(false) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.letInLocked()
	}
}

// removeBelow removes the segments that lie wholly below offset, but for the last, which is being written.
func (b *Buffer) removeBelow(offset int64) {
	start := b.log.Start()
	for _, s := range b.log.Segments() {
		if s.Next > offset || s.Next == b.log.End() {
			break
		}
		start = s.Next
	}
	if start == b.log.Start() {
		return
	}
	dropped := b.log.SetStart(start)
	b.tally.forget(start)
	if err := b.log.Unlink(dropped); err != nil {
		b.trouble("cannot remove segments of the buffer", err)
		return
	}
	for _, s := range dropped {
		delete(b.bare, s.Base)
		b.metrics.trimmed.Add(int(s.Bytes))
	}
}

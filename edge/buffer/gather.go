package buffer

import (
	"context"
	"math"
	"time"
)

// On a fast disk, nearly every message would get its own sync, which costs more CPU time than all its other steps and
// rewrites a whole block. So under steady load, commits are spaced out as far as their entries allow.
const (
	// gatherMax is the longest time from the start of one commit to the next that is spent waiting for more entries.
	gatherMax = 5 * time.Millisecond
	// An entry waits at most 1/pauseShare of the time since its owner's last acknowledgement. That bounds the loss of
	// throughput for a sender that awaits each acknowledgement, and such a sender on a LAN does not wait at all.
	pauseShare = 8
	// The load is steady from steadyEntries within about loadWindow: 500 per second. With fewer, a wait gathers too few.
	steadyEntries = 25
	loadWindow    = 50 * time.Millisecond
)

// load is the committer's record of recent commits.
type load struct {
	last    time.Time // when the latest commit began
	entries float64   // within about loadWindow before it
}

func (l *load) commits(now time.Time, batches []*batch) {
	l.entries *= math.Exp(-float64(now.Sub(l.last)) / float64(loadWindow))
	for _, p := range batches {
		l.entries += float64(p.entries)
	}
	l.last = now
}

// gather waits for more entries, until the queued ones are due.
func (b *Buffer) gather(ctx context.Context, l load) {
	if l.entries < steadyEntries {
		return
	}
	for ctx.Err() == nil {
		left := time.Until(l.last.Add(b.patience()))
		if left <= 0 {
			return
		}
		select {
		case <-time.After(left):
		case <-b.wake:
		case <-ctx.Done():
		}
	}
}

// patience returns how long after the previous commit the queued entries are due.
func (b *Buffer) patience() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.mu.sealed) > 0 || b.mu.open.entries == 0 {
		return 0
	}
	return b.mu.open.patience
}

// patienceOf returns how long after the previous commit an entry is due. Local subscribers never wait. Nor does a new
// owner, such as an HTTP request, because its sender may be awaiting each response. A linger replaces this wait.
func (b *Buffer) patienceOf(e *Entry) time.Duration {
	if e.Local != nil || b.o.Linger != 0 {
		return 0
	}
	if e.Owner == nil {
		return gatherMax
	}
	acked := time.Duration(e.Owner.ackedAt.Load())
	if acked == 0 {
		return 0
	}
	return min((time.Since(b.opened)-acked)/pauseShare, gatherMax).Truncate(time.Millisecond) // timers are no finer
}

// Package wait provides a cancellable sleep, a backoff and a change notifier. It starts no goroutines, and works inside
// a testing/synctest bubble.
package wait

import (
	"context"
	"sync/atomic"
	"time"
)

// Sleep blocks for d or until ctx is done, and reports whether ctx is still active. A loop that is driven by the
// result therefore always ends after cancellation, even if d is zero or negative.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// Backoff is the latest delay of a series of retries. Zero starts a new series.
type Backoff time.Duration

// Next returns the delay before the next retry: first, then twice the previous one, up to limit. It adds no jitter.
func (b *Backoff) Next(first, limit time.Duration) time.Duration {
	*b = Backoff(min(max(2*time.Duration(*b), first), limit))
	return time.Duration(*b)
}

// Notifier wakes any number of waiters when some state changes. A waiter calls Wait, then checks the state, then
// blocks on the channel; in that order no change is missed. The zero value is ready to use and must not be copied.
type Notifier struct {
	next atomic.Pointer[chan struct{}] // nil while there is no waiter, so that Notify does not allocate
}

// Wait returns a channel that the next Notify closes.
func (n *Notifier) Wait() <-chan struct{} {
	for {
		if ch := n.next.Load(); ch != nil {
			return *ch
		}
		ch := make(chan struct{})
		if n.next.CompareAndSwap(nil, &ch) {
			return ch
		}
	}
}

// Awaited reports whether Wait has been called since the last Notify.
func (n *Notifier) Awaited() bool { return n.next.Load() != nil }

// Notify wakes all current waiters. Call it after changing the state.
func (n *Notifier) Notify() {
	if ch := n.next.Swap(nil); ch != nil {
		close(*ch)
	}
}

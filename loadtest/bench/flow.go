package bench

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice/loadtest/internal/wait"
)

const (
	// backlogMax bounds the messages between the publishers and the receiver, so that a rate is one that the whole
	// path sustains. It is a fraction of a second's messages, and below MQTT's 65,535 packet identifiers.
	backlogMax = 50_000
	// lostAfter is how long nothing must arrive before the missing messages count as lost.
	lostAfter = 10 * time.Second
	// pollInterval separates two looks at a counter.
	pollInterval = 20 * time.Millisecond
)

// A flow counts the messages that were sent and that have arrived, and holds back publishers that are too far ahead.
type flow struct {
	mu            sync.Mutex
	room          sync.Cond
	sent, arrived int64
	lastArrival   time.Time
	closed        bool
	latencies     []time.Duration
	timestamps    []int64 // of the readings that arrived, if the receiver sees them
}

func newFlow() *flow {
	f := &flow{}
	f.room.L = &f.mu
	return f
}

// admit waits until n more messages may be sent, and counts them. It returns false once the flow is closed.
func (f *flow) admit(n int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for !f.closed && f.sent+int64(n)-f.arrived > backlogMax {
		f.room.Wait()
	}
	if !f.closed {
		f.sent += int64(n)
	}
	return !f.closed
}

func (f *flow) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	f.room.Broadcast()
}

// arrive counts n messages. The latencies may be samples, and the timestamps may be missing.
func (f *flow) arrive(n int, latencies []time.Duration, timestamps []int64) {
	if n == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.arrived, f.lastArrival = f.arrived+int64(n), time.Now()
	f.latencies, f.timestamps = append(f.latencies, latencies...), append(f.timestamps, timestamps...)
	f.room.Broadcast()
}

func (f *flow) counts() (sent, arrived int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.sent, f.arrived
}

// drain waits until all messages have arrived, and reports false if none arrives for as long as patience.
func (f *flow) drain(ctx context.Context, patience time.Duration) bool {
	before, progress := int64(-1), time.Now()
	for {
		sent, arrived := f.counts()
		if arrived >= sent {
			return true
		}
		if arrived != before {
			before, progress = arrived, time.Now()
		}
		if time.Since(progress) >= patience || !wait.Sleep(ctx, pollInterval) {
			return false
		}
	}
}

// reset forgets the messages so far, which must all have arrived.
func (f *flow) reset() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sent, f.arrived, f.latencies, f.timestamps = 0, 0, nil, nil
}

// result returns the figures of the messages since began. A duplicate counts once, and so cannot hide a loss.
func (f *flow) result(began time.Time) Values {
	f.mu.Lock()
	defer f.mu.Unlock()
	distinct := f.arrived
	if f.timestamps != nil {
		distinct = int64(len(slices.Compact(slices.Sorted(slices.Values(f.timestamps)))))
	}
	v := Values{messagesKey: float64(distinct), lost.key: float64(f.sent - distinct),
		"duplicates": float64(f.arrived - distinct)}
	if n := len(f.latencies); n > 0 {
		slices.Sort(f.latencies)
		v[messages.key] = float64(distinct) / f.lastArrival.Sub(began).Seconds()
		v[median.key] = float64(f.latencies[(n-1)/2]) / float64(time.Millisecond)
		v[slowest.key] = float64(f.latencies[(n-1)*99/100]) / float64(time.Millisecond)
	}
	return v
}

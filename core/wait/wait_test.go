package wait

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	for _, c := range []struct {
		name                    string
		timeout, sleep, elapsed time.Duration
		active                  bool
	}{
		{"full duration", time.Hour, time.Second, time.Second, true},
		{"cancelled while sleeping", time.Second, time.Hour, time.Second, false},
		{"negative duration", time.Hour, -time.Second, 0, true},
		{"zero duration after cancellation", 0, 0, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			start := time.Now()
			if active := Sleep(ctx, c.sleep); active != c.active || time.Since(start) != c.elapsed {
				t.Errorf("%s: %v after %v, want %v after %v", c.name, active, time.Since(start), c.active, c.elapsed)
			}
		})
	}
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	var b Backoff
	for i, want := range []time.Duration{3, 6, 12, 20, 20} {
		if got := b.Next(3, 20); got != want {
			t.Errorf("delay %d is %v, want %v", i, got, want)
		}
	}
}

func TestNotifierIgnoresEarlierNotifications(t *testing.T) {
	var n Notifier
	n.Notify()
	select {
	case <-n.Wait():
		t.Fatal("woken by an earlier Notify")
	default:
	}
}

// A missed change deadlocks the bubble, which fails the test.
func TestNotifierMissesNoChange(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		const changes = 1000
		var n Notifier
		var state atomic.Int32
		var waiters sync.WaitGroup
		for range 4 {
			waiters.Go(func() {
				for changed := n.Wait(); state.Load() < changes; changed = n.Wait() {
					<-changed
				}
			})
		}
		for range changes {
			state.Add(1)
			n.Notify()
		}
		waiters.Wait()
	})
}

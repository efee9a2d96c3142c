// Package testkit is the scaffolding that the tests of all programs share: waiting for a condition, a fake Kafka
// cluster, and launching a process. Whatever it starts ends with the test.
//
// Only tests import it, and it imports nothing of the project, so that the tests of every package can use it.
package testkit

import (
	"errors"
	"testing"
	"time"
)

const (
	// Timeout limits each wait. Only a failure takes so long, even on a busy machine.
	Timeout = 2 * time.Minute
	// Between these limits, the pause before a check is a quarter of the wait so far, so that short waits are quick
	// and long ones are cheap.
	pauseMin, pauseMax = time.Millisecond, time.Second
)

// Await calls check until it returns nil. After Timeout it fails the test with the last error, which should say what
// check has found. In a synctest bubble, it lets simulated time pass.
func Await(t testing.TB, what string, check func() error) {
	t.Helper()
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		waited := time.Since(start)
		if waited > Timeout {
			t.Fatalf("waited %v for %s: %v", Timeout, what, err)
		}
		time.Sleep(min(max(waited/4, pauseMin), pauseMax))
	}
}

// Until is Await for a condition that has no details to report.
func Until(t testing.TB, what string, done func() bool) {
	t.Helper()
	Await(t, what, func() error {
		if !done() {
			return errors.New("the condition is false")
		}
		return nil
	})
}

// Receive returns the next value of a channel, or fails the test after Timeout.
func Receive[T any](t testing.TB, what string, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(Timeout):
		t.Fatalf("waited %v for %s", Timeout, what)
	}
	return value
}

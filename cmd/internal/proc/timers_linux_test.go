package proc

import (
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestRelaxTimers(t *testing.T) {
	const chosen = time.Microsecond // by an operator
	for before, want := range map[time.Duration]time.Duration{kernelSlack: timerSlack, chosen: chosen} {
		_, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(before), 0)
		if errno != 0 { // with cgo, as under the race detector
			t.Skipf("cannot set the slack of all threads: %v", errno)
		}
		relaxed, other := make(chan struct{}), make(chan int)
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			other <- 0
			<-relaxed
			slack, _ := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
			other <- slack
		}()
		<-other
		RelaxTimers()
		close(relaxed)
		if got := time.Duration(<-other); got != want {
			t.Errorf("from a slack of %v, another thread has %v, want %v", before, got, want)
		}
	}
}

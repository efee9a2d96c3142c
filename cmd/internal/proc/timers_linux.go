package proc

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// kernelSlack is how late Linux lets a timer fire by default.
	kernelSlack = 50 * time.Microsecond
	// timerSlack is less than a sync takes, and less than the millisecond to which the runtime rounds its own timers.
	timerSlack = 300 * time.Microsecond
)

// RelaxTimers lets the kernel fire the timers of all threads slightly later, unless the process was started with
// another slack (TimerSlackNSec of systemd). While any goroutine runs or waits for a sync, the runtime's monitor thread
// sleeps for 20 µs at a time. At low rates, those wake-ups would take a sixth of the CPU time.
func RelaxTimers() {
	if slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0); err == nil && slack == int(kernelSlack) {
		// It fails in a program with cgo, which only loses the saving.
		_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
	}
}

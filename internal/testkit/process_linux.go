package testkit

import "syscall"

// ownGroup gives a process its own group. It also ends with the tests, whose cleanups do not run after Ctrl-C.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}

//go:build !linux

package proc

// RelaxTimers does nothing, because only Linux has a timer slack.
func RelaxTimers() {}

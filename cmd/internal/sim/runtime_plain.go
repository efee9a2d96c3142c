//go:build !simulation

package sim

// goroutines lets the package compile with the unmodified runtime, in which it cannot run.
type goroutines struct {
	Dead bool
	Hook func()

	ClockError int64
}

func runBubble(uint64, func()) {
	panic("the simulator needs a patched Go runtime: run `make simulate`")
}

func enter(*goroutines) {}

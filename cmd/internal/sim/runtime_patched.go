//go:build simulation

package sim

import "runtime"

// goroutines is a group of goroutines in the patched runtime; see overlay/runtime.patch.
type goroutines = runtime.SimProcess

func runBubble(seed uint64, f func()) { runtime.SimRun(seed, f) }

func enter(g *goroutines) { runtime.SimEnter(g) }

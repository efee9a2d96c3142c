package proc

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

const (
	// garbageBytes is how far a large heap grows between collections. Smaller heaps keep the runtime's default.
	garbageBytes = 32 << 20
	// gcPercentDefault is the runtime's default, with which the heap doubles between collections.
	gcPercentDefault = 100
	// gcPercentMin keeps the collector's CPU time below three times that of the default.
	gcPercentMin = 34
)

var limitGarbage sync.Once

// LimitGarbage collects a large heap more often than the runtime would, unless GOGC is set. It suits a process whose
// heap is mostly the state of idle connections, which would otherwise cost twice its size.
func LimitGarbage() {
	if os.Getenv("GOGC") == "" {
		limitGarbage.Do(func() { adjustGC(gcPercentDefault) })
	}
}

// adjustGC sets the percentage for the current live heap, and runs again after the next collection.
func adjustGC(current int) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	percent := gcPercent(live[0].Value.Uint64())
	if percent != current { // setting it stops the world
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adjustGC, percent) // small objects without pointers may never be freed
}

func gcPercent(liveBytes uint64) int {
	return max(gcPercentMin, int(gcPercentDefault*garbageBytes/max(liveBytes, garbageBytes)))
}

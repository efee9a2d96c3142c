package proc

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	// garbageBytes is how far a large heap grows between collections. Smaller heaps keep the runtime's default.
	garbageBytes = 32 << 20
	// flatGarbageBytes replaces it in a process whose state has few pointers, and whose collections are therefore short.
	flatGarbageBytes = 12 << 20
	// busyGarbageBytes replaces that while the process allocates busyRate bytes a second or more. The collector would
	// otherwise run so often that it takes a fifth of the CPU time.
	busyGarbageBytes = 24 << 20
	busyRate         = 32 << 20
	// gcPercentDefault is the runtime's default, with which the heap doubles between collections.
	gcPercentDefault = 100
	// gcPercentMin keeps the collector's CPU time below three times that of the default.
	gcPercentMin = 34
	// gcPercentFlat is the minimum for a heap with few pointers, in which the collector only marks the objects. It
	// applies from about 100,000 devices on, so that more do not raise the collector's CPU time for each reading.
	gcPercentFlat = 20
)

var limitGarbage sync.Once

// LimitGarbage collects a large heap more often than the runtime would, unless GOGC is set. It suits a process whose
// heap is mostly the state of idle connections, which would otherwise cost twice its size.
func LimitGarbage() { allowance(garbageBytes).start() }

// LimitFlatGarbage is LimitGarbage for a heap that is mostly packed state, with few pointers.
func LimitFlatGarbage() { allowance(flatGarbageBytes).start() }

// allowance is the garbage that a heap may always have, in bytes, unless that is more than the runtime's default.
type allowance uint64

func (a allowance) start() {
	if os.Getenv("GOGC") == "" {
		limitGarbage.Do(func() { a.adjustGC(collection{percent: gcPercentDefault}) })
	}
}

// collection is the state after a garbage collection.
type collection struct {
	percent   int
	at        time.Time
	allocated uint64 // since the start of the process
}

// adjustGC sets the percentage for the current live heap, and runs again after the next collection.
func (a allowance) adjustGC(last collection) {
	sizes := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}, {Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(sizes)
	now := collection{at: time.Now(), allocated: sizes[2].Value.Uint64()}
	now.percent = a.between(last, now).gcPercent(sizes[0].Value.Uint64(), sizes[1].Value.Uint64())
	if now.percent != last.percent { // setting it stops the world
		debug.SetGCPercent(now.percent)
	}
	runtime.AddCleanup(new(*byte), a.adjustGC, now) // small objects without pointers may never be freed
}

// between returns the allowance for the rate of allocation between two collections.
func (a allowance) between(last, now collection) allowance {
	if float64(now.allocated-last.allocated) >= busyRate*now.at.Sub(last.at).Seconds() {
		return max(a, busyGarbageBytes)
	}
	return a
}

// gcPercent goes below gcPercentMin only while the heap may still grow by as much as the collector has to scan.
func (a allowance) gcPercent(liveBytes, scannedBytes uint64) int {
	percentOf := func(bytes uint64) int { return int(gcPercentDefault * bytes / max(liveBytes, uint64(a))) }
	return max(gcPercentFlat, percentOf(uint64(a)), min(gcPercentMin, percentOf(scannedBytes)))
}

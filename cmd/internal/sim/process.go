package sim

import (
	"runtime"
	"strings"
	"time"
)

const (
	// A process that takes spinSteps steps at one instant is in a busy loop, which would stop the clock. Each further
	// step of it takes spinStep.
	spinSteps = 20_000
	spinStep  = 100 * time.Microsecond
	// resumeCheck is how often a paused goroutine checks whether its pause was extended or cut short.
	resumeCheck = time.Second
	// trapDepth is how many stack frames a trap searches.
	trapDepth = 24
)

// process is one run of a program. The runtime calls step when one of its goroutines wakes up, selects or locks.
type process struct {
	goroutines
	w *world

	pausedUntil time.Time
	trap        *trap
	untilJitter int

	instant time.Time
	steps   int // at instant
}

// trap stops the next goroutine that is inside a function.
type trap struct {
	function string // part of its name
	caught   chan struct{}
	released bool
}

func (w *world) newProcess() *process {
	p := &process{w: w}
	p.Hook = p.step
	return p
}

// step runs inside the runtime's blocking operations, so it may wait only with time.Sleep.
func (p *process) step() {
	p.slowBusyLoop()
	if t := p.trap; t != nil && inside(t.function) {
		p.trap = nil
		close(t.caught)
		for !t.released {
			time.Sleep(5 * time.Millisecond)
		}
	}
	if every := p.w.settings.jitterEvery; every > 0 {
		if p.untilJitter--; p.untilJitter < 0 {
			p.untilJitter = p.w.rand.IntN(2 * every)
			time.Sleep(p.w.scaled(time.Microsecond, 20*time.Millisecond))
		}
	}
	for !p.Dead && !p.pausedUntil.IsZero() && time.Now().Before(p.pausedUntil) {
		time.Sleep(min(time.Until(p.pausedUntil), resumeCheck))
	}
}

// slowBusyLoop makes computing take time when a process does not stop computing.
func (p *process) slowBusyLoop() {
	now := time.Now()
	if p.steps++; !now.Equal(p.instant) {
		p.instant, p.steps = now, 0
	} else if p.steps > spinSteps {
		p.w.count("busy loop")
		time.Sleep(spinStep)
		p.instant = time.Now()
		p.steps = spinSteps - 100 // a loop that goes on is slowed down sooner
	}
}

// functionNames caches the names of return addresses.
var functionNames = map[uintptr]string{}

// inside reports whether the calling goroutine is in a function whose name contains the text.
func inside(function string) bool {
	var pcs [trapDepth]uintptr
	for _, pc := range pcs[:runtime.Callers(3, pcs[:])] {
		name, ok := functionNames[pc]
		if !ok {
			name = runtime.FuncForPC(pc - 1).Name()
			functionNames[pc] = name
		}
		if strings.Contains(name, function) {
			return true
		}
	}
	return false
}

package stream

import (
	"context"
	"sync"
	"time"

	"sluice/bridge/internal/idle"
	"sluice/core/wait"
)

// pulseInterval is that of the group's heartbeats.
const pulseInterval = time.Second

// pulse distinguishes a suspended process from a slow one. A slow one runs all its goroutines now and then, so it
// keeps its session in the group, however long a worker takes for its turn.
type pulse struct {
	mu      sync.Mutex
	beat    time.Time // the last one
	resumed time.Time // after the last stop that was longer than a session
}

func (p *pulse) run(ctx context.Context) {
	for p.note(time.Now()); wait.Sleep(ctx, idle.Align(pulseInterval)); {
		p.note(time.Now())
	}
}

// note records that the process runs, and returns when it last resumed.
func (p *pulse) note(now time.Time) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.beat.IsZero() && now.Sub(p.beat) > sessionTimeout {
		p.resumed = now
	}
	p.beat = now
	return p.resumed
}

// stoppedSince reports whether the process has stood still for longer than a session since a time.
func (p *pulse) stoppedSince(t time.Time) bool { return p.note(time.Now()).After(t) }

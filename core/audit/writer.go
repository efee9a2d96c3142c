package audit

import (
	"context"
	"time"
)

// unwrittenMax bounds the lines that wait for the file: some MB. A disk that takes none for longer costs lines, and stops nobody who is served.
const unwrittenMax = 50_000

// line is an event in its written form.
type line struct {
	event Event
	text  []byte
}

// queueLocked leaves a line to the writer, and counts it as lost when too many wait.
func (l *Log) queueLocked(e Event, text []byte) {
	select {
	case l.unwritten <- &line{e, text}:
		l.mu.behind = false
	default:
		l.lost.Inc()
		if !l.mu.behind {
			l.mu.behind = true
			// The logger may be blocked on the same disk.
			go l.o.Logger.Error("audit log writes are blocked; dropping events", "waiting", unwrittenMax)
		}
	}
}

// writeAll writes lines until ctx ends, and then those that still wait. Only one goroutine calls it at a time.
func (l *Log) writeAll(ctx context.Context) {
	for {
		select {
		case next := <-l.unwritten:
			l.write(next)
		case <-ctx.Done():
			l.drain()
			return
		}
	}
}

func (l *Log) drain() {
	for {
		select {
		case next := <-l.unwritten:
			l.write(next)
		default:
			return
		}
	}
}

// write gives a line to the file, or to the node's log. It says once when the file fails, and once when it works again.
func (l *Log) write(next *line) {
	if e := &next.event; l.o.File == nil {
		l.o.Logger.Info("audit", "principal", e.Principal, "host", e.Host, "client", e.Client, "action", e.Action, "operation", e.Operation,
			"resourceType", e.Kind, "resource", e.Name, "detail", e.Detail, "allowed", e.Allowed, "omitted", e.Omitted)
		return
	}
	_, err := l.o.File.Write(next.text)
	switch {
	case err != nil && !l.failing:
		l.o.Logger.Error("audit log cannot be written", "error", err)
	case err == nil && l.failing:
		l.o.Logger.Info("audit log writes have resumed")
	}
	if l.failing = err != nil; l.failing {
		l.lost.Inc()
	}
}

// await waits for the writer, but not for ever: its disk may hang.
func await(written <-chan struct{}, most time.Duration) {
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-written:
	case <-t.C:
	}
}

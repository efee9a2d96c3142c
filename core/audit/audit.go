// Package audit keeps the log of who did what to which resource, and of who was not allowed to.
//
// What changes the cluster is always in the log. What repeats (a client that goes on asking for what it may not have, readers and writers) is written once for a
// while, and the next line about it counts what was left out. So a client cannot fill a disk with its failures. Lines go to a file or the node's log, and from
// there in groups to whoever keeps them for the cluster. What waits for either is bounded, and in memory alone.
package audit

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
)

const (
	// denialPeriod is how long the same denial is left out after a line about it.
	denialPeriod = 10 * time.Second
	// usagePeriod is the same for somebody who goes on reading or writing a topic.
	usagePeriod = time.Hour
	// linesPerSecondMax bounds the lines about what somebody can do without changing anything, as somebody who tries names at random never repeats himself.
	linesPerSecondMax = 50
	// repeatedMax is how many things are remembered that may repeat. Further ones are only counted.
	repeatedMax = 10_000
	// waitingBytesMax bounds the lines that wait for their place in the cluster. It holds a command for each of
	// 50,000 devices.
	waitingBytesMax = 32 << 20
	// tick is how often lines are sent there.
	tick = time.Second
	// farewell is how long a node that stops tries to send the last ones.
	farewell = 2 * time.Second
)

// Event is one line of the log.
type Event struct {
	Time      time.Time `json:"time"`
	Node      int32     `json:"node"`
	Principal string    `json:"principal"`
	Host      string    `json:"host"`
	Client    string    `json:"client,omitempty"` // as it calls itself
	Action    string    `json:"action"`           // the Kafka API, or the method and path of HTTP
	Operation string    `json:"operation"`        // as ACLs name it
	Kind      string    `json:"resourceType"`
	Name      string    `json:"resource"`
	Detail    string    `json:"detail,omitempty"` // what is changed, where the resource does not tell
	Allowed   bool      `json:"allowed"`
	Omitted   int       `json:"omitted,omitempty"` // events like this one since the last line about them
}

// Class says how often an event is written.
type Class int

const (
	Change Class = iota // always
	Denial              // again after denialPeriod
	Usage               // again after usagePeriod
)

// Options of a Log.
type Options struct {
	Node int32
	// File gets the lines as JSON. Nil: they go into Logger, in its form.
	File   io.Writer
	Logger *slog.Logger
	// Keep stores lines for the cluster and returns how many it has stored; the others come again. Nil, or Wanted answering false: none are stored.
	Keep   func(ctx context.Context, lines [][]byte) (kept int, err error)
	Wanted func() bool
}

// Log is the log of one node.
type Log struct {
	o       Options
	set     *metrics.Set
	written *metrics.Counter
	omitted *metrics.Counter
	lost    *metrics.Counter

	unwritten chan *line
	failing   bool // the file takes nothing; the writer alone knows it

	mu struct {
		sync.Mutex
		repeated     map[event]*repetition
		budget       int // lines left in this second
		uncounted    int // events beyond the bounds since the last line that tells of them
		waiting      [][]byte
		waitingBytes int
		behind       bool // the file takes lines too slowly
	}
}

// event is what makes two events alike.
type event struct {
	principal, host, operation, kind, name string
	allowed                                bool
}

type repetition struct {
	last    Event
	until   time.Time // nothing is written before
	period  time.Duration
	omitted int
}

// New returns a log. Record works at once; Run writes the lines and sends them on.
func New(o Options) *Log {
	l := &Log{o: o, set: metrics.NewSet(), unwritten: make(chan *line, unwrittenMax)}
	l.written = l.set.NewCounter("sluice_audit_events_total")
	l.omitted = l.set.NewCounter("sluice_audit_omitted_events_total")
	l.lost = l.set.NewCounter("sluice_audit_lost_lines_total")
	l.mu.repeated, l.mu.budget = make(map[event]*repetition), linesPerSecondMax
	return l
}

// WritePrometheus writes the metrics.
func (l *Log) WritePrometheus(w io.Writer) { l.set.WritePrometheus(w) }

// Status is what /status shows.
type Status struct {
	Written uint64 `json:"written"`
	Omitted uint64 `json:"omitted"`
	Lost    uint64 `json:"lost"`
	Waiting int    `json:"waiting_bytes"`
}

// Status returns the state of the log.
func (l *Log) Status() any {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Status{Written: l.written.Get(), Omitted: l.omitted.Get(), Lost: l.lost.Get(), Waiting: l.mu.waitingBytes}
}

// Record notes an event; its time and node are set here.
func (l *Log) Record(e Event, class Class) {
	e.Time, e.Node = time.Now(), l.o.Node
	l.mu.Lock()
	defer l.mu.Unlock()
	if class == Change || l.newsLocked(e, class) {
		l.writeLocked(e)
	}
}

// newsLocked tells whether an event that may repeat is to be written now.
func (l *Log) newsLocked(e Event, class Class) bool {
	key := event{e.Principal, e.Host, e.Operation, e.Kind, e.Name, e.Allowed}
	if r := l.mu.repeated[key]; r != nil {
		r.last = e
		r.omitted++
		l.omitted.Inc()
		return false
	}
	if l.mu.budget == 0 || len(l.mu.repeated) >= repeatedMax {
		l.mu.uncounted++
		l.omitted.Inc()
		return false
	}
	l.mu.budget--
	period := denialPeriod
	if class == Usage {
		period = usagePeriod
	}
	l.mu.repeated[key] = &repetition{until: e.Time.Add(period), period: period}
	return true
}

func (l *Log) writeLocked(e Event) {
	l.written.Inc()
	text, err := json.Marshal(e)
	if err != nil {
		panic("BUG: cannot encode an audit event as JSON: " + err.Error())
	}
	text = append(text, '\n')
	l.queueLocked(e, text)
	if l.o.Keep == nil || !l.o.Wanted() {
		return
	}
	if l.mu.waitingBytes+len(text) > waitingBytesMax {
		l.lost.Inc()
		return
	}
	l.mu.waiting = append(l.mu.waiting, text[:len(text)-1])
	l.mu.waitingBytes += len(text)
}

// Run tells what was left out, writes lines and sends them on, until ctx ends.
func (l *Log) Run(ctx context.Context) error {
	writing, stop := context.WithCancel(context.WithoutCancel(ctx))
	written := make(chan struct{})
	go func() {
		defer close(written)
		l.writeAll(writing)
	}()
	defer func() {
		stop()
		await(written, farewell)
	}()
	t := time.NewTicker(tick)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			l.sum(time.Now())
			l.send(ctx)
		case <-ctx.Done():
			l.sum(time.Now().Add(usagePeriod)) // nothing is left uncounted
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), farewell)
			defer cancel()
			l.send(last)
			return nil
		}
	}
}

// sum writes what was left out of things whose period is over, and forgets those that did not happen again.
func (l *Log) sum(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.budget = linesPerSecondMax
	for key, r := range l.mu.repeated {
		switch {
		case now.Before(r.until):
		case r.omitted == 0:
			delete(l.mu.repeated, key)
		default:
			r.last.Omitted = r.omitted - 1 // the line itself stands for one
			r.omitted, r.until = 0, now.Add(r.period)
			l.writeLocked(r.last)
		}
	}
	if l.mu.uncounted > 0 {
		l.writeLocked(Event{Time: time.Now(), Node: l.o.Node, Principal: "*", Host: "*", Action: "*", Operation: "*", Kind: "*", Name: "*", Omitted: l.mu.uncounted})
		l.mu.uncounted = 0
	}
}

// send gives the waiting lines to Keep.
func (l *Log) send(ctx context.Context) {
	l.mu.Lock()
	lines := l.mu.waiting
	l.mu.Unlock()
	if len(lines) == 0 {
		return
	}
	kept, err := l.o.Keep(ctx, lines)
	if err != nil {
		l.o.Logger.Debug("cannot write to the audit topic yet", "error", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.waiting = l.mu.waiting[kept:]
	for _, line := range lines[:kept] {
		l.mu.waitingBytes -= len(line) + 1
	}
}

// Package command keeps a gateway's commands on disk, delivers them to devices, and records their states.
//
// Commands for one device are sent in order and at least once, and never after their expiry. A command is sent only
// after the attempt is on disk and the core has recorded that this gateway took it. The package speaks no protocol:
// bridge/downlink connects it to the core, and a [Receiver] connects it to a device. DESIGN.md has the crash cases.
package command

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/devicemsg"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/edge/statefile"
)

// FileName is the queue's file in the data directory.
const FileName = "commands.state"

// tickEvery is how late an expiry or a timeout is reported, and the wait after a failed write.
const tickEvery = time.Second

// ErrStopped is returned when the gateway stops before a change is on disk.
var ErrStopped = errors.New("the gateway is stopping")

// Options configure Open.
type Options struct {
	FS      vfs.FS
	File    string
	Gateway string // its name
	// Machine identifies the hardware and the data directory. A file that was written elsewhere is a copy.
	Machine string
	Clock   *devicemsg.Clock
	Logger  *slog.Logger
	// Registration looks a device up. It is called with the queue's lock held, and may be nil.
	Registration func(device string) Registration
	// Mappings say which responses are failures. If it is nil, the built-in profiles do.
	Mappings *decode.Source
}

// Registration is what the device registry says about a name.
type Registration struct {
	// Instance changes when the name passes to another device. It is "" if the name is not registered.
	Instance            string
	Revoked, Unreadable bool
}

// Queue holds the commands of one gateway. Methods change its state in memory. Run syncs the changes, and only then
// sends commands and releases statuses.
type Queue struct {
	config   Config
	o        Options
	file     *statefile.File // owned by Run
	metrics  *metrics.Set
	wake     chan struct{}
	reports  wait.Notifier
	handlers sync.WaitGroup
	watching atomic.Int64 // open commands with a response topic

	mu           sync.Mutex
	entries      map[string]*entry // open and finished, by id
	finished     []*entry          // oldest first
	unclaimed    []*entry          // held until the core has a claim that covers them
	devices      map[string]*device
	touched      []*device // may have something to send
	open         int
	bytes        int   // of the open commands' payloads
	sweptForRoom bool  // in the current call of Accept, so that many refusals cost one sweep
	serial       int64 // of the last entry or report

	arrivals arrivals
	installs Installs

	outbox   []report // not yet in the core, oldest first
	durable  int64    // reports up to this serial are on disk
	position devicemsg.Position
	behind   bool // the topic has more records
	run      run
	runs     map[string]run  // earlier runs of this file
	synced   devicemsg.Claim // what is on disk, without Open
	owner    bool            // the core holds this run's claim

	changes statefile.Changes // not yet given to the file
	round   *round            // the next one to start
	err     error             // of the last write
}

// round is one pass of Run, which others can wait for.
type round struct {
	done chan struct{}
	err  error
}

func newRound() *round { return &round{done: make(chan struct{})} }

// Open reads the stored commands. It sends none before the first call of [Queue.Claimed].
func Open(c Config, o Options) (*Queue, error) {
	if o.Registration == nil {
		o.Registration = func(string) Registration { return Registration{} }
	}
	q := &Queue{
		config: c, o: o, wake: make(chan struct{}, 1), entries: map[string]*entry{}, devices: map[string]*device{},
		runs: map[string]run{}, changes: statefile.Changes{}, round: newRound(), behind: true,
	}
	q.installs.queue, q.installs.open = q, map[string]*entry{}
	q.registerMetrics()
	if err := q.load(); err != nil {
		return nil, err
	}
	return q, nil
}

// Run syncs changes and sends commands until ctx ends. A failed write is retried, and nothing is sent meanwhile.
func (q *Queue) Run(ctx context.Context) {
	var tick <-chan time.Time
	for sweep := true; ctx.Err() == nil; {
		clockChanged := q.o.Clock.Changed()
		if busy := q.step(ctx, sweep); busy && tick == nil {
			tick = time.After(tickEvery)
		}
		select {
		case <-q.wake:
			sweep = false
		case <-clockChanged:
			sweep = true
		case <-tick:
			tick, sweep = nil, true
		case <-ctx.Done():
		}
	}
	q.handlers.Wait()
	q.step(ctx, false)
	q.file.Close()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.round.err = ErrStopped
	close(q.round.done)
}

// step runs one round, and reports whether there is something for a timer to do.
func (q *Queue) step(ctx context.Context, sweep bool) (busy bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	r := q.round
	q.round = newRound()
	defer close(r.done)
	var attempts []attempt
	if q.err == nil && ctx.Err() == nil {
		attempts = q.plan(sweep)
	}
	if q.err == nil || sweep || ctx.Err() != nil {
		q.commit()
	}
	r.err = q.err
	for _, a := range attempts {
		q.send(ctx, a)
	}
	return q.open > 0 || q.err != nil
}

// commit writes the changes. It releases the lock meanwhile.
func (q *Queue) commit() {
	if len(q.changes) == 0 && q.err == nil {
		return
	}
	q.run.Seq++
	q.changes.Put(runKey+q.run.id, q.run)
	changes, serial := q.changes, q.serial
	claim := devicemsg.Claim{Position: q.position, Run: q.run.id, Seq: q.run.Seq}
	q.changes = statefile.Changes{}
	q.mu.Unlock()
	err := q.file.Commit(changes)
	q.mu.Lock()
	switch {
	case err != nil && q.err == nil:
		q.o.Logger.Error("cannot store commands; sending is paused until writes to the disk succeed", "error", err)
	case err == nil && q.err != nil:
		q.o.Logger.Info("commands can be stored again")
	}
	if q.err = err; err == nil {
		q.durable, q.synced = serial, claim
		q.reports.Notify()
	}
}

func (q *Queue) nudge() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// Sync waits until all earlier changes are on disk, and the commands that they made ready are sent.
func (q *Queue) Sync(ctx context.Context) error {
	q.mu.Lock()
	r := q.round
	q.mu.Unlock()
	q.nudge()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

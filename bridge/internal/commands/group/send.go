package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/documents"
	"sluice/bridge/internal/idle"
	"sluice/core/devicemsg"
	"sluice/core/inventory"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// tick is the interval between two batches of a run, so that a batch has Order.Rate commands.
	tick = time.Second
	// writeTimeout limits a claim and the write of its batch together.
	writeTimeout = 10 * time.Second
	// lease is how long a run must be unchanged before another process continues it. It outlasts the holder's write.
	lease = 15 * time.Second
	// batchBytesMax keeps a record batch small enough for a gateway's slow link.
	batchBytesMax = 128 << 10
)

// Run sends the unfinished runs, stores their results and deletes old ones, until ctx ends.
func (s *Sender) Run(ctx context.Context) error {
	var settling sync.WaitGroup
	defer settling.Wait()
	settling.Go(func() {
		for wait.Sleep(ctx, idle.Align(settleInterval)) {
			if err := s.settleAll(ctx); ctx.Err() == nil {
				s.settling.Set(err)
			}
		}
	})
	w := &writer{Sender: s, watched: map[string]*watch{}}
	defer w.disconnect()
	for next := time.Now(); wait.Sleep(ctx, time.Until(next)); {
		next = time.Now().Add(tick)
		if err := w.stepAll(ctx); ctx.Err() == nil {
			s.sending.Set(err)
		}
	}
	return nil
}

// writer is the state of the goroutine that sends.
type writer struct {
	*Sender
	producer *kgo.Client
	watched  map[string]*watch // by Run.Targets
}

// watch is what this process has seen of an unfinished run.
type watch struct {
	version int64
	since   time.Time
	written int // the end of the last batch that this process has written
}

func (w *writer) stepAll(ctx context.Context) error {
	if w.o.State.Documents.Ready() != nil {
		return nil // the store reports it
	}
	var errs []error
	var earlier []*Run
	watched := map[string]*watch{}
	for _, d := range w.ordered() {
		r := &d.Value
		if r.State != Sending && r.State != Cancelling {
			continue
		}
		seen := w.watched[r.Targets]
		if seen == nil {
			seen = &watch{}
		}
		if watched[r.Targets] = seen; seen.version != d.Version {
			seen.version, seen.since = d.Version, time.Now()
		}
		if r.Holder == w.name || time.Since(seen.since) >= lease || r.State == Cancelling && r.Written == r.Claimed {
			if err := w.step(ctx, d, seen, earlier); err != nil && !errors.Is(err, documents.ErrConflict) {
				errs = append(errs, fmt.Errorf("group command %s: %w", r.ID, err))
			}
		}
		if r.State == Sending {
			earlier = append(earlier, r)
		}
	}
	if w.watched = watched; len(watched) == 0 {
		w.disconnect()
	}
	return errors.Join(errs...)
}

// step records the previous batch and claims the next in one edit, and then writes it.
func (w *writer) step(ctx context.Context, d documents.Document[Run], seen *watch, earlier []*Run) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	r := d.Value
	l, err := w.load(&r)
	if err != nil {
		return err
	}
	if r.Holder = w.name; seen.written >= r.Claimed {
		r.Written = r.Claimed
	}
	unconfirmed := r.Written < r.Claimed
	switch now, unverified := w.Now(ctx); {
	case r.State == Cancelling:
		if err := w.recall(ctx, &r, l, now); err != nil {
			return err
		}
		r.State = Waiting
	case r.Written == r.Devices:
		r.State = Waiting
	case unverified == nil && !now.Before(r.Expires):
		r.State, r.Failed, r.Problem = Waiting, now, "it expired before the bridge had sent it to all devices"
	case !unconfirmed:
		r.Claimed = w.batchEnd(&r, l, earlier)
	}
	if old := &d.Value; r.State == old.State && r.Claimed == old.Written && r.Holder == old.Holder {
		return nil // it waits for an earlier run
	}
	if _, err := w.runs.Put(ctx, r.Author, r.ID, d.Version, r); err != nil || r.State != Sending {
		return err
	}
	if err := w.writeBatch(ctx, &r, l, unconfirmed); err != nil {
		return err
	}
	seen.written = r.Claimed
	return nil
}

// batchEnd ends a batch before a device that still waits for the command of an earlier run, so that "off" cannot
// overtake "on".
func (w *writer) batchEnd(r *Run, l *loaded, earlier []*Run) int {
	end := r.Written
	for n := 0; end < r.Devices && n < r.Rate; end++ {
		if l.targets[end].Skipped == "" {
			n++
		}
	}
	for _, e := range earlier {
		before, err := w.load(e)
		if err != nil {
			continue // that run sends nothing
		}
		if i := slices.IndexFunc(l.targets[r.Written:end], func(t Target) bool {
			turn, ok := before.index[t.ID]
			return ok && turn >= e.Written
		}); i >= 0 {
			end = r.Written + i
		}
	}
	return end
}

// writeBatch writes the claimed commands. If they may have been written before, it omits those that a gateway has
// reported, because the gateway may have forgotten them since. It recognises the others as duplicates.
func (w *writer) writeBatch(ctx context.Context, r *Run, l *loaded, again bool) error {
	reported := map[int]bool{}
	if again {
		_, err := w.results(ctx, r, time.Time{}, func(i int, result *Result) {
			if i >= r.Written && i < r.Claimed && result.State != string(devicemsg.Queued) {
				reported[i] = true
			}
		})
		if err != nil {
			return err
		}
	}
	var commands []*kgo.Record
	command := r.command()
	for i := r.Written; i < r.Claimed; i++ {
		if t := &l.targets[i]; t.Skipped == "" && !reported[i] {
			c := addressed(command, t)
			c.ID = commandID(r.ID, t.ID)
			record, err := recordOf(c, t)
			if err != nil {
				return err
			}
			commands = append(commands, record)
		}
	}
	if err := w.produce(ctx, commands); err != nil {
		return err
	}
	w.sent.Add(int64(len(commands)))
	return nil
}

func recordOf(c devicemsg.Command, t *Target) (*kgo.Record, error) {
	value, err := c.Encode()
	return &kgo.Record{Topic: systopic.CommandsOf(t.Gateway), Key: []byte(t.Connection), Value: value}, err
}

// recall asks the gateways to cancel the commands that they have not delivered.
func (w *writer) recall(ctx context.Context, r *Run, l *loaded, now time.Time) error {
	var waiting []*Target
	_, err := w.results(ctx, r, now, func(i int, result *Result) {
		if state := devicemsg.State(result.State); state == devicemsg.Queued || state == devicemsg.AtGateway {
			waiting = append(waiting, &l.targets[i])
		}
	})
	if err != nil {
		return err
	}
	records, sender := make([]*kgo.Record, len(waiting)), r.command().Sender
	for i, t := range waiting {
		c := devicemsg.Command{Cancel: commandID(r.ID, t.ID), Device: t.Connection, Sender: sender}
		if records[i], err = recordOf(c, t); err != nil {
			return err
		}
	}
	return w.produce(ctx, records)
}

func (w *writer) produce(ctx context.Context, records []*kgo.Record) (err error) {
	if len(records) == 0 || ctx.Err() != nil { // the process may have been suspended beyond its lease
		return ctx.Err()
	}
	if w.producer == nil {
		if w.producer, err = w.o.State.Connect(kgo.ProducerBatchMaxBytes(batchBytesMax)); err != nil {
			return err
		}
	}
	if err = topiclog.Append(ctx, w.producer, records...).FirstErr(); err == nil {
		return nil
	}
	w.disconnect() // the client would otherwise keep trying, also after the lease
	if inventory.IsDenied(err) {
		return ErrBridgeDenied
	}
	return fmt.Errorf("write the commands: %w", err)
}

func (w *writer) disconnect() {
	if w.producer != nil {
		w.producer.Close()
		w.producer = nil
	}
}

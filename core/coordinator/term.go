package coordinator

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"sluice/core/record"
)

const (
	// queueMax bounds the requests that wait for one coordinator's loop; who comes when it is full waits on its own connection.
	queueMax = 1024
	// backlogBytesMax of records may wait for the write before them; beyond it no more requests are taken.
	backlogBytesMax = 4 << 20
)

// A Term is the coordinator of one partition during one term. Its loop owns the machine. One write at a time runs beside it, with everything that came while the
// last one ran. When a write fails the term ends: whoever waits is sent to look for the coordinator anew, and the log says what is true.
type Term[E any] struct {
	Index   int32 // of the partition
	log     Log
	machine Machine[E]
	o       *Options[E]

	queue    chan asked[E]
	metadata chan struct{} // the cluster's metadata have changed; holds one
	tickets  atomic.Uint64
	active   atomic.Bool   // the log is read
	done     chan struct{} // closed when the term has ended

	// The rest belongs to the loop.
	waiting  map[Ticket]chan any
	stamps   stamps
	backlog  backlog
	held     []held
	snapshot snapshot
	post     post[E]
}

// asked is a request in the queue of a loop: an event, or a marker.
type asked[E any] struct {
	event  E
	of     *Transaction // that the event's records belong to
	stamp  Stamp        // of that transaction
	marker *Marker
	ticket Ticket
	answer chan any // nil: none is wanted
}

// held is an answer or a message that waits for the entry number need to be committed.
type held struct {
	need    uint64
	answer  Answer
	message *Message
}

// write is what the writer does next: it appends entries, or has the log start at an offset.
type write struct {
	entries []entry
	start   int64
}

func newTerm[E any](index int32, l Log, o *Options[E]) *Term[E] {
	t := &Term[E]{
		Index: index, log: l, machine: o.Machine(Place{index, l.Epoch()}), o: o,
		queue: make(chan asked[E], queueMax), metadata: make(chan struct{}, 1), done: make(chan struct{}),
		waiting: map[Ticket]chan any{}, stamps: stamps{}, backlog: newBacklog(), post: newPost(o.Peers),
	}
	t.metadataChanged()
	return t
}

// Number is the number of the term.
func (t *Term[E]) Number() uint64 { return t.log.Term() }

// Loading tells whether the log is still being read.
func (t *Term[E]) Loading() bool { return !t.active.Load() }

// Machine returns the machine, which belongs to the loop: what others may ask it is for the machine to say.
func (t *Term[E]) Machine() Machine[E] { return t.machine }

// Ask queues an event, which is made with the ticket that its answer has to carry. Events are stepped in the order of the calls. Ask waits only
// while the queue is full.
func (t *Term[E]) Ask(ctx context.Context, event func(Ticket) E) *Request {
	ticket := Ticket(t.tickets.Add(1))
	return t.ask(ctx, asked[E]{event: event(ticket), ticket: ticket})
}

// AskWithin is Ask for an event whose records belong to a transaction. ErrFenced is the answer when its producer has a newer epoch, ErrTransactions when too many
// transactions are open.
func (t *Term[E]) AskWithin(ctx context.Context, of Transaction, stamp Stamp, event func(Ticket) E) *Request {
	ticket := Ticket(t.tickets.Add(1))
	return t.ask(ctx, asked[E]{event: event(ticket), of: &of, stamp: stamp, ticket: ticket})
}

// EndTransaction writes a transaction coordinator's marker and responds when it is committed. It fails with ErrFenced
// if the producer has a newer epoch, with ErrOtherTransaction if the producer is in another transaction, and with
// ErrReplaced if a later coordinator is known.
func (t *Term[E]) EndTransaction(ctx context.Context, m Marker) *Request {
	return t.ask(ctx, asked[E]{marker: &m, of: &m.Transaction, stamp: NewStamp(m.CoordinatorEpoch, m.Number), ticket: Ticket(t.tickets.Add(1))})
}

func (t *Term[E]) ask(ctx context.Context, a asked[E]) *Request {
	r := &Request{answer: make(chan any, 1), ended: t.done, verify: t.log.Verify}
	a.answer = r.answer
	select {
	case t.queue <- a:
	case <-t.done:
		r.refused = ErrNotCoordinator
	case <-ctx.Done():
		r.refused = ErrNotCoordinator
	}
	return r
}

// metadataChanged has the machine look at the metadata. It never waits; changes that come while the loop is busy are one.
func (t *Term[E]) metadataChanged() {
	if t.o.MetadataChanged == nil {
		return
	}
	select {
	case t.metadata <- struct{}{}:
	default:
	}
}

// run reads the log, then serves until ctx ends or a write fails. All of the term has ended when it returns.
func (t *Term[E]) run(ctx context.Context) error {
	defer close(t.done)
	began := time.Now()
	strange := func() { t.o.Metrics.StrangeRecords.Inc() }
	replay := func(b record.Batch) error { return replayBatch(b, t.machine, t.stamps, strange) }
	if err := t.log.Load(ctx, replay); err != nil {
		return fmt.Errorf("read the coordinator's log: %w", err)
	}
	t.o.Metrics.Loads.Inc()
	t.o.Metrics.LoadSeconds.Update(time.Since(began).Seconds())
	t.apply(t.machine.Start(t.o.Now()))
	t.active.Store(true)
	return t.loop(ctx)
}

// writer writes what it is given, one write after the other, until writes is closed.
func (t *Term[E]) writer(writes <-chan write, written chan<- error) {
	defer close(written)
	for w := range writes {
		if len(w.entries) == 0 {
			if err := t.log.Cut(w.start); err == nil { // else the log is as long as before, and it is tried again
				t.o.Metrics.Snapshots.Inc()
			}
			written <- nil
			continue
		}
		err := t.log.Append(seal(w.entries, t.o.Now(), t.log.Producer))
		if err == nil {
			t.o.Metrics.Records.Add(len(w.entries))
			t.o.Metrics.Writes.Inc()
		}
		written <- err
	}
}

func (t *Term[E]) loop(ctx context.Context) error {
	writes := make(chan write)
	written := make(chan error)
	go t.writer(writes, written)
	// The write that runs is waited for: a record of this term must not be on its way when the next term reads the log.
	defer func() {
		close(writes)
		for range written {
		}
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer t.post.close()
	defer cancel()
	wake := time.NewTimer(time.Hour)
	defer wake.Stop()
	length := time.NewTicker(snapshotInterval)
	defer length.Stop()
	for {
		t.post.send(ctx)
		t.arm(wake)
		t.continueSnapshot()
		cut, due := t.cut()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case a := <-t.open():
			t.take(a)
		case <-wake.C:
			t.apply(t.machine.Wake(t.o.Now()))
		case <-t.metadata:
			t.apply(t.machine.Step(t.o.Now(), t.o.MetadataChanged()))
		case <-length.C:
			t.beginSnapshot()
		case t.to(writes) <- write{entries: t.backlog.next()}:
			t.backlog.start()
		case when(due, writes) <- cut:
			t.snapshot = snapshot{}
			t.backlog.startNothing()
		case err := <-written:
			if err != nil {
				return err
			}
			t.release(t.backlog.finish())
		case d := <-t.post.delivered:
			t.post.next(d.to)
			for _, event := range d.events {
				t.apply(t.machine.Step(t.o.Now(), event))
			}
		}
	}
}

// open is the queue, unless too much waits to be written.
func (t *Term[E]) open() <-chan asked[E] {
	if t.backlog.bytes > backlogBytesMax {
		return nil
	}
	return t.queue
}

// to is the writer's channel when there is something to write and it is free.
func (t *Term[E]) to(writes chan<- write) chan<- write {
	return when(!t.backlog.writing && len(t.backlog.entries) > 0, writes)
}

// when is the channel if it is wanted.
func when(wanted bool, writes chan<- write) chan<- write {
	if wanted {
		return writes
	}
	return nil
}

// arm sets the timer to the machine's next time. Without one it fires for nothing now and then.
func (t *Term[E]) arm(wake *time.Timer) {
	at, ok := t.machine.Next()
	if !ok {
		wake.Reset(time.Hour)
		return
	}
	wake.Reset(at.Sub(t.o.Now()))
}

// take steps a request of the queue.
func (t *Term[E]) take(a asked[E]) {
	if err := t.refuses(a); err != nil {
		a.answer <- refusal{err}
		return
	}
	t.waiting[a.ticket] = a.answer
	if a.marker == nil {
		if a.of != nil {
			t.stamps[a.of.ProducerID] = a.stamp
		}
		t.apply(t.machine.Step(t.o.Now(), a.event))
		return
	}
	delete(t.stamps, a.marker.ProducerID)
	t.backlog.end(*a.marker, t.machine.EndTransaction(*a.marker))
	t.answer(t.backlog.last, Answer{Ticket: a.ticket})
}

// refuses tells why the log would not take what a request writes. It is asked before anything changes: a write that is refused ends the term.
func (t *Term[E]) refuses(a asked[E]) error {
	if a.of == nil {
		return nil
	}
	if t.fenced(*a.of) {
		return ErrFenced
	}
	if a.marker != nil && a.stamp.Misses(t.stamps[a.of.ProducerID]) {
		return ErrOtherTransaction
	}
	if a.marker != nil && t.replaced(a.marker) {
		return ErrReplaced
	}
	if open, most := t.log.Transactions(); a.marker == nil && open+len(t.backlog.epochs) >= most {
		return ErrTransactions
	}
	return nil
}

// fenced tells whether a producer has a newer epoch.
func (t *Term[E]) fenced(of Transaction) bool {
	if f, ok := t.backlog.epochs[of.ProducerID]; ok {
		return of.Epoch < f.epoch
	}
	epoch, _ := t.log.Producer(of.ProducerID)
	return of.Epoch < epoch
}

// replaced reports whether a later transaction coordinator has begun or ended a transaction of the producer.
func (t *Term[E]) replaced(m *Marker) bool {
	latest := max(t.log.Coordinator(m.ProducerID), t.backlog.epochs[m.ProducerID].coordinator,
		t.stamps[m.ProducerID].Epoch())
	return m.CoordinatorEpoch > 0 && m.CoordinatorEpoch < latest
}

// apply takes care of what the machine wants done.
func (t *Term[E]) apply(e Effects) {
	t.stamps.addHeaders(e.Records)
	t.backlog.add(e.Records)
	for _, a := range e.Answers {
		t.answer(t.backlog.need(a.Entity), a)
	}
	for i := range e.Messages {
		m := &e.Messages[i]
		if need := t.backlog.need(m.Entity); need > t.backlog.committed {
			t.held = append(t.held, held{need: need, message: m})
			continue
		}
		t.post.add(m.Body)
	}
}

// answer gives an answer when the entry number need is committed.
func (t *Term[E]) answer(need uint64, a Answer) {
	if need > t.backlog.committed {
		t.held = append(t.held, held{need: need, answer: a})
		return
	}
	t.deliver(a)
}

// release lets out what waited for entries up to committed.
func (t *Term[E]) release(committed uint64) {
	kept := t.held[:0]
	for _, h := range t.held {
		switch {
		case h.need > committed:
			kept = append(kept, h)
		case h.message != nil:
			t.post.add(h.message.Body)
		default:
			t.deliver(h.answer)
		}
	}
	clear(t.held[len(kept):])
	t.held = kept
}

func (t *Term[E]) deliver(a Answer) {
	answer, ok := t.waiting[a.Ticket]
	if !ok {
		panic(fmt.Sprintf("BUG: a request for %q got a second response (%T)", a.Entity, a.Response))
	}
	delete(t.waiting, a.Ticket)
	answer <- a.Response
}

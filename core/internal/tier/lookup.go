package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/record"
	"sluice/core/wait"
)

const (
	// lookupsMax lookups run at the same time, each in a goroutine. A reader beyond that is woken to try again.
	lookupsMax = 10_000
	// lookupKeep is how long a lookup lasts without being requested again. Its readers are woken after half of that,
	// so one that still waits keeps its place.
	lookupKeep = 10 * time.Second
	// lookupPoll is the resolution of the times of lookups and of the cache while there is a lookup.
	lookupPoll = 100 * time.Millisecond
)

// ErrPending is returned for data that is being downloaded. The reader's Waker is called when a retry is worthwhile.
var ErrPending = fmt.Errorf("%w: it is being downloaded from tiered storage", commitlog.ErrMissing)

// Waker is notified when a download has ended. It must be comparable, and must not block.
type Waker interface{ Wake() }

// question identifies a call of a Reader. Within a life, its result never changes.
type question struct {
	at          Place
	life        ID
	method      string
	about, from int64 // an offset or a timestamp, and the log start offset if it matters
}

// result has the fields that its method needs.
type result struct {
	found   Found
	next    int64  // the end of the block, or of what was searched
	block   *entry // pinned
	head    record.Batch
	aborted []Aborted
}

// lookup is a call that missed the cache. It runs to its end in the background, and keeps the result for its reader.
// The reader therefore never needs pages, an index and a block to be in the cache at the same time.
type lookup struct {
	cancel       context.CancelFunc // nil until it runs
	wakers       wakers
	asked, ended time.Time
	result       result
	err          error
}

type wakers []Waker

func (list *wakers) add(w Waker) {
	if w != nil && !slices.Contains(*list, w) {
		*list = append(*list, w)
	}
}

func (list *wakers) wake() {
	for _, w := range *list {
		w.Wake()
	}
	*list = nil
}

// lookups are those of a store. Their lock is taken before that of a cache.
type lookups struct {
	tasks  *tasks
	blocks *cache

	mu struct {
		sync.Mutex
		all      map[question]*lookup
		running  int
		rejected wakers
	}
}

// collect returns the result of a lookup, or ErrPending. known is false if there is no such lookup. A result with a
// block is returned once, and the caller releases the block.
func (ls *lookups) collect(q question, w Waker) (r result, known bool, err error) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.mu.all[q]
	if l == nil {
		return r, false, nil
	}
	if l.asked = time.Now(); l.ended.IsZero() || l.err != nil && !errors.Is(l.err, ErrUnreadable) {
		l.wakers.add(w)
		return r, true, ErrPending
	}
	if l.result.block != nil {
		delete(ls.mu.all, q)
	}
	return l.result, true, l.err
}

// begin starts a lookup, unless another reader has just done so.
func (ls *lookups) begin(q question, w Waker, run func(context.Context) (result, error)) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l := ls.mu.all[q]
	switch {
	case l != nil:
		if l.wakers.add(w); !l.ended.IsZero() {
			l.wakers.wake()
		}
	case ls.mu.running == lookupsMax:
		ls.mu.rejected.add(w)
	default:
		l = &lookup{asked: time.Now()}
		l.wakers.add(w)
		ls.mu.all[q], ls.mu.running = l, ls.mu.running+1
		ls.tasks.start <- func(ctx context.Context) { ls.run(ctx, l, run) }
		ls.tasks.busy.Notify()
	}
}

func (ls *lookups) run(ctx context.Context, l *lookup, run func(context.Context) (result, error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ls.mu.Lock()
	l.cancel = cancel
	ls.mu.Unlock()
	r, err := run(ctx)
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l.result, l.err, l.ended, l.asked = r, err, time.Now(), time.Now()
	ls.mu.running--
	l.wakers.wake()
}

// expire ends the lookups whose readers have left, and reports whether any remains.
func (ls *lookups) expire() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	for q, l := range ls.mu.all {
		switch unasked := time.Since(l.asked); {
		case l.ended.IsZero():
			if unasked >= lookupKeep && l.cancel != nil {
				l.cancel()
			} else if unasked >= lookupKeep/2 {
				l.wakers.wake()
			}
		case l.err != nil && time.Since(l.ended) >= failedKeep, unasked >= lookupKeep,
			l.result.block != nil && unasked >= unspentKeep:
			delete(ls.mu.all, q)
			if l.wakers.wake(); l.result.block != nil {
				ls.blocks.release(l.result.block, needMaybe)
			}
		}
	}
	if ls.mu.running < lookupsMax {
		ls.mu.rejected.wake()
	}
	return len(ls.mu.all) > 0
}

// tasks are the goroutines of a store's lookups and downloads.
type tasks struct {
	start chan func(context.Context) // has room for all that may run
	busy  wait.Notifier              // a lookup has begun
}

// run starts the tasks until ctx ends. It calls expire often for as long as that returns true.
func (t *tasks) run(ctx context.Context, expire func() bool) {
	var running sync.WaitGroup
	defer running.Wait()
	timer, busy := time.NewTimer(lookupPoll), (<-chan struct{})(nil)
	defer timer.Stop()
	for {
		select {
		case task := <-t.start:
			running.Go(func() { task(ctx) })
			continue
		case <-busy:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		next := idleKeep
		if busy = t.busy.Wait(); expire() {
			next, busy = lookupPoll, nil
		}
		timer.Reset(next)
	}
}

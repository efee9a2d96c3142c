package tier

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/wait"
)

const (
	// loadsMax downloads of a cache run at the same time. objstore keeps as many connections open.
	loadsMax = 16
	// queuedMax downloads wait for room. A reader beyond that tries again with its next request.
	queuedMax = 10_000
	// An entry that was not read to its end stays for at least unspentKeep after its last use. Otherwise many readers
	// would evict each other's blocks before any is used.
	unspentKeep = 2 * time.Second
	// An entry below cheapBytes that was only read ahead gives way at once. Otherwise the indexes of the next segments
	// could keep out the one that a reader waits for.
	cheapBytes = 256 << 10
	// queuedKeep is how long a download stays queued without being requested again.
	queuedKeep = 10 * time.Second
	// idleKeep is when an unused entry releases its memory.
	idleKeep = 5 * time.Minute
	// failedKeep is the time between two attempts to download an entry.
	failedKeep = time.Second
	// cachePoll is the resolution of these times while something is queued or has failed.
	cachePoll = 100 * time.Millisecond
)

// ErrPending is returned for data that is being downloaded. The reader's Waker is called when a retry is worthwhile.
var ErrPending = fmt.Errorf("%w: it is being downloaded from tiered storage", commitlog.ErrMissing)

// Waker is notified when a download has ended. It must be comparable, and must not block.
type Waker interface{ Wake() }

type cacheKey struct {
	name     string
	position int64
}

// entry is queued, then loading, then loaded or failed. The cache's lock guards it; value never changes once it is set.
type entry struct {
	key    cacheKey
	bytes  int64
	load   func(context.Context) (any, error)
	value  any
	err    error
	wakers []Waker
	used   time.Time
	pins   int
	spent  bool
	lru    *list.Element // nil until it is loaded
}

// cache holds downloaded data in memory, and never blocks its callers. Entries that are loading or pinned count against
// its limit.
type cache struct {
	limit  int64
	failed func(error)
	start  chan *entry
	busy   wait.Notifier // something was queued or has failed

	mu struct {
		sync.Mutex
		entries map[cacheKey]*entry
		queued  []*entry
		failed  []*entry
		lru     list.List // the most recent first
		bytes   int64
		loading int
	}
}

func newCache(limit int64, failed func(error)) *cache {
	c := &cache{limit: limit, failed: failed, start: make(chan *entry, loadsMax)}
	c.mu.entries = make(map[cacheKey]*entry)
	return c
}

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.bytes
}

// get returns a loaded entry, which the caller must release. The error is ErrPending or ErrUnreadable. Without a waker,
// the call is a read-ahead, and downloads only if that delays no other reader.
func (c *cache) get(key cacheKey, bytes int64, w Waker, load func(context.Context) (any, error)) (*entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries[key]
	if e == nil {
		e = &entry{key: key, bytes: bytes, load: load, spent: w == nil && bytes < cheapBytes}
		if len(c.mu.queued) > 0 || !c.admitLocked(e) {
			if w == nil || len(c.mu.queued) >= queuedMax {
				return nil, ErrPending
			}
			c.mu.queued = append(c.mu.queued, e)
			c.busy.Notify()
		}
		c.mu.entries[key] = e
	}
	switch {
	case errors.Is(e.err, ErrUnreadable):
		return nil, e.err
	case e.lru != nil:
		e.pins, e.used = e.pins+1, time.Now()
		c.mu.lru.MoveToFront(e.lru)
		return e, nil
	case e.err == nil:
		e.used, e.spent = time.Now(), e.spent && w == nil
	}
	if w != nil && !slices.Contains(e.wakers, w) {
		e.wakers = append(e.wakers, w)
	}
	return nil, ErrPending
}

// release unpins an entry. spent means that the caller does not need it again.
func (c *cache) release(e *entry, spent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.pins, e.spent = e.pins-1, spent
	c.admitQueuedLocked()
}

// admitLocked starts a download if there is room for it.
func (c *cache) admitLocked(e *entry) bool {
	if c.mu.loading == loadsMax {
		return false
	}
	for at := c.mu.lru.Back(); at != nil && c.mu.bytes+e.bytes > c.limit; {
		old := at.Value.(*entry)
		if at = at.Prev(); old.pins == 0 && (old.spent || time.Since(old.used) >= unspentKeep) {
			c.evictLocked(old)
		}
	}
	if c.mu.bytes > 0 && c.mu.bytes+e.bytes > c.limit { // an entry above the limit has the cache to itself
		return false
	}
	c.mu.loading, c.mu.bytes = c.mu.loading+1, c.mu.bytes+e.bytes
	c.start <- e
	return true
}

func (c *cache) admitQueuedLocked() {
	for len(c.mu.queued) > 0 && c.admitLocked(c.mu.queued[0]) {
		c.mu.queued[0], c.mu.queued = nil, c.mu.queued[1:]
	}
}

func (c *cache) evictLocked(e *entry) {
	c.mu.lru.Remove(e.lru)
	c.mu.bytes -= e.bytes
	delete(c.mu.entries, e.key)
}

// run downloads and expires entries until ctx ends.
func (c *cache) run(ctx context.Context) {
	var loads sync.WaitGroup
	defer loads.Wait()
	timer, busy := time.NewTimer(cachePoll), (<-chan struct{})(nil)
	defer timer.Stop()
	for {
		select {
		case e := <-c.start:
			loads.Go(func() { c.download(ctx, e) })
			continue
		case <-busy:
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		next := idleKeep
		if busy = c.busy.Wait(); c.expire() {
			next, busy = cachePoll, nil
		}
		timer.Reset(next)
	}
}

func (c *cache) download(ctx context.Context, e *entry) {
	value, err := e.load(ctx)
	if err != nil && ctx.Err() == nil {
		c.failed(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.loading--
	e.load, e.value, e.err, e.used = nil, value, err, time.Now()
	if err == nil {
		e.lru = c.mu.lru.PushFront(e)
	} else {
		c.mu.bytes, c.mu.failed = c.mu.bytes-e.bytes, append(c.mu.failed, e)
		c.busy.Notify()
	}
	e.wake()
	c.admitQueuedLocked()
}

func (e *entry) wake() {
	for _, w := range e.wakers {
		w.Wake()
	}
	e.wakers = nil
}

// expire drops old entries, and reports whether any is still queued or failed. Their readers request them again.
func (c *cache) expire() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	olderThan := func(keep time.Duration) func(*entry) bool {
		return func(e *entry) bool {
			if time.Since(e.used) < keep {
				return false
			}
			delete(c.mu.entries, e.key)
			e.wake()
			return true
		}
	}
	c.mu.failed = slices.DeleteFunc(c.mu.failed, olderThan(failedKeep))
	c.mu.queued = slices.DeleteFunc(c.mu.queued, olderThan(queuedKeep))
	for at := c.mu.lru.Back(); at != nil && time.Since(at.Value.(*entry).used) >= idleKeep; {
		old := at.Value.(*entry)
		if at = at.Prev(); old.pins == 0 {
			c.evictLocked(old)
		}
	}
	c.admitQueuedLocked()
	return len(c.mu.queued)+len(c.mu.failed) > 0
}

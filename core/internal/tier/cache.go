package tier

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const (
	// loadsMax downloads of a cache run at the same time. objstore keeps as many connections open.
	loadsMax = 16
	// A block that was not read to its end stays for unspentKeep after its last use. Otherwise many readers would evict
	// each other's blocks after the first batch.
	unspentKeep = 2 * time.Second
	// turnMax after its download, an entry gives way to the queue even if it is in constant use.
	turnMax = 10 * time.Second
	// An entry below cheapBytes that was only read ahead gives way to a lookup at once.
	cheapBytes = 256 << 10
	// idleKeep is when an unused entry releases its memory.
	idleKeep = 5 * time.Minute
	// failedKeep is the time between two attempts to download an entry.
	failedKeep = time.Second
)

// need is how likely an entry is to be used again. It decides what may evict the entry within unspentKeep of a use.
type need uint8

const (
	needNone  need = iota // any download
	needMaybe             // a lookup, but not a read-ahead
	needSoon              // nothing
)

type cacheKey struct {
	name     string
	position int64
}

// item describes what an entry holds.
type item struct {
	key   cacheKey
	bytes int64
	load  func(context.Context) (any, error)
}

// entry is queued, then loading, then loaded or failed. The cache's lock guards it; value and err never change once
// done is closed. The memory of a block is reused, so value is valid only while the entry is pinned.
type entry struct {
	item
	done         chan struct{}
	value        any
	err          error
	loaded, used time.Time
	pins         int
	need         need
	lru          *list.Element // nil until it is done
	evicted      bool
}

// cache holds downloaded data in memory. Entries that are loading or pinned count against its limit.
type cache struct {
	limit  int64
	failed func(error)
	tasks  *tasks

	mu struct {
		sync.Mutex
		entries map[cacheKey]*entry
		queued  []*entry
		lru     list.List // the most recent first
		bytes   int64
		loading int
	}
}

func newCache(limit int64, t *tasks, failed func(error)) *cache {
	c := &cache{limit: limit, failed: failed, tasks: t}
	c.mu.entries = make(map[cacheKey]*entry)
	return c
}

func (c *cache) size() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.bytes
}

func (c *cache) findLocked(key cacheKey) *entry {
	e := c.mu.entries[key]
	if e != nil && e.err != nil && time.Since(e.loaded) >= failedKeep {
		c.evictLocked(e)
		return nil
	}
	return e
}

// peek returns a loaded entry, which the caller must release, or ErrPending. It downloads nothing.
func (c *cache) peek(key cacheKey) (*entry, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.findLocked(key)
	if e == nil || e.lru == nil || e.err != nil {
		return nil, ErrPending
	}
	e.pins++
	return e, nil
}

// prefetch starts a download if no lookup is queued, and if there is room that no reader needs.
func (c *cache) prefetch(it item) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.findLocked(it.key); e != nil {
		c.touchLocked(e)
		return
	}
	e := &entry{item: it, done: make(chan struct{}), need: needSoon}
	if it.bytes < cheapBytes {
		e.need = needMaybe
	}
	if len(c.mu.queued) == 0 && c.admitLocked(e, needNone) {
		c.mu.entries[it.key] = e
	}
}

// await returns a loaded entry, which the caller must release. The entry is pinned before its download begins, so the
// caller always gets it. The caller must not hold another entry, because this one may need its room.
func (c *cache) await(ctx context.Context, it item) (*entry, error) {
	c.mu.Lock()
	e := c.findLocked(it.key)
	if e == nil {
		e = &entry{item: it, done: make(chan struct{})}
		c.mu.entries[it.key], c.mu.queued = e, append(c.mu.queued, e)
	}
	e.pins++
	c.admitQueuedLocked()
	c.mu.Unlock()
	var err error
	select {
	case <-e.done:
		err = e.err
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		c.release(e, needNone)
		return nil, err
	}
	return e, nil
}

// release unpins an entry.
func (c *cache) release(e *entry, n need) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.pins, e.need = e.pins-1, n; e.evicted && e.pins == 0 {
		c.freeLocked(e)
	}
	c.touchLocked(e)
	c.admitQueuedLocked()
}

func (c *cache) touchLocked(e *entry) {
	if e.used = time.Now(); e.lru != nil && !e.evicted {
		c.mu.lru.MoveToFront(e.lru)
	}
}

// admitLocked starts a download if there is room for it after evicting entries up to the need upTo.
func (c *cache) admitLocked(e *entry, upTo need) bool {
	if c.mu.loading == loadsMax {
		return false
	}
	for at := c.mu.lru.Back(); at != nil && c.mu.bytes+e.bytes > c.limit; {
		old := at.Value.(*entry)
		if at = at.Prev(); old.pins == 0 && (old.need <= upTo || time.Since(old.used) >= unspentKeep) {
			c.evictLocked(old)
		}
	}
	if c.mu.bytes > 0 && c.mu.bytes+e.bytes > c.limit { // an entry above the limit has the cache to itself
		return false
	}
	c.mu.loading, c.mu.bytes = c.mu.loading+1, c.mu.bytes+e.bytes
	c.tasks.start <- func(ctx context.Context) { c.download(ctx, e) }
	return true
}

func (c *cache) admitQueuedLocked() {
	for len(c.mu.queued) > 0 {
		if e := c.mu.queued[0]; e.pins == 0 { // its lookups were cancelled
			delete(c.mu.entries, e.key)
		} else if !c.admitLocked(e, needMaybe) {
			return
		}
		c.mu.queued[0], c.mu.queued = nil, c.mu.queued[1:]
	}
}

// evictLocked hides an entry from further readers. Its room is free when those that have pinned it have released it.
func (c *cache) evictLocked(e *entry) {
	c.mu.lru.Remove(e.lru)
	delete(c.mu.entries, e.key)
	if e.evicted = true; e.pins == 0 {
		c.freeLocked(e)
	}
}

func (c *cache) freeLocked(e *entry) {
	c.mu.bytes -= e.bytes
	if data, ok := e.value.([]byte); ok {
		recycle(data)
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
	e.load, e.value, e.err, e.loaded, e.used = nil, value, err, time.Now(), time.Now()
	if e.lru = c.mu.lru.PushFront(e); err != nil {
		c.mu.bytes, e.bytes = c.mu.bytes-e.bytes, 0
	}
	close(e.done)
	c.admitQueuedLocked()
}

// expire evicts idle entries, and those that have had their turn while the queue waits for room.
func (c *cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for at := c.mu.lru.Back(); at != nil && time.Since(at.Value.(*entry).used) >= idleKeep; at = c.mu.lru.Back() {
		c.evictLocked(at.Value.(*entry))
	}
	c.admitQueuedLocked()
	// Admitting evicts too, so the list is copied first.
	var overdue []*entry
	for at := c.mu.lru.Back(); at != nil && c.lacksRoomLocked(); at = at.Prev() {
		if e := at.Value.(*entry); time.Since(e.loaded) >= turnMax {
			overdue = append(overdue, e)
		}
	}
	for _, e := range overdue {
		if !e.evicted && c.lacksRoomLocked() {
			c.evictLocked(e)
			c.admitQueuedLocked()
		}
	}
}

func (c *cache) lacksRoomLocked() bool { return len(c.mu.queued) > 0 && c.mu.loading < loadsMax }

package iceberg

import (
	"container/list"
	"context"
	"sync"
)

// cache holds decoded manifests and manifest lists by name, and evicts the least recently used.
type cache struct {
	mu      sync.Mutex
	free    int
	order   list.List // of cacheEntry, most recently used first
	entries map[string]*list.Element
	broken  bool // a file is damaged in both copies
}

type cacheEntry struct {
	name  string
	value any
	bytes int
}

func newCache(bytes int) *cache { return &cache{free: bytes, entries: map[string]*list.Element{}} }

func (c *cache) get(name string) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[name]
	if e == nil {
		return nil
	}
	c.order.MoveToFront(e)
	return e.Value.(cacheEntry).value
}

func (c *cache) put(name string, value any, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(name)
	c.entries[name], c.free = c.order.PushFront(cacheEntry{name, value, bytes}), c.free-bytes
	for c.free < 0 && c.order.Len() > 0 {
		c.removeLocked(c.order.Back().Value.(cacheEntry).name)
	}
}

func (c *cache) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(name)
}

func (c *cache) removeLocked(name string) {
	if e := c.entries[name]; e != nil {
		c.free += c.order.Remove(e).(cacheEntry).bytes
		delete(c.entries, name)
	}
}

// setBroken sets whether a repair is due, and returns the previous value.
func (c *cache) setBroken(broken bool) (was bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was, c.broken = c.broken, broken
	return was
}

// cached returns a decoded manifest or manifest list. decode also returns the memory that its result takes.
func cached[T any](ctx context.Context, w *Warehouse, name string, decode func([]byte) (T, int, error)) (T, error) {
	value, ok := w.cache.get(name).(T)
	if ok {
		return value, nil
	}
	data, err := w.readEither(ctx, name, false)
	if err != nil {
		if isDamage(err) {
			w.cache.setBroken(true)
		}
		return value, err
	}
	value, bytes, err := decode(data)
	if err != nil {
		return value, w.damaged(name, err.Error())
	}
	w.cache.put(name, value, bytes)
	return value, nil
}

package sorted

import (
	"container/list"
	"sync"
)

// cache keeps the most recently used directories and heads, up to a size.
type cache struct {
	limit int

	mu struct {
		sync.Mutex
		bytes   int
		order   list.List // of *cached, the most recent first
		entries map[cacheKey]*list.Element
	}
}

// cacheKey names the head at an offset, or with the offset 0 the directory.
type cacheKey struct {
	name   string
	offset int64
}

type cached struct {
	key    cacheKey
	bytes  int
	groups []group
	head   *head
}

func (c *cache) get(key cacheKey) *cached {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.mu.entries[key]
	if e == nil {
		return nil
	}
	c.mu.order.MoveToFront(e)
	return e.Value.(*cached)
}

func (c *cache) put(entry *cached) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.entries[entry.key] != nil {
		return
	}
	c.mu.entries[entry.key] = c.mu.order.PushFront(entry)
	for c.mu.bytes += entry.bytes; c.mu.bytes > c.limit; {
		old := c.mu.order.Remove(c.mu.order.Back()).(*cached)
		delete(c.mu.entries, old.key)
		c.mu.bytes -= old.bytes
	}
}

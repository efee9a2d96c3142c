package grant

import (
	"cmp"
	"maps"
	"sync"
	"time"
)

const (
	// cheap is the time that a value may take to build without being cached.
	cheap = time.Millisecond
	// A value is reused for a multiple of its cost, so that one scope takes at most a twentieth of a CPU, and all
	// together a quarter.
	reuseFactor, reuseFactorPerScope = 20, 4
)

// Cache shares a value among the callers with the same scope, for a time that grows with its cost. A small fleet's
// values are therefore always current. The zero value is ready to use.
type Cache[V any] struct {
	Longest time.Duration // that a value is reused; a minute if it is 0

	mu      sync.Mutex // held while a value is built
	byScope map[string]cached[V]
}

type cached[V any] struct {
	value   V
	version int64
	until   time.Time
}

// Get returns the result of build. Pass the registry's Changes as the version, so that a device that an edit takes out
// of the scope leaves it at once.
func (c *Cache[V]) Get(s Scope, version int64, build func() V) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	began, key := time.Now(), s.Key()
	maps.DeleteFunc(c.byScope, func(_ string, old cached[V]) bool { return began.After(old.until) })
	if old, ok := c.byScope[key]; ok && old.version == version {
		return old.value
	}
	value := build()
	if took := time.Since(began); took > cheap {
		if c.byScope == nil {
			c.byScope = map[string]cached[V]{}
		}
		reuse := took * time.Duration(max(reuseFactor, reuseFactorPerScope*len(c.byScope)))
		c.byScope[key] = cached[V]{value, version, began.Add(min(reuse, cmp.Or(c.Longest, time.Minute)))}
	}
	return value
}

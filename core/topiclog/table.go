package topiclog

import (
	"iter"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Table is a Handler that keeps the last value of each key. It changes only when it has caught up, so it never shows a
// half-loaded topic. Set Decode first. Get, All, Current and Invalid may be called from any goroutine.
type Table[V any] struct {
	// Decode is not called for a tombstone. An error removes the key, as for a reader that starts after compaction.
	Decode func(*kgo.Record) (V, error)

	// Owned by the handler's goroutine.
	changed map[string]V
	removed map[string]bool
	skipped int

	mu      sync.RWMutex
	values  map[string]V
	current time.Time // zero if changed replaces values
	invalid int
}

// Apply implements Handler.
func (t *Table[V]) Apply(r *kgo.Record) {
	if t.changed == nil {
		t.changed, t.removed = map[string]V{}, map[string]bool{}
	}
	key := string(r.Key)
	if r.Value != nil {
		if value, err := t.Decode(r); err == nil {
			t.changed[key] = value
			return
		}
		t.skipped++
	}
	delete(t.changed, key)
	t.removed[key] = true
}

// Reset implements Handler. The old values stay until the topic is loaded again, but Current returns the zero time.
func (t *Table[V]) Reset(Reason) {
	t.changed, t.removed, t.skipped = nil, nil, 0
	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = time.Time{}
}

// CaughtUp implements Handler.
func (t *Table[V]) CaughtUp() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.IsZero() || t.values == nil {
		t.values = t.changed
	} else {
		for key := range t.removed {
			delete(t.values, key)
		}
		maps.Copy(t.values, t.changed)
	}
	t.changed, t.removed, t.current, t.invalid = nil, nil, time.Now(), t.skipped
}

// Get returns the value of a key.
func (t *Table[V]) Get(key string) (V, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	value, ok := t.values[key]
	return value, ok
}

// All returns the keys and values of one moment. The table is locked during the loop, which must not call its methods.
func (t *Table[V]) All() iter.Seq2[string, V] {
	return func(yield func(string, V) bool) {
		t.mu.RLock()
		defer t.mu.RUnlock()
		maps.All(t.values)(yield)
	}
}

// Current returns when the table last had all records of the topic. It is zero until the topic is loaded, and from a
// reset until it is loaded again. Whatever grants access by the table must then deny it.
func (t *Table[V]) Current() time.Time {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.current
}

// Invalid returns how many records of the topic could not be decoded.
func (t *Table[V]) Invalid() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.invalid
}

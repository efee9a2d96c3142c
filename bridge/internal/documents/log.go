package documents

import (
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
)

const (
	formatVersion = 1
	// deletedKept is how long a deleted document keeps its version, so that a delayed edit of it loses.
	deletedKept = 7 * 24 * time.Hour
)

// stored is the value of a record.
type stored struct {
	Format  int             `json:"format"`
	Kind    string          `json:"kind"`
	ID      string          `json:"id"`
	Version int64           `json:"version"`
	Author  string          `json:"author,omitempty"`
	Edited  time.Time       `json:"edited"`
	Value   json.RawMessage `json:"value,omitempty"` // absent if the document is deleted
}

// entry is the version of a document that counts.
type entry struct {
	key     string
	version int64
	author  string
	edited  time.Time
	deleted bool
	value   any // nil if the document is deleted, unreadable or of an unknown kind
}

type name struct{ kind, id string }

// entries are by kind and id.
type entries map[string]map[string]entry

// follower is the topiclog.Versioned of a store.
type follower struct {
	store    *Store
	position topiclog.Position
	entries  entries         // the same map as Store.shown once the topic is loaded
	current  map[string]name // by the key of each entry
	obsolete map[string]bool // keys of superseded and lost records that have no tombstone yet
	skipped  map[string]bool // keys of records that cannot be read
	changed  bool
}

func (f *follower) Reset(reason topiclog.Reason) {
	f.entries, f.current, f.obsolete, f.skipped = entries{}, map[string]name{}, map[string]bool{}, map[string]bool{}
	f.changed = true
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	if f.store.loaded && f.store.logger != nil {
		f.store.logger.Warn("reading the documents again; edits that the topic has lost are gone", "reason", reason)
	}
	f.store.loaded = false
}

func (f *follower) Apply(r *kgo.Record) { f.Accept(r) }
func (f *follower) Obsolete() []string  { return f.removable(time.Now()) }

func (f *follower) Accept(r *kgo.Record) bool {
	f.store.mu.Lock()
	defer f.store.mu.Unlock()
	key := string(r.Key)
	if r.Value == nil {
		f.remove(key)
		return false
	}
	var s stored
	if err := json.Unmarshal(r.Value, &s); err != nil || s.Format != formatVersion || s.Version < 1 {
		f.skipped[key] = true
		return false
	}
	old := f.entries[s.Kind][s.ID]
	if old.key == key { // a producer's retry
		return false
	}
	if old.version >= s.Version {
		f.obsolete[key] = true
		return false
	}
	if old.key != "" {
		f.remove(old.key)
		f.obsolete[old.key] = true
	}
	e := entry{key: key, version: s.Version, author: s.Author, edited: s.Edited, deleted: s.Value == nil}
	if decode := f.store.decoders[s.Kind]; decode != nil && !e.deleted {
		if value, err := decode(s.Value); err == nil {
			e.value = value
		} else {
			f.skipped[key] = true
		}
	}
	if f.entries[s.Kind] == nil {
		f.entries[s.Kind] = map[string]entry{}
	}
	f.entries[s.Kind][s.ID], f.current[key] = e, name{s.Kind, s.ID}
	delete(f.store.lost, name{s.Kind, s.ID})
	f.changed = true
	return true
}

func (f *follower) remove(key string) {
	if n, ok := f.current[key]; ok {
		delete(f.entries[n.kind], n.id)
		f.changed = true
	}
	delete(f.current, key)
	delete(f.obsolete, key)
	delete(f.skipped, key)
}

func (f *follower) CaughtUp() {
	s := f.store
	s.mu.Lock()
	if !s.loaded {
		s.noteLost(f.entries)
	}
	s.shown, s.loaded, s.skipped = f.entries, true, len(f.skipped)
	s.mu.Unlock()
	if f.changed {
		f.changed = false
		s.changes.Notify()
	}
}

// removable returns the keys that compaction may remove. Deletions come last, so that no older version outlives one.
func (f *follower) removable(now time.Time) (keys []string) {
	for key := range f.obsolete {
		keys = append(keys, key)
	}
	for _, kind := range f.entries {
		for _, e := range kind {
			if e.deleted && now.Sub(e.edited) > deletedKept {
				keys = append(keys, e.key)
			}
		}
	}
	return keys
}

package framed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/core/serde"
	"sluice/core/serde/language"
)

const (
	// cacheBytes is the text of cached schemas above which those that were not used for idleTime are dropped. Schemas
	// in use are kept even then, because consumers decode a record some time after they have loaded its schema.
	cacheBytes = 8 << 20
	idleTime   = 10 * time.Minute
	// failuresMax limits the ids that are remembered as unusable. Binary payloads can seem to name any number of them.
	failuresMax = 10_000
	// failureTime is how long such an id is not asked for again. It may be imported, or an ACL may be granted.
	failureTime = 30 * time.Second
)

// Decoder decodes with the schemas of one registry, which it caches. It is safe for concurrent use.
type Decoder struct {
	source Source

	mu       sync.Mutex
	schemas  map[serde.ID]*entry
	bytes    int
	swept    time.Time
	failures map[serde.ID]failure
}

type entry struct {
	schema serde.Schema
	number int32 // of a schema that was fetched by GUID: 0 until Numbered asks, and -1 if the registry does not say
	bytes  int
	used   time.Time
}

type failure struct {
	err error
	at  time.Time
}

// New returns a Decoder with an empty cache.
func New(source Source) *Decoder {
	return &Decoder{source: source, schemas: map[serde.ID]*entry{}, failures: map[serde.ID]failure{}}
}

// cached returns the last result of Schema.
func (d *Decoder) cached(id serde.ID) (serde.Schema, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.schemas[id]; e != nil {
		return e.schema, nil
	}
	if f, ok := d.failures[id]; ok {
		return nil, f.err
	}
	return nil, fmt.Errorf("schema %s is not loaded: %w", id, payload.ErrSchemaUnavailable)
}

// Schema returns a schema from the cache or from the registry. An error that wraps payload.ErrSchemaUnavailable is
// temporary.
func (d *Decoder) Schema(ctx context.Context, id serde.ID) (serde.Schema, error) {
	now := time.Now()
	d.mu.Lock()
	e, f := d.schemas[id], d.failures[id]
	if e != nil {
		e.used = now
	}
	d.mu.Unlock()
	switch {
	case e != nil:
		return e.schema, nil
	case f.err != nil && now.Sub(f.at) < failureTime:
		return nil, f.err
	}
	e, err := d.fetch(ctx, id)
	if !errors.Is(err, payload.ErrSchemaUnavailable) {
		e = d.store(id, e, err)
	}
	if err != nil {
		return nil, err
	}
	return e.schema, nil
}

// numberSource is a Source that can translate a GUID.
type numberSource interface {
	NumberOf(ctx context.Context, id serde.ID) (int32, error)
}

// Numbered returns the numeric form of the id of a loaded schema, or the id itself if the registry has none. An error
// wraps payload.ErrSchemaUnavailable.
func (d *Decoder) Numbered(ctx context.Context, id serde.ID) (serde.ID, error) {
	source, ok := d.source.(numberSource)
	if id.Number != 0 || !ok {
		return id, nil
	}
	d.mu.Lock()
	e := cmp.Or(d.schemas[id], &entry{})
	number := e.number
	d.mu.Unlock()
	if number == 0 {
		var err error
		if number, err = source.NumberOf(ctx, id); isFinal(err) {
			number = -1
		} else if err != nil {
			return id, fmt.Errorf("fetch the numeric id of schema %s: %w: %w", id, payload.ErrSchemaUnavailable, err)
		}
		d.mu.Lock()
		e.number = number
		d.mu.Unlock()
	}
	if number <= 0 {
		return id, nil
	}
	return serde.ID{Number: number}, nil
}

func isFinal(err error) bool { return errors.Is(err, ErrNotFound) || errors.Is(err, ErrDenied) }

// unknownError is payload.ErrSchemaUnknown with the reason as its text.
type unknownError struct{ error }

func (e unknownError) Unwrap() []error { return []error{e.error, payload.ErrSchemaUnknown} }

func (d *Decoder) fetch(ctx context.Context, id serde.ID) (*entry, error) {
	e := &entry{}
	count := func(definition serde.Definition, err error) (serde.Definition, error) {
		if e.bytes += len(definition.Text); err != nil && !isFinal(err) {
			err = fmt.Errorf("%w: %w", payload.ErrSchemaUnavailable, err)
		}
		return definition, err
	}
	definition, err := count(d.source.ByID(ctx, id))
	if isFinal(err) {
		return nil, unknownError{fmt.Errorf("the payload appears to begin with the id of schema %s, but %w", id, err)}
	}
	if err == nil {
		e.schema, err = language.Parse(definition, func(ref serde.Reference) (serde.Definition, error) {
			return count(d.source.ByReference(ctx, ref))
		})
	}
	if err != nil {
		return nil, fmt.Errorf("fetch schema %s: %w", id, err)
	}
	return e, nil
}

// store caches the result of a fetch. It returns the entry that applies, which another goroutine may have stored first.
func (d *Decoder) store(id serde.ID, e *entry, err error) *entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if err != nil {
		if len(d.failures) >= failuresMax {
			clear(d.failures)
		}
		d.failures[id] = failure{err, now}
		return nil
	}
	if first := d.schemas[id]; first != nil {
		return first
	}
	delete(d.failures, id)
	e.used, d.schemas[id], d.bytes = now, e, d.bytes+e.bytes
	if d.bytes > cacheBytes && now.Sub(d.swept) >= idleTime/10 {
		d.swept = now
		maps.DeleteFunc(d.schemas, func(_ serde.ID, e *entry) bool {
			idle := now.Sub(e.used) >= idleTime
			if idle {
				d.bytes -= e.bytes
			}
			return idle
		})
	}
	return e
}

package schema

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"sluice/core/record"
)

// Position is how far a replica has read the registry's log.
type Position struct {
	Offset int64 `cbor:"1,keyasint"` // of the next record
	Epoch  int32 `cbor:"2,keyasint"` // the leader epoch of the record before it
}

// Chunk is a part of the registry's log.
type Chunk struct {
	// Restart is set if the log does not continue at the requested position, because it was cut or lost. Batches then
	// begin at the start of the log.
	Restart bool   `cbor:"1,keyasint"`
	Batches []byte `cbor:"2,keyasint"`
	More    bool   `cbor:"3,keyasint"` // the log has further committed records
}

// Fetch reads the log from a position. The result includes everything that was committed before the call, or has More.
type Fetch func(context.Context, Position) (Chunk, error)

// Replica is a node's copy of the registry's state. It is safe for concurrent use.
type Replica struct {
	fetch   Fetch
	started atomic.Uint64 // the number of catch-ups that have begun

	turn     chan struct{} // held during a catch-up; it guards the next three fields
	finished uint64        // the number of the last catch-up that succeeded
	position Position
	loading  *State // replaces the state when it reaches the end of the log

	mu struct {
		sync.RWMutex
		state *State
	}
}

// NewReplica returns an empty replica.
func NewReplica(fetch Fetch) *Replica {
	r := &Replica{fetch: fetch, turn: make(chan struct{}, 1), loading: NewState()}
	r.mu.state = NewState()
	return r
}

// Read calls fn with the state, which may be out of date. fn must not block or keep the state.
func (r *Replica) Read(fn func(*State) error) error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return fn(r.mu.state)
}

// Used reports whether Sync has been called.
func (r *Replica) Used() bool { return r.started.Load() > 0 }

// Sync returns nil once the replica has everything that was committed before the call. Concurrent calls share a
// catch-up.
func (r *Replica) Sync(ctx context.Context) error {
	before := r.started.Load()
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.finished > before {
		return nil
	}
	number := r.started.Add(1)
	for more := true; more; {
		chunk, err := r.fetch(ctx, r.position)
		if err == nil {
			err = r.add(chunk)
		}
		if err != nil {
			return err
		}
		more = chunk.More
	}
	r.finished = number
	return nil
}

// add applies a chunk. A log that was cut begins inside a snapshot, and describes a valid state only at its end, so
// readers keep the previous state until then.
func (r *Replica) add(chunk Chunk) error {
	changes, last, err := decodeBatches(chunk.Batches)
	if err != nil {
		return fmt.Errorf("read the schema registry's log at offset %d: %w", r.position.Offset, err)
	}
	if chunk.Restart {
		r.loading, r.position = NewState(), Position{}
	}
	if last != nil {
		r.position = Position{last.NextOffset(), last.LeaderEpoch()}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	target := r.mu.state
	if r.loading != nil {
		target = r.loading
	}
	for _, c := range changes {
		target.apply(c)
	}
	if !chunk.More {
		r.mu.state, r.loading = target, nil
	}
	return nil
}

// decodeBatches skips invalid records, which the coordinator counts.
func decodeBatches(batches []byte) (changes []change, last record.Batch, err error) {
	for len(batches) > 0 && err == nil {
		if last, batches, err = record.Next(batches); err != nil {
			break
		}
		err = last.Each(func(r record.Record) error {
			if c, err := decode(r.Key, r.Value); err == nil {
				changes = append(changes, c)
			}
			return nil
		})
	}
	return changes, last, err
}

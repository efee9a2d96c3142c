// Package iceberg keeps Apache Iceberg tables (format version 2) in an object store.
//
// One pointer file names the current state of all tables in a location, and holds a state of the caller's own. One
// compare-and-swap commits both, so several processes may write. No file that the pointer names is ever deleted,
// whatever the clocks show. Every metadata file has a checksum and a second copy.
//
// The package does not read or write Parquet, and does not open tables that other programs have written. DESIGN.md has
// the invariants, and FORMAT.md the files.
package iceberg

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"sluice/core/objstore"
)

var (
	// ErrDamaged matches a data file that is missing or corrupt, and metadata of which no intact copy exists.
	ErrDamaged = errors.New("the file is missing or corrupt")
	// ErrGone means that a transaction removes or updates a file that the table no longer lists, or adds a partition
	// that overlaps another.
	ErrGone = errors.New("another commit has removed the file")
	// ErrStale means that a transaction adds a file that may have been deleted as an orphan. Write it again.
	ErrStale = errors.New("the file was written too long before its commit")
	// ErrUnknown means that a commit may have succeeded, or may still succeed. A later Refresh shows the result.
	ErrUnknown = errors.New("the result of the commit is unknown")
	// ErrNewer means that a later release has written the pointer.
	ErrNewer = errors.New("a newer release has written the tables: upgrade Sluice")

	errReadOnly = errors.New("the tables are open for reading only")
)

// cacheBytesDefault holds the manifests of about 15,000 data files.
const cacheBytesDefault = 16 << 20

// Options configures a Warehouse.
type Options struct {
	// ReadOnly prevents all writes, including repairs.
	ReadOnly bool
	// CacheBytes limits the memory for decoded manifests. Zero means 16 MiB.
	CacheBytes int
	// Repaired is called for a damaged metadata file that another copy makes up for. It must not call the Warehouse.
	// Damage that costs data is in Snapshot.Losses.
	Repaired func(name string, cause error)
}

// Warehouse is the tables in one location. It is safe for concurrent use.
type Warehouse struct {
	store    *objstore.Store
	location string // absolute, as other programs need it
	options  Options
	cache    *cache

	// turn is held while the pointer is read or written, and guards the fields below it.
	turn        chan struct{}
	version     objstore.Version // of the pointer file
	recovered   bool             // the pointer file is damaged, and the next commit replaces it
	swapChecked bool

	mu struct {
		sync.Mutex
		current *pointer
		seen    []sighting         // oldest first
		pins    map[*Snapshot]bool // open snapshots
		pending map[string]upload  // data files that are neither committed nor discarded
	}
}

// sighting records when this process first saw a commit. Grace times use it instead of the writer's clock.
type sighting struct {
	sequence int64
	at       time.Time
}

// sightingsMax limits memory when nothing expires. Dropping sightings only lengthens a grace time.
const sightingsMax = 4096

// Open reads the pointer, and writes nothing. An empty location has no tables. Damage is not an error.
func Open(ctx context.Context, store *objstore.Store, o Options) (*Warehouse, error) {
	w := &Warehouse{store: store, location: strings.TrimRight(store.String(), "/"), options: o,
		cache: newCache(cmp.Or(o.CacheBytes, cacheBytesDefault)), turn: make(chan struct{}, 1)}
	w.mu.pins, w.mu.pending = map[*Snapshot]bool{}, map[string]upload{}
	if !isBucket(w.location) {
		dir, err := filepath.Abs(store.String())
		if err != nil {
			return nil, err
		}
		w.location, w.swapChecked = filepath.ToSlash(dir), true
	}
	if err := w.Refresh(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

// Refresh reads the pointer, so that new snapshots include the commits of other processes.
func (w *Warehouse) Refresh(ctx context.Context) error {
	if err := w.lock(ctx); err != nil {
		return err
	}
	defer w.unlock()
	return w.load(ctx)
}

func (w *Warehouse) lock(ctx context.Context) error {
	select {
	case w.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (w *Warehouse) unlock() { <-w.turn }

func (w *Warehouse) current() *pointer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.current
}

// adopt makes p the state that new snapshots see.
func (w *Warehouse) adopt(p *pointer) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.mu.current
	w.mu.current = p
	if old != nil && old.id() == p.id() {
		return
	}
	if old != nil && p.Sequence <= old.Sequence { // restored or recovered: the numbers are used again
		w.mu.seen = nil
	}
	if len(w.mu.seen) == sightingsMax {
		for i := range sightingsMax / 2 {
			w.mu.seen[i] = w.mu.seen[2*i]
		}
		w.mu.seen = w.mu.seen[:sightingsMax/2]
	}
	w.mu.seen = append(w.mu.seen, sighting{p.Sequence, time.Now()})
}

func (w *Warehouse) repaired(name string, cause error) {
	if w.options.Repaired != nil {
		w.options.Repaired(name, cause)
	}
}

// Usage is the size of the files in a location, apart from data files that are not committed yet.
type Usage struct {
	Data     int64 // the data files of the tables
	Metadata int64
	Expiring int64 // replaced files that Expire has not deleted yet
	Stray    int64 // other files, as of the last Collect
}

// Total is the sum of all parts.
func (u Usage) Total() int64 { return u.Data + u.Metadata + u.Expiring + u.Stray }

// Usage returns the size of the location without accessing it.
func (w *Warehouse) Usage() Usage {
	p := w.current()
	u := Usage{Metadata: 2 * p.size, Stray: p.Stray}
	for _, t := range p.Tables {
		u.Data += t.head().Bytes
		u.Metadata += 2*(t.head().ManifestBytes+t.head().ListBytes) + t.Published.Bytes + int64(len(t.hint()))
	}
	for _, f := range p.Trash {
		u.Expiring += f.total()
	}
	return u
}

package tier

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/commitlog"
	"sluice/core/objstore"
)

const (
	// DefaultCacheBytes lets about four consumers read ahead at the same time.
	DefaultCacheBytes = 128 << 20
	// trailerShare of the cache is for indexes and pages, so that blocks cannot evict them.
	trailerShare = 8

	// A request may take requestTimeout, and a second more for each slowestRate bytes.
	requestTimeout = 15 * time.Second
	slowestRate    = 64 << 10
	// abandonAfter is how long a cancelled request may clean up. A hung network file system ignores the cancellation.
	abandonAfter = time.Second
	// requestsMax limits the requests in progress, including the abandoned ones.
	requestsMax = 128

	// deleteDelay is the number of intervals between the announcement of a deletion and the deletion. Another cluster
	// that uses the objects checks their head once in each interval.
	deleteDelay = 3
)

// Options configure a Store. Only Objects is required for Find.
type Options struct {
	Objects *objstore.Store
	Cluster func() string // its id
	// Interval is the time between two checks of a partition's retention and head.
	Interval   time.Duration
	CacheBytes int64
	// PaceUpload and PaceDownload wait until so many bytes may be transferred. Nil means no limit.
	PaceUpload, PaceDownload func(ctx context.Context, bytes int64) error
	// ScrubBytesPerSecond limits the background verification of checksums. A negative rate turns it off.
	ScrubBytesPerSecond int64
	Logger              *slog.Logger
}

// Store is a node's access to the object store.
type Store struct {
	o                Options
	log              *slog.Logger
	requests         chan struct{}
	blocks, trailers *cache
	lookups          lookups
	tasks            tasks
	alive            time.Time // when Probe last wrote the cluster's sign of life

	metrics                                                  *metrics.Set
	uploaded, uploadedBytes, downloadedBytes, deleted, forks *metrics.Counter
	readErrors, healed, scrubbed                             *metrics.Counter

	mu struct {
		sync.Mutex
		health Health
		warned time.Time // of a failed read
		damage map[Place]damage
		// suspects has an offset that a reader could not read, until the partition's keeper takes it.
		suspects map[Place]int64
		reserved time.Time // the end of the last turn of a scrub
	}
}

// New returns a store. It sends no request, and its readers wait until Run is called.
func New(o Options) *Store {
	unlimited := func(context.Context, int64) error { return nil }
	if o.PaceUpload == nil {
		o.PaceUpload = unlimited
	}
	if o.PaceDownload == nil {
		o.PaceDownload = unlimited
	}
	o.CacheBytes = cmp.Or(o.CacheBytes, DefaultCacheBytes)
	o.ScrubBytesPerSecond = cmp.Or(o.ScrubBytesPerSecond, DefaultScrubBytesPerSecond)
	m := metrics.NewSet()
	s := &Store{
		o: o, log: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), requests: make(chan struct{}, requestsMax),
		metrics:         m,
		uploaded:        m.NewCounter("sluice_tier_uploaded_segments_total"),
		uploadedBytes:   m.NewCounter("sluice_tier_uploaded_bytes_total"),
		downloadedBytes: m.NewCounter("sluice_tier_downloaded_bytes_total"),
		deleted:         m.NewCounter("sluice_tier_deleted_objects_total"),
		forks:           m.NewCounter("sluice_tier_conflicts_total"),
		readErrors:      m.NewCounter("sluice_tier_read_errors_total"),
		healed:          m.NewCounter("sluice_tier_healed_segments_total"),
		scrubbed:        m.NewCounter("sluice_tier_scrubbed_bytes_total"),
	}
	s.mu.damage, s.mu.suspects = make(map[Place]damage), make(map[Place]int64)
	s.tasks.start = make(chan func(context.Context), lookupsMax+2*loadsMax)
	s.trailers = newCache(o.CacheBytes/trailerShare, &s.tasks, s.readFailed)
	s.blocks = newCache(o.CacheBytes-o.CacheBytes/trailerShare, &s.tasks, s.readFailed)
	s.lookups.tasks, s.lookups.blocks, s.lookups.mu.all = &s.tasks, s.blocks, make(map[question]*lookup)
	m.NewGauge("sluice_tier_cache_bytes", func() float64 { return float64(s.blocks.size() + s.trailers.size()) })
	m.NewGauge("sluice_tier_store_failing", func() float64 { return float64(min(1, len(s.Health().Problem))) })
	return s
}

// Run downloads for readers until ctx ends.
func (s *Store) Run(ctx context.Context) {
	s.tasks.run(ctx, func() bool {
		busy := s.lookups.expire()
		s.trailers.expire()
		s.blocks.expire()
		return busy
	})
}

// WritePrometheus writes the store's metrics.
func (s *Store) WritePrometheus(w io.Writer) { s.metrics.WritePrometheus(w) }

func (s *Store) String() string { return s.o.Objects.String() }

// readFailed counts a failed download, and logs at most one in a minute.
func (s *Store) readFailed(err error) {
	s.readErrors.Inc()
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.mu.warned) >= time.Minute {
		s.mu.warned = time.Now()
		s.log.Warn("cannot read from tiered storage", "err", err)
	}
}

func timeoutFor(bytes int64) time.Duration {
	return requestTimeout + time.Duration(bytes/slowestRate)*time.Second
}

// request runs one operation of the store, and returns when the timeout expires even if the operation does not. The
// operation may extend the timeout when it makes progress.
func request[T any](ctx context.Context, s *Store, operation string, timeout time.Duration,
	run func(ctx context.Context, timeout *time.Timer) (T, error)) (zero T, err error) {
	s.metrics.GetOrCreateCounter(`sluice_tier_requests_total{operation="` + operation + `"}`).Inc()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("a %s request to %s timed out", operation, s)) })
	defer timer.Stop()
	select {
	case s.requests <- struct{}{}:
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
	var value T
	var failure error
	done := make(chan struct{})
	go func() {
		value, failure = run(ctx, timer)
		<-s.requests
		close(done)
	}()
	select {
	case <-done:
		if ctx.Err() == nil {
			return value, failure
		}
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-time.After(abandonAfter):
	}
	return zero, context.Cause(ctx)
}

// ErrUnreadable is returned for an object that is missing or has other contents than were written.
var ErrUnreadable = fmt.Errorf("%w in tiered storage", commitlog.ErrCorrupt)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s *Store) errMissing(name string) error {
	return fmt.Errorf("%w: %s is missing from %s", ErrUnreadable, name, s)
}

// read returns a range of an object, which must have the checksum crc.
func (s *Store) read(ctx context.Context, name string, position, length int64, crc uint32) ([]byte, error) {
	data, err := s.readUnverified(ctx, name, position, length)
	if err == nil && crc32.Checksum(data, castagnoli) != crc {
		return nil, fmt.Errorf("%w: %s in %s has a wrong checksum at byte %d", ErrUnreadable, name, s, position)
	}
	return data, err
}

func (s *Store) readUnverified(ctx context.Context, name string, position, length int64) ([]byte, error) {
	data, err := request(ctx, s, "get", timeoutFor(length), func(ctx context.Context, _ *time.Timer) ([]byte, error) {
		data := newBuffer(length)
		n, err := s.o.Objects.ReadAt(ctx, name, data, position)
		s.downloadedBytes.Add(n)
		return data, err
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, s.errMissing(name)
	case err == io.EOF: //nolint:errorlint // a wrapped one is a broken connection
		return nil, fmt.Errorf("%w: %s in %s ends before byte %d", ErrUnreadable, name, s, position+length)
	case err != nil:
		return nil, err
	}
	return data, nil
}

// write stores the contents of r, which has about size bytes.
func (s *Store) write(ctx context.Context, name string, size int64, r io.Reader) error {
	const partBytes = 8 << 20 // objstore sends so much between two reads
	timeout := timeoutFor(min(size, partBytes))
	n, err := request(ctx, s, "put", timeout, func(ctx context.Context, timer *time.Timer) (int64, error) {
		return s.o.Objects.Upload(ctx, name, readerFunc(func(p []byte) (int, error) {
			timer.Stop() // reading may wait for the rate limit
			defer timer.Reset(timeout)
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			return r.Read(p)
		}))
	})
	s.uploadedBytes.AddInt64(n)
	return err
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// exists returns ErrUnreadable unless the store has an object of the right size for an extent.
func (s *Store) exists(ctx context.Context, at Place, e Extent) error {
	name, want := at.object(e), e.trailerAt()+e.TrailerBytes
	size, err := s.size(ctx, name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.errMissing(name)
	case err == nil && size != want:
		return fmt.Errorf("%w: %s in %s has %d bytes instead of %d", ErrUnreadable, name, s, size, want)
	}
	return err
}

func (s *Store) size(ctx context.Context, name string) (int64, error) {
	return request(ctx, s, "head", requestTimeout, func(ctx context.Context, _ *time.Timer) (int64, error) {
		return s.o.Objects.Size(ctx, name)
	})
}

func (s *Store) remove(ctx context.Context, name string) error {
	_, err := request(ctx, s, "delete", requestTimeout, func(ctx context.Context, _ *time.Timer) (struct{}, error) {
		return struct{}{}, s.o.Objects.Remove(ctx, name)
	})
	return err
}

// list visits the files below a directory until visit returns an error, and returns that.
func (s *Store) list(ctx context.Context, dir string, visit func(ctx context.Context, name string) error) error {
	return s.listSizes(ctx, dir, func(ctx context.Context, name string, _ int64) error { return visit(ctx, name) })
}

func (s *Store) listSizes(ctx context.Context, dir string, visit func(context.Context, string, int64) error) error {
	_, err := request(ctx, s, "list", requestTimeout, func(ctx context.Context, timer *time.Timer) (struct{}, error) {
		for o, err := range s.o.Objects.AllFiles(ctx, dir) {
			if timer.Stop(); err == nil {
				err = visit(ctx, o.Name, o.Size)
			}
			if err != nil {
				return struct{}{}, err
			}
			timer.Reset(requestTimeout)
		}
		return struct{}{}, nil
	})
	return err
}

// versioned is a small file that is replaced by compare-and-swap.
type versioned struct {
	data    []byte
	version objstore.Version
}

func (s *Store) load(ctx context.Context, name string) (versioned, error) {
	return request(ctx, s, "get", requestTimeout, func(ctx context.Context, _ *time.Timer) (f versioned, err error) {
		f.data, f.version, err = s.o.Objects.Load(ctx, name)
		return f, err
	})
}

// swap replaces a file that has the version of f. A store without conditional writes gets a plain one.
func (s *Store) swap(ctx context.Context, name string, f versioned) error {
	timeout := timeoutFor(int64(len(f.data)))
	_, err := request(ctx, s, "put", timeout, func(ctx context.Context, _ *time.Timer) (struct{}, error) {
		err := s.o.Objects.Swap(ctx, name, f.data, f.version)
		if errors.Is(err, objstore.ErrNoConditions) {
			_, err = s.o.Objects.Upload(ctx, name, bytes.NewReader(f.data))
		}
		return struct{}{}, err
	})
	return err
}

package documents

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

// ioTimeout limits one read or write, so that it cannot block the others.
const ioTimeout = 15 * time.Second

var errLoading = errors.New("topic " + systopic.Documents + " is not loaded yet")

// Store is a bridge's copy of the topic. It is safe for concurrent use.
type Store struct {
	decoders map[string]func([]byte) (any, error)
	logger   *slog.Logger
	changes  wait.Notifier

	// turn holds the client from Attach on, while nothing reads or writes. Its taker owns the follower.
	turn     chan *kgo.Client
	follower follower

	mu      sync.RWMutex
	shown   entries
	loaded  bool
	skipped int
	failure error         // of the last read
	lost    map[name]bool // shown before the topic was deleted or restored, and not written since
	lostAt  time.Time
}

// New returns an empty store. Package state keeps it current.
func New(logger *slog.Logger) *Store {
	s := &Store{decoders: map[string]func([]byte) (any, error){}, turn: make(chan *kgo.Client, 1), logger: logger}
	s.follower.store = s
	s.follower.Reset("")
	return s
}

// Attach gives the store the client for Refresh and for edits, which wait until then.
func (s *Store) Attach(client *kgo.Client) { s.turn <- client }

// Read is Refresh with another client.
func (s *Store) Read(ctx context.Context, client *kgo.Client) error {
	return s.inTurn(ctx, func(ctx context.Context, _ *kgo.Client) error { return s.read(ctx, client) })
}

// Ready returns nil if the copy is whole, even if the core is now unreachable. Otherwise, whatever admits a user or
// commands a device must not rely on it, and an empty list does not mean that there are no documents.
func (s *Store) Ready() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.loaded {
		return nil
	}
	if s.failure != nil {
		return errors.New(s.failure.Error()) // a denial of the bridge is not one of its user
	}
	return errLoading
}

// Changed returns a channel that is closed when a document has changed, or the topic has been loaded.
func (s *Store) Changed() <-chan struct{} { return s.changes.Wait() }

// Problem returns why documents are missing from the copy.
func (s *Store) Problem() error {
	if n := s.Skipped(); n > 0 {
		return fmt.Errorf("%d records of topic %s are invalid or from a newer release, and are ignored",
			n, systopic.Documents)
	}
	return s.loss()
}

// Skipped returns the number of records that cannot be read.
func (s *Store) Skipped() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.skipped
}

// Refresh reads the topic to its end, so that the copy includes every edit that has succeeded.
func (s *Store) Refresh(ctx context.Context) error { return s.inTurn(ctx, s.read) }

func (s *Store) inTurn(ctx context.Context, do func(context.Context, *kgo.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, ioTimeout)
	defer cancel()
	select {
	case client := <-s.turn:
		defer func() { s.turn <- client }()
		return do(ctx, client)
	case <-ctx.Done():
		return fmt.Errorf("wait for topic %s: %w", systopic.Documents, ctx.Err())
	}
}

func (s *Store) read(ctx context.Context, client *kgo.Client) error {
	err := topiclog.Refresh(ctx, client, systopic.Documents, &s.follower.position, &s.follower)
	if err != nil {
		err = fmt.Errorf("read topic %s: %w", systopic.Documents, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
	return err
}

// write replaces the version that r names, and sets the new version and its time in r.
func (s *Store) write(ctx context.Context, r *stored, limit int) error {
	return s.inTurn(ctx, func(ctx context.Context, client *kgo.Client) error {
		if err := s.read(ctx, client); err != nil {
			return err
		}
		record, err := s.follower.propose(r, limit)
		if err != nil || isDryRun(ctx) {
			return err
		}
		won, err := topiclog.WriteVersions(ctx, client, &s.follower.position, &s.follower, record)
		if err == nil && !won[0] {
			return ErrConflict
		}
		return err
	})
}

// propose returns the record of an edit, unless the copy shows that it would fail.
func (f *follower) propose(r *stored, limit int) (*kgo.Record, error) {
	old, seen := f.entries[r.Kind][r.ID], int64(0)
	if old.value != nil {
		seen = old.version
	}
	if r.Version != seen {
		return nil, ErrConflict
	}
	if seen == 0 {
		count := 0
		for _, e := range f.entries[r.Kind] {
			if !e.deleted {
				count++
			}
		}
		if count >= limit {
			return nil, fmt.Errorf("%w: there are %d already, which is the limit: delete some", ErrInvalid, count)
		}
	}
	r.Format, r.Version, r.Edited = formatVersion, old.version+1, time.Now().UTC().Truncate(time.Millisecond)
	value, err := json.Marshal(r)
	key := topiclog.VersionKey(r.Kind+"/"+r.ID, r.Version)
	return &kgo.Record{Topic: systopic.Documents, Key: key, Value: value}, err
}

package documents

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/internal/idle"
	"sluice/bridge/internal/inspector"
	"sluice/bridge/topics"
	"sluice/core/leader"
	"sluice/core/systopic"
	"sluice/core/topiclog"
	"sluice/core/wait"
)

const (
	// readInterval is how soon an edit on another bridge applies.
	readInterval = time.Second
	// deniedInterval is long, because each denial leaves an entry in the audit log.
	deniedInterval = time.Minute
	// ioTimeout limits one read or write, so that it cannot block the others.
	ioTimeout = 15 * time.Second
)

var errLoading = errors.New("topic " + systopic.Documents + " is not loaded yet")

// Store is a bridge's copy of the topic. It is safe for concurrent use.
type Store struct {
	// Inspector, if set before Run, is the shared client with which Run polls the topic.
	Inspector *kgo.Client

	decoders map[string]func([]byte) (any, error)
	source   health.Monitor
	changes  wait.Notifier

	// turn holds the client while Run is running and nothing reads or writes. Its taker owns the follower.
	turn     chan *kgo.Client
	follower follower

	mu      sync.RWMutex
	shown   entries
	loaded  bool
	skipped int
}

// New returns an empty store. Run loads it.
func New(logger *slog.Logger) *Store {
	s := &Store{decoders: map[string]func([]byte) (any, error){}, turn: make(chan *kgo.Client, 1)}
	s.source.Name, s.source.Logger, s.follower.store = "documents", logger, s
	s.follower.Reset("")
	return s
}

// Run keeps the copy current until ctx ends. Edits work only meanwhile.
func (s *Store) Run(ctx context.Context, client *kgo.Client) {
	s.turn <- client
	defer func() { <-s.turn }()
	for {
		err := s.inTurn(ctx, func(ctx context.Context, own *kgo.Client) error {
			return inspector.Read(ctx, s.Inspector, own, s.read)
		})
		if ctx.Err() != nil {
			return
		}
		s.source.Set(err)
		if health.Denied(err) {
			wait.Sleep(ctx, deniedInterval)
		} else {
			wait.Sleep(ctx, idle.Align(readInterval))
		}
	}
}

// Ready returns nil if the copy is whole, even if the core is now unreachable. Otherwise, whatever admits a user or
// commands a device must not rely on it, and an empty list does not mean that there are no documents.
func (s *Store) Ready() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.loaded {
		return nil
	}
	if cause := s.source.State().Cause; cause != "" {
		return errors.New(cause)
	}
	return errLoading
}

// Changed returns a channel that is closed when a document has changed, or the topic has been loaded.
func (s *Store) Changed() <-chan struct{} { return s.changes.Wait() }

// Problem returns why documents are missing or out of date.
func (s *Store) Problem() error {
	if n := s.Skipped(); n > 0 {
		return errors.Join(s.source.Err(), fmt.Errorf("%d records of topic %s are invalid or from a newer release, "+
			"and are ignored", n, systopic.Documents))
	}
	return s.source.Err()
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
	if err := topiclog.Refresh(ctx, client, systopic.Documents, &s.follower.position, &s.follower); err != nil {
		return fmt.Errorf("read topic %s: %w", systopic.Documents, err)
	}
	return nil
}

// write replaces the version that r names, and sets the new version and its time in r.
func (s *Store) write(ctx context.Context, r *stored, limit int) error {
	return s.inTurn(ctx, func(ctx context.Context, client *kgo.Client) error {
		if err := s.read(ctx, client); err != nil {
			return err
		}
		record, err := s.follower.propose(r, limit)
		if err != nil {
			return err
		}
		if len(s.follower.position.Offsets) == 0 {
			if err := topics.Create(ctx, kadm.NewClient(client), systopic.Documents); err != nil {
				return err
			}
			client.PurgeTopicsFromProducing(systopic.Documents) // the client may know an earlier topic with this name
		}
		if err := s.append(ctx, client, record); err != nil {
			return err
		}
		var tombstones []*kgo.Record
		for _, key := range s.follower.removable(time.Now()) {
			tombstones = append(tombstones, &kgo.Record{Topic: systopic.Documents, Key: []byte(key)})
		}
		_ = produce(ctx, client, tombstones...) // the next write repeats those that fail
		return nil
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
	// Each attempt has a key of its own, so that compaction never removes a winner in favour of a loser.
	key := fmt.Appendf(nil, "%s/%s/%d/%s", r.Kind, r.ID, r.Version, rand.Text()[:8])
	return &kgo.Record{Topic: systopic.Documents, Key: key, Value: value}, err
}

// append writes a record, and reads it back to find out whether it won.
func (s *Store) append(ctx context.Context, client *kgo.Client, record *kgo.Record) error {
	f := &s.follower
	f.awaited, f.won = string(record.Key), false
	if err := produce(ctx, client, record); err != nil {
		return err
	}
	if err := s.read(ctx, client); err != nil || f.won {
		return err
	}
	if len(f.position.Offsets) > 0 && f.position.Offsets[0] > record.Offset {
		return ErrConflict
	}
	return fmt.Errorf("the record written to topic %s cannot be read back: "+
		"it has an open transaction, or was recreated", systopic.Documents)
}

func produce(ctx context.Context, client *kgo.Client, records ...*kgo.Record) error {
	if len(records) == 0 {
		return nil
	}
	err := leader.ProduceSync(ctx, client, records...).FirstErr()
	if errors.Is(err, kerr.UnknownTopicID) {
		client.PurgeTopicsFromProducing(systopic.Documents) // it was recreated
	}
	if err != nil {
		return fmt.Errorf("write to topic %s: %w", systopic.Documents, err)
	}
	return nil
}

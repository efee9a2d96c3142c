package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path"
	"time"

	"sluice/core/objstore"
)

// Health is the result of the last probe.
type Health struct {
	// ID is a random value that the cluster keeps in the store. Nodes that read different ones do not share a store.
	// It is empty until it has been read.
	ID      string
	Problem string
}

// Health returns the result of the last probe.
func (s *Store) Health() Health {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.health
}

// damage is a missing or corrupt object that a reader has met.
type damage struct {
	err  error
	when time.Time
}

func (s *Store) noteDamage(at Place, err error) {
	if errors.Is(err, ErrUnreadable) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.damage[at] = damage{err, time.Now()}
	}
}

func (s *Store) noteSuspect(at Place, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.suspects[at] = offset
}

func (s *Store) takeSuspect(at Place) (offset int64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, ok = s.mu.suspects[at]
	delete(s.mu.suspects, at)
	return offset, ok
}

// Damage returns the error of a read that has met a missing or corrupt object of a partition within the last interval.
// A blocked consumer keeps renewing it.
func (s *Store) Damage(topic [16]byte, index int32) error {
	at := s.place(topic, index)
	s.mu.Lock()
	defer s.mu.Unlock()
	if d := s.mu.damage[at]; time.Since(d.when) < s.o.Interval {
		return d.err
	}
	return nil
}

// Probe reads the store's id, and checks that this node may write, read, list and delete. It calls show while a
// file exists that no copy of the store can have, so that other nodes can look for it with Sees. Calls must not
// overlap.
func (s *Store) Probe(ctx context.Context, node int32, show func(token ID, storeID string)) error {
	dir := path.Join(clustersDir, s.o.Cluster())
	id, err := s.identify(ctx, dir+"/id")
	if err == nil {
		token := newID()
		err = s.exercise(ctx, s.probeName(node, token), func() { show(token, id) })
	}
	if err == nil {
		err = s.signAlive(ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.mu.damage, func(_ Place, d damage) bool { return time.Since(d.when) >= s.o.Interval })
	if s.mu.health.Problem = Explain(err); id != "" {
		s.mu.health.ID = id
	}
	return err
}

// Explain returns the text of an error with its fix, or the empty string for nil.
func Explain(err error) string {
	if err == nil {
		return ""
	}
	if fix := objstore.Hint(err); fix != "" {
		return err.Error() + ": " + fix
	}
	return err.Error()
}

func (s *Store) identify(ctx context.Context, name string) (string, error) {
	f, err := s.load(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		err = s.swap(ctx, name, versioned{data: fmt.Appendf(nil, "%016x", newID())})
		if err == nil || errors.Is(err, objstore.ErrConflict) {
			f, err = s.load(ctx, name)
		}
	}
	if err != nil {
		return "", err
	}
	return objstore.Sum(f.data), nil
}

func (s *Store) probeName(node int32, token ID) string {
	return fmt.Sprintf("%s/%s/node-%d/probe-%016x", clustersDir, s.o.Cluster(), node, token)
}

// Sees reports whether the store has the file of another node's probe.
func (s *Store) Sees(ctx context.Context, node int32, token ID) (bool, error) {
	_, err := s.size(ctx, s.probeName(node, token))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

func aliveName(cluster string) string { return path.Join(clustersDir, cluster, "alive") }

// signAlive writes the time once in each interval, by which a restore tells a running cluster from a lost one.
func (s *Store) signAlive(ctx context.Context) error {
	if time.Since(s.alive) < s.o.Interval {
		return nil
	}
	now := time.Now()
	data := now.UTC().AppendFormat(nil, time.RFC3339)
	if err := s.write(ctx, aliveName(s.o.Cluster()), int64(len(data)), bytes.NewReader(data)); err != nil {
		return err
	}
	s.alive = now
	return nil
}

func (s *Store) exercise(ctx context.Context, name string, written func()) error {
	data := []byte("This file tests the permissions of a node.\n")
	if err := s.write(ctx, name, int64(len(data)), bytes.NewReader(data)); err != nil {
		return err
	}
	if _, err := s.read(ctx, name, 0, int64(len(data)), crc32.Checksum(data, castagnoli)); err != nil {
		return err
	}
	written()
	return s.list(ctx, path.Dir(name), s.remove)
}

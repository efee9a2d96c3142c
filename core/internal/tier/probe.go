package tier

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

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

// Probe reads the store's id, and checks that this node may write, read, list and delete.
func (s *Store) Probe(ctx context.Context, node int32) error {
	dir := path.Join(clustersDir, s.o.Cluster())
	id, err := s.identify(ctx, dir+"/id")
	if err == nil {
		err = s.exercise(ctx, fmt.Sprintf("%s/node-%d", dir, node))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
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

func (s *Store) exercise(ctx context.Context, dir string) error {
	name, data := dir+"/probe", []byte("This file tests the permissions of a node.\n")
	if err := s.write(ctx, name, int64(len(data)), bytes.NewReader(data)); err != nil {
		return err
	}
	if _, err := s.read(ctx, name, 0, int64(len(data)), crc32.Checksum(data, castagnoli)); err != nil {
		return err
	}
	return s.list(ctx, dir, s.remove)
}

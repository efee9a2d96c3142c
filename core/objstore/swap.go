package objstore

import (
	"context"
	"errors"
	"fmt"
)

// Version identifies the contents of a file. The empty Version means that the file does not exist.
type Version string

var (
	// ErrConflict is returned by Swap if the file does not have the expected version.
	ErrConflict = errors.New("another writer has changed the file since it was read")
	// ErrNoConditions means that a store cannot do a Swap.
	ErrNoConditions = errors.New("the object store does not support conditional writes (If-Match and If-None-Match)")
)

// Load returns the contents of a small file and their version. If it does not exist, the error matches fs.ErrNotExist.
func (s *Store) Load(ctx context.Context, name string) ([]byte, Version, error) {
	data, version, err := s.backend.load(ctx, name)
	if err == nil && version == "" {
		err = fmt.Errorf("%w: the response to a read has no ETag", errNotS3)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read %s from %s: %w", name, s.location, cause(err))
	}
	return data, version, nil
}

// Swap replaces a file if it still has the version old, and otherwise returns ErrConflict. Equal contents have equal
// versions, so a caller that must notice every change includes a unique value.
//
// An error does not prove that nothing was written. That includes ErrConflict: if a response is lost, the repeated
// request conflicts with the first one. Load the file to find out.
func (s *Store) Swap(ctx context.Context, name string, data []byte, old Version) error {
	err := errName
	if validName(name) {
		err = s.backend.swap(ctx, name, data, old)
	}
	if err != nil {
		return fmt.Errorf("write %s to %s: %w", name, s.location, cause(err))
	}
	return nil
}

// checkAttempts allows for other processes that check the same file.
const checkAttempts = 5

// CheckSwap returns ErrNoConditions for a store that rejects a correct Swap, or that accepts a wrong one, as some do
// without an error. It leaves a small file of this name. Several processes may call it at the same time.
func (s *Store) CheckSwap(ctx context.Context, name string) error {
	data := []byte("This file tests conditional writes.\n")
	if err := s.Swap(ctx, name, data, ""); err != nil && !errors.Is(err, ErrConflict) {
		return err
	}
	if err := s.checkCorrectSwap(ctx, name, data); err != nil { // first, because it finds the form of ETags
		return err
	}
	for _, wrong := range []Version{"", Version(Sum(nil))} {
		if err := s.Swap(ctx, name, data, wrong); err == nil {
			return fmt.Errorf("%s: %w", s.location, ErrNoConditions)
		} else if !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return nil
}

func (s *Store) checkCorrectSwap(ctx context.Context, name string, data []byte) error {
	for range checkAttempts {
		_, version, err := s.Load(ctx, name)
		if err == nil {
			err = s.Swap(ctx, name, data, version)
		}
		if !errors.Is(err, ErrConflict) {
			return err
		}
	}
	return fmt.Errorf("%s: %w: it rejects a write whose If-Match has the file's current ETag", s.location,
		ErrNoConditions)
}

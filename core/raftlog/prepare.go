package raftlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"time"

	"sluice/core/vfs"
)

// Files up to fillMax are filled with zeros: in a log that is written to in small pieces the shorter syncs (0.16 against 0.21 ms, measured with
// 4 KiB on ext4) are worth it. Larger ones belong to logs with much traffic, where writing everything twice costs more than it saves; their space is
// only reserved, and from their second life on they are as good as filled.
// zeroes is written and synced in pieces of fillBytes, fillPause apart, so that the entries' own syncs wait behind one piece at most. The logs of a cluster
// grow alike, and want their next files at the same moment.
const (
	fillMax   = 4 << 20
	fillBytes = 256 << 10
	fillPause = 20 * time.Millisecond
)

var zeroes = vfs.Aligned(fillBytes)

// Run prepares files ahead until ctx ends. An append to a file that is filled with zeros changes no
// metadata of the file system, so that its sync is one write; filling takes long and is done here.
// A failure is latched and returned.
func (s *Store) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.failed:
			return s.Err()
		case <-s.want:
			err := s.prepare()
			if errors.Is(err, syscall.ENOSPC) {
				s.waitForSpace(ctx, err)
			} else if err != nil {
				return s.latch(err)
			}
		}
	}
}

// spaceWait is how long Run waits before it asks a full disk again for the next file.
const spaceWait = time.Second

// waitForSpace keeps the wish for a file. The log goes on meanwhile: it fails only when it needs a file that it cannot
// have.
func (s *Store) waitForSpace(ctx context.Context, err error) {
	s.o.Logger.Warn("not enough disk space to preallocate the next raft log file", "err", err)
	t := time.NewTimer(spaceWait)
	defer t.Stop()
	select {
	case <-t.C:
		s.wake()
	case <-s.failed:
	case <-ctx.Done():
	}
}

// prepare makes the spare file, of the recycled one if there is one.
func (s *Store) prepare() error {
	s.preparing.Lock()
	defer s.preparing.Unlock()
	size, _ := s.nextSize()
	s.mu.Lock()
	if s.mu.spare != nil || s.mu.closed {
		s.mu.Unlock()
		return nil
	}
	var old *segment
	var small []*segment
	for old == nil && len(s.mu.recycle) > 0 {
		old, s.mu.recycle = s.mu.recycle[0], s.mu.recycle[1:]
		if old.size < size {
			small, old = append(small, old), nil
		}
	}
	s.mu.Unlock()
	for _, g := range small {
		if err := s.remove(g); err != nil {
			return err
		}
	}
	var spare *segment
	var err error
	if old == nil {
		spare, err = s.createFile(s.newLife(), size, true)
	} else {
		spare, err = s.rename(old)
	}
	if err != nil {
		return err
	}
	return s.offer(spare)
}

// offer publishes a spare. Its life must be above that of every file that is or will be written to before it: if a write did not wait for it
// and made a file of its own meanwhile, also one that is not synced yet, the spare takes another name.
func (s *Store) offer(spare *segment) error {
	for {
		s.mu.Lock()
		if s.mu.closed {
			s.mu.Unlock()
			return spare.file.Close()
		}
		late := spare.life < s.mu.newest
		if !late {
			s.mu.spare = spare
			s.mu.Unlock()
			return nil
		}
		s.mu.Unlock()
		var err error
		if spare, err = s.rename(spare); err != nil {
			return err
		}
	}
}

// rename gives a file a new life. What it holds carries the old one and no longer counts.
func (s *Store) rename(g *segment) (*segment, error) {
	life := s.newLife()
	if err := s.fs.Rename(s.path(g.life), s.path(life)); err != nil {
		return nil, fmt.Errorf("rename preallocated raft log file: %w", err)
	}
	if err := s.fs.SyncDir(s.dir); err != nil {
		return nil, fmt.Errorf("sync raft log directory: %w", err)
	}
	return &segment{file: g.file, life: life, size: g.size, made: g.made, end: fileHeaderBytes}, nil
}

// createFile makes a file whose name is synced, prepared (filled with zeros, or its space reserved) or empty.
func (s *Store) createFile(life uint64, size int64, fill bool) (*segment, error) {
	f, err := s.fs.Create(s.path(life))
	if err != nil {
		return nil, fmt.Errorf("create raft log file: %w", err)
	}
	g := &segment{file: vfs.Direct(f), life: life, size: size, end: fileHeaderBytes}
	switch {
	case fill && size <= fillMax:
		err = g.fill(s.hasTime)
	case fill:
		err = g.reserve()
	}
	if err == nil && fill {
		g.made = size
	}
	if err == nil {
		if err = s.fs.SyncDir(s.dir); err != nil {
			err = fmt.Errorf("sync raft log directory: %w", err)
		}
	}
	if err != nil {
		g.file.Close()
		return nil, errors.Join(err, s.removeUnused(life))
	}
	return g, nil
}

// removeUnused removes a file that could not be made: it may hold the last of the space.
func (s *Store) removeUnused(life uint64) error {
	if err := s.fs.Remove(s.path(life)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove unfinished raft log file: %w", err)
	}
	return nil
}

// reserve takes the file's space from the file system, so that a full disk shows here and not in the middle of an entry.
func (g *segment) reserve() error {
	if err := vfs.Allocate(g.file, g.size); err != nil {
		return fmt.Errorf("preallocate raft log file: %w", err)
	}
	if err := g.file.Sync(); err != nil {
		return fmt.Errorf("sync preallocated raft log file: %w", err)
	}
	return nil
}

// hasTime tells whether the active file has room enough that the next one may be filled slowly. One that is less than half full was begun
// because the spare came too late.
func (s *Store) hasTime() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	active := s.mu.segments[len(s.mu.segments)-1]
	return active.end > active.size/2 && active.end < active.size*3/4
}

// fill writes zeros, with pauses as long as slowly says so.
func (g *segment) fill(slowly func() bool) error {
	for off := int64(0); off < g.size; {
		n := min(fillBytes, g.size-off)
		if _, err := g.file.WriteAt(zeroes[:n], off); err != nil {
			return fmt.Errorf("fill raft log file with zeros: %w", err)
		}
		if off += n; off < g.size && !slowly() {
			continue
		}
		if err := g.file.Sync(); err != nil {
			return fmt.Errorf("sync zero-filled raft log file: %w", err)
		}
		if off < g.size {
			time.Sleep(fillPause)
		}
	}
	return nil
}

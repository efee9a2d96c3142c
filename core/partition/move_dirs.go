package partition

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"sluice/core/meta"
)

// openStage finds or makes the directory of a copy. Its name and its owner are durable when it returns.
func (d *Dirs) openStage(s *Stage) (path string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c := s.claim()
	if d.mu.stages[c] != nil {
		return "", fmt.Errorf("partition %s is already being copied to this node for a partition move", c.key)
	}
	for _, holder := range d.mu.claimed {
		if holder == c {
			return "", errTaken
		}
	}
	dir := ownDir(c, s.o.Name) + moveSuffix
	path = filepath.Join(d.root, dir)
	if owner, err := d.readMetadata(path); err != nil || owner != c {
		if err != nil && !errors.Is(err, errNoMetadata) {
			return "", err
		}
		if err := d.makeStage(path, c); err != nil {
			return "", err
		}
	}
	d.mu.stages[c] = s
	return path, nil
}

func (d *Dirs) makeStage(path string, c claim) error {
	if err := d.removeLocked(filepath.Base(path)); err != nil {
		return fmt.Errorf("empty stage: %w", err)
	}
	if err := d.fs.MkdirAll(path); err != nil {
		return fmt.Errorf("create staging directory: %w", err)
	}
	if err := d.writeMetadata(path, c); err != nil {
		return err
	}
	return syncMetadata(d.fs, path)
}

func (d *Dirs) closeStage(s *Stage) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := s.claim(); d.mu.stages[c] == s {
		delete(d.mu.stages, c)
	}
}

// Leftover is the directory of a copy that nobody has open.
type Leftover struct {
	Key   Key
	Shard meta.ShardID
	Move  uint64
	path  string
}

// Leftovers returns the copies that an earlier run has left. Those without a readable owner were
// never more than a name and are removed here.
func (d *Dirs) Leftovers() ([]Leftover, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	names, err := d.fs.List(d.root)
	if err != nil {
		return nil, fmt.Errorf("list data directory: %w", err)
	}
	var left []Leftover
	for _, name := range names {
		if !strings.HasSuffix(name, moveSuffix) {
			continue
		}
		path := filepath.Join(d.root, name)
		c, who, err := d.ownerOf(name)
		switch {
		case err != nil:
			return nil, err
		case who == remains:
			if err := d.removeLocked(name); err != nil {
				return nil, fmt.Errorf("remove the incomplete temporary directory of a partition move: %w", err)
			}
		case who == ofPartition && d.mu.stages[c] == nil:
			left = append(left, Leftover{Key: c.key, Shard: c.shard, Move: c.move, path: path})
		}
	}
	return left, nil
}

// RemoveLeftover removes a copy that the metadata no longer wants.
func (d *Dirs) RemoveLeftover(l Leftover) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.stages[claim{key: l.Key, shard: l.Shard, move: l.Move}] != nil {
		return nil
	}
	if err := d.removeLocked(filepath.Base(l.path)); err != nil {
		return fmt.Errorf("remove the temporary directory left over from a partition move: %w", err)
	}
	return nil
}

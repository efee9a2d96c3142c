package partition

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"sluice/core/meta"
)

// StrayKeep is how long a directory that was set aside is kept, counted by the process that has seen it: for a person who wants to see
// what a power cut has left. A clock that jumps does not shorten it.
const StrayKeep = 24 * time.Hour

// setAsideUnclaimed makes strays of a shard's directories that no open partition uses. A partition that a later log
// entry creates or moves here still finds its directory under that name.
func (d *Dirs) setAsideUnclaimed(shard meta.ShardID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	names, err := d.fs.List(d.root)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	var errs []error
	for _, name := range names {
		if d.isHeldOrSetAsideLocked(name) {
			continue
		}
		c, who, err := d.ownerOf(name)
		if err == nil && who == ofPartition && c.shard == shard && !d.isClaimedLocked(c) {
			n, _ := parseDirName(name)
			topic, _, _ := cutLast(n.plain, "-")
			err = d.renameLocked(name, ownDir(c, topic)+straySuffix)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// SetAsideRemains makes strays of the directories that have lost their partition.metadata and that no open partition
// uses. Call it only while every replica of this node is open, because one that opens may claim such a directory.
func (d *Dirs) SetAsideRemains() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	names, err := d.fs.List(d.root)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	var errs []error
	for _, name := range names {
		if d.isHeldOrSetAsideLocked(name) {
			continue
		}
		_, who, err := d.ownerOf(name)
		if err == nil && who == remains {
			// An empty directory bears no sign of being ours.
			if files, _ := d.fs.List(filepath.Join(d.root, name)); len(files) > 0 {
				err = d.renameLocked(name, name+unknownSuffix)
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (d *Dirs) isHeldOrSetAsideLocked(name string) bool {
	_, held := d.mu.claimed[name]
	return held || strings.HasSuffix(name, straySuffix) || strings.HasSuffix(name, deletedSuffix) ||
		strings.HasSuffix(name, moveSuffix)
}

// RemoveStrays deletes directories that were set aside and have been seen for StrayKeep by this process. A set may still
// want one of its own, as long as it has not been opened: needed tells so of a shard, and of all shards of this node where it is not known whose
// a directory is (known is false). It returns the names of those that are gone.
func (d *Dirs) RemoveStrays(now time.Time, needed func(shard meta.ShardID, known bool) bool) (removed []string, err error) {
	names, err := d.fs.List(d.root)
	if err != nil {
		return nil, fmt.Errorf("list data directory: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	seen := make(map[string]time.Time)
	var errs []error
	for _, name := range names {
		if _, held := d.mu.claimed[name]; held || !strings.HasSuffix(name, straySuffix) {
			continue
		}
		since, ok := d.mu.strays[name]
		if !ok {
			since = now
		}
		seen[name] = since
		if now.Sub(since) < StrayKeep {
			continue
		}
		gone, err := d.removeStrayLocked(name, needed)
		if gone {
			removed = append(removed, name)
			delete(seen, name)
		}
		errs = append(errs, err)
	}
	d.mu.strays = seen
	return removed, errors.Join(errs...)
}

func (d *Dirs) removeStrayLocked(name string, needed func(meta.ShardID, bool) bool) (gone bool, err error) {
	c, who, err := d.ownerOf(name)
	if err != nil || who == ofOthers || who == mixed || needed(c.shard, who == ofPartition) {
		return false, err
	}
	err = d.removeLocked(name)
	return err == nil, err
}

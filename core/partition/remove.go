package partition

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"sluice/core/commitlog"
	"sluice/core/meta"
)

// keptSuffix ends the name of a directory that holds nothing but files of others, where the plain name is taken. No partition has such a name.
const keptSuffix = ".kept"

// isForeign tells whether a file in a partition's directory has a name that the node never gives.
func isForeign(name string) bool { return name != metadataFile && !commitlog.IsFileName(name) }

// remove removes a partition's directory, unless it has been claimed again.
func (d *Dirs) remove(path string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, held := d.mu.claimed[filepath.Base(path)]; held {
		return nil
	}
	return d.removeLocked(filepath.Base(path))
}

// removeLocked removes a partition's directory, if it exists. Files of others stay in it, and it gets the plain name again, under which they were put there.
func (d *Dirs) removeLocked(dir string) error {
	path := filepath.Join(d.root, dir)
	names, err := d.fs.List(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	d.mu.changed = true
	switch {
	case err != nil:
	case slices.ContainsFunc(names, isForeign):
		err = d.keepForeignLocked(dir)
	default:
		err = d.fs.RemoveAll(path)
	}
	if err != nil {
		return fmt.Errorf("remove partition directory %s: %w", dir, err)
	}
	return nil
}

// keepForeignLocked removes the node's own files. The mark goes last: a directory without it would hold for ever a name that the partition may need again.
func (d *Dirs) keepForeignLocked(dir string) error {
	if _, err := d.vacate(filepath.Join(d.root, dir)); err != nil {
		return err
	}
	kept, err := d.keptNameLocked(dir)
	if err != nil {
		return err
	}
	if kept != dir {
		if err := d.moveLocked(dir, kept); err != nil {
			return err
		}
		if err := d.syncLocked(); err != nil {
			return err
		}
	}
	path := filepath.Join(d.root, kept)
	if err := d.fs.Remove(filepath.Join(path, metadataFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.Logger.Warn("kept the directory of a removed partition because it contains unknown files", "dir", path)
	return nil
}

// keptNameLocked returns the first of `<topic>-<index>`, `<topic>-<index>.kept`, `<topic>-<index>.2.kept` and so on that is free or is dir.
func (d *Dirs) keptNameLocked(dir string) (string, error) {
	n, _ := parseDirName(dir)
	for i, name := 1, n.plain; ; i++ {
		if free, err := d.freeLocked(name); err != nil || free || name == dir {
			return name, err
		}
		if name = n.plain + keptSuffix; i > 1 {
			name = n.plain + "." + strconv.Itoa(i) + keptSuffix
		}
	}
}

// RemoveRemains removes the directory of a partition if a power cut has left it without its partition.metadata.
// RemoveShard cannot tell whose such a directory is. The removal is durable after the next Sync.
func (d *Dirs) RemoveRemains(k Key, topic string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir := preferredDir(k, topic)
	_, claimed := d.mu.claimed[dir]
	if there, err := d.exists(dir); err != nil || !there || claimed {
		return err
	}
	if _, who, err := d.ownerOf(dir); err != nil || who != remains {
		return err
	}
	return d.removeLocked(dir)
}

// RemoveShard removes the directories of a shard's partitions that nobody has claimed: this node is no longer a member of the shard.
func (d *Dirs) RemoveShard(shard meta.ShardID) error {
	names, err := d.fs.List(d.root)
	if err != nil {
		return fmt.Errorf("list data directory: %w", err)
	}
	var errs []error
	for _, name := range names {
		if c, who, err := d.ownerOf(name); err == nil && who == ofPartition && c.shard == shard {
			errs = append(errs, d.remove(filepath.Join(d.root, name)))
		}
	}
	return errors.Join(append(errs, d.Sync())...)
}

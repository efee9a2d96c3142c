package partition

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"sluice/core/commitlog"
	"sluice/core/vfs"
)

// A partition's directory may be closed to the node: root has restored it, or it is a link to a disk that is not mounted. The node leaves such a directory where it is,
// and the partition goes on under its own name, like one whose files are lost. The first start that can use the old files takes them back.

// checkAccess returns an error when the node cannot use a directory, or a file of a partition in it. A directory that does not exist can be used.
func (d *Dirs) checkAccess(dir string) error {
	path := filepath.Join(d.root, dir)
	if err := vfs.CheckDir(d.fs, path); vfs.Inaccessible(err) {
		return err
	}
	names, err := d.fs.List(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("list partition directory: %w", err)
	}
	for _, name := range slices.DeleteFunc(names, isForeign) {
		if err := d.checkFile(filepath.Join(path, name)); err != nil {
			return err
		}
	}
	return nil
}

func (d *Dirs) checkFile(path string) error {
	f, err := d.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the log takes it for missing
	}
	if err != nil {
		return fmt.Errorf("open file of a partition: %w", err)
	}
	return f.Close()
}

// reclaimLocked takes the segments that lie under the plain name of a partition which lives in another directory.
func (d *Dirs) reclaimLocked(c claim, name, home string) error {
	old := preferredDir(c.key, name)
	if _, held := d.mu.claimed[old]; held {
		return nil
	}
	have, who, err := d.ownerOf(old)
	switch {
	case err == nil && who == ofPartition && have == c:
		err = d.mergeLocked(old, home, ownDir(c, name)+straySuffix)
	case err == nil || errors.Is(err, fs.ErrNotExist):
		err = d.checkAccess(old)
	}
	if !cannotMove(err) {
		return err
	}
	d.Logger.Warn("partition directory is inaccessible; the partition uses a new directory",
		"dir", filepath.Join(d.root, home), "err", err,
		"hint", "to recover any records in the inaccessible directory, give the node's user read and write access to it "+
			"and restart the node. Alternatively, move its .log files to the new directory and restart")
	return nil
}

// mergeLocked moves the segments that home lacks out of an older directory of the same partition. The older directory is set aside when none had to stay in it.
func (d *Dirs) mergeLocked(old, home, aside string) error {
	from, to := filepath.Join(d.root, old), filepath.Join(d.root, home)
	// A power cut must not take the new directory, or its mark, after the files have left the old one.
	if err := errors.Join(syncMetadata(d.fs, to), d.syncLocked()); err != nil {
		return err
	}
	names, err := d.fs.List(from)
	if err != nil {
		return fmt.Errorf("list partition directory: %w", err)
	}
	var stayed error
	for _, name := range names {
		if !commitlog.IsSegmentName(name) {
			continue
		}
		err := d.moveIfAbsent(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !cannotMove(err) {
			return fmt.Errorf("recover segment: %w", err)
		}
		stayed = cmp.Or(stayed, err)
	}
	if err := cmp.Or(d.fs.SyncDir(to), d.fs.SyncDir(from), stayed, d.checkAccess(old)); err != nil {
		return err
	}
	d.Logger.Info("recovered partition files from a directory that was inaccessible", "dir", from)
	return d.renameLocked(old, aside)
}

func (d *Dirs) moveIfAbsent(from, to string) error {
	if _, err := d.fs.Stat(to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := d.checkFile(from); err != nil {
		return err
	}
	return d.fs.Rename(from, to)
}

// cannotMove tells whether an error keeps one file or directory where it is, on a disk that works.
func cannotMove(err error) bool {
	return vfs.Inaccessible(err) || errors.Is(err, syscall.EXDEV) || errors.Is(err, errInTheWay)
}

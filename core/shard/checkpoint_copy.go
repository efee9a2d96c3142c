package shard

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/hashicorp/raft"

	"sluice/core/raftlog"
)

// copyName is a second file with the bytes of the checkpoint. Segments do not record which entries they contain, so
// without a checkpoint a replica can only be rebuilt from other replicas, or from a log that begins with its first
// entry.
//
// An outdated copy would cut segments back to where the log no longer reaches. Earlier releases do not update it, but
// they remove a file with this suffix when they start.
const copyName = checkpointName + ".copy.tmp"

// errVersion marks a checkpoint that is not corrupt, but from a newer release.
var errVersion = errors.New("unsupported checkpoint format version")

func (c *checkpoints) copyFile() string { return path.Join(c.dir, copyName) }

func (c *checkpoints) removeCopy() error {
	if err := c.fs.Remove(c.copyFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the copy of the checkpoint: %w", err)
	}
	return nil
}

// replaceCopy copies a checkpoint's file. If that fails there is no copy, because a full disk must not prevent a
// checkpoint. The caller syncs the directory.
func (c *checkpoints) replaceCopy(from string) error {
	if err := c.removeCopy(); err != nil {
		return err
	}
	if c.writeCopy(from) != nil {
		return c.removeCopy()
	}
	return nil
}

func (c *checkpoints) writeCopy(from string) (err error) {
	source, err := c.fs.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	size, err := source.Size()
	if err != nil {
		return err
	}
	f, err := c.fs.Create(c.copyFile())
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.NewOffsetWriter(f, 0), io.NewSectionReader(source, 0, size)); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// check returns the metadata of a checkpoint's file that is intact.
func (c *checkpoints) check(name string) (*raft.SnapshotMeta, error) {
	meta, r, err := OpenCheckpoint(c.fs, name)
	if err != nil {
		return nil, fmt.Errorf("open checkpoint: %w", err)
	}
	return meta, r.Close()
}

// load checks the checkpoint and its copy, and replaces the one that is not intact. If neither is, the error wraps
// ErrDamaged. A copy without a checkpoint may also be one that was about to become the first.
func (c *checkpoints) load() error {
	meta, err := c.check(c.file())
	copied, copyErr := c.check(c.copyFile())
	switch {
	case errors.Is(err, fs.ErrNotExist) && copyErr != nil:
		return nil
	case err != nil && copyErr != nil:
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	case err != nil:
		if err := c.fs.Rename(c.copyFile(), c.file()); err != nil {
			return fmt.Errorf("replace a corrupt checkpoint by its copy: %w", err)
		}
		meta, c.replaced = copied, err
	}
	c.meta = meta
	if err != nil || copyErr != nil || copied.ID != meta.ID {
		if err := c.replaceCopy(c.file()); err != nil {
			return err
		}
	}
	// Its rename may not have been synced, and the log entries that it covers are about to be deleted.
	if err := c.fs.SyncDir(c.dir); err != nil {
		return fmt.Errorf("sync checkpoint directory: %w", err)
	}
	return nil
}

// replayer may be implemented by a StateMachine whose state can be rebuilt by applying its log from the first entry.
type replayer interface {
	// Replayable reports whether an entry can be applied again without files that it has consumed.
	Replayable(entry []byte) bool
}

// rebuild removes a corrupt checkpoint if the log has everything that it covered. Otherwise it returns damage.
func (d *disk) rebuild(sm StateMachine, damage error) error {
	r, ok := sm.(replayer)
	if !ok || errors.Is(damage, errVersion) || !replayable(d.log, r) {
		return damage
	}
	return d.points.remove()
}

func replayable(log *raftlog.Store, r replayer) bool {
	info := log.Info()
	for index := uint64(1); index <= info.Last; index++ {
		var l raft.Log
		if log.GetLog(index, &l) != nil || l.Type == raft.LogCommand && !r.Replayable(l.Data) {
			return false
		}
	}
	return info.Last > 0
}

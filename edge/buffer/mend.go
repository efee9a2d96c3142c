package buffer

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"sluice/core/commitlog"
)

// damagedFile says that something in the log could not be read: a card that forgets. The next Open mends it. The log cannot be mended while it is written to.
const damagedFile = "buffer.damaged"

func (o *Options) damagedPath() string { return filepath.Join(filepath.Dir(o.Dir), damagedFile) }

// noteDamage returns what the log calls when it finds damage.
func (o *Options) noteDamage() func(base int64, err error) {
	var once sync.Once
	path, files, logger := o.damagedPath(), o.FS, o.Logger
	return func(_ int64, damage error) {
		once.Do(func() {
			logger.Error("buffer segment is corrupt; it will be repaired when the buffer is reopened", "error", damage)
			f, err := files.Create(path) // empty: it needs no room on the disk
			if err == nil {
				err = errors.Join(f.Close(), files.SyncDir(filepath.Dir(path)))
			}
			if err != nil {
				logger.Error("cannot create the marker file that triggers a repair of the corrupt buffer", "error", err)
			}
		})
	}
}

// mend takes what cannot be read out of the log, if some was found. It returns how many records are lost.
func (o *Options) mend() (records int64, err error) {
	if _, err := o.FS.Stat(o.damagedPath()); errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	} else if err != nil {
		return 0, fmt.Errorf("scan for corruption: %w", err)
	}
	lost, err := commitlog.Salvage(o.FS, o.Dir)
	if err != nil {
		return 0, err
	}
	for _, l := range lost {
		records += l.To - l.From
		o.Logger.Error("buffer segment is corrupt; messages lost", "first_offset", l.From, "messages", l.To-l.From)
	}
	if err := o.FS.Remove(o.damagedPath()); err != nil {
		return 0, fmt.Errorf("remove the buffer's corruption marker file after the repair: %w", err)
	}
	return records, o.FS.SyncDir(filepath.Dir(o.Dir))
}

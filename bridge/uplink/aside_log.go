package uplink

import (
	"errors"
	"fmt"
	"path/filepath"

	"sluice/core/commitlog"
	"sluice/core/vfs"
)

// corruptMark is a file in an aside's directory. It exists from a read that found corruption until the log is repaired.
const corruptMark = "log.corrupt"

// openAsideLog opens the log in an aside's directory. A read that finds corruption stops the uplink with
// commitlog.ErrCorrupt, as one of the buffer does, and the next call removes the corrupt batches and counts them.
func (u *Uplink) openAsideLog(dir string, t target) (*commitlog.Log, error) {
	files, logDir, mark := u.o.FS, filepath.Join(dir, "log"), filepath.Join(dir, corruptMark)
	if err := files.MkdirAll(logDir); err != nil {
		return nil, err
	}
	if _, err := files.Stat(mark); err == nil {
		lost, err := commitlog.Salvage(files, logDir)
		if err != nil {
			return nil, err
		}
		records := 0
		for _, l := range lost {
			records += int(l.To - l.From)
		}
		u.m.dropped.Add(records)
		u.alarm("queue corrupt", fmt.Sprintf("the on-disk queue of blocked partition %s was corrupt; "+
			"up to %d records are lost", t, records))
		if err := errors.Join(files.Remove(mark), files.SyncDir(dir)); err != nil {
			return nil, err
		}
	}
	return commitlog.Open(files, logDir, commitlog.Config{
		SegmentBytes: u.asideBytes() / asideSegments, ChecksTail: true,
		Damaged: func(int64, error) {
			if err := vfs.WriteFile(files, mark, nil); err != nil {
				u.o.Logger.Error("cannot mark a corrupt on-disk queue for repair", "partition", t.String(), "err", err)
			}
		},
	})
}

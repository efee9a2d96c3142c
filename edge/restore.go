package edge

import (
	"fmt"
	"path/filepath"

	"sluice/core/vfs"
	"sluice/edge/internal/staging"
)

// checkNoRestore rejects a data directory whose restore has failed. A gateway that started there would look healthy
// without the messages of the backup, and would keep the restore from being repeated.
func checkNoRestore(fs vfs.FS, dir string) error {
	if !staging.Unfinished(fs, dir) {
		return nil
	}
	return fmt.Errorf("the restore into %s is unfinished: run `sluice-edge restore` again, "+
		"or delete %s to start without the messages in the backup", dir, filepath.Join(dir, staging.Dir))
}

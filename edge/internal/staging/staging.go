// Package staging describes a data directory during a restore, for the restore and for the gateway.
package staging

import (
	"path/filepath"

	"sluice/core/vfs"
)

// Dir is the subdirectory of a data directory in which a restore collects its files.
const Dir = "restoring"

// Unfinished reports whether a restore has begun in a data directory, and has not yet moved the buffer into place,
// which it does last.
func Unfinished(fsys vfs.FS, dir string) bool {
	if _, err := fsys.Stat(filepath.Join(dir, Dir)); err != nil {
		return false
	}
	_, err := fsys.Stat(filepath.Join(dir, "buffer"))
	return err != nil
}

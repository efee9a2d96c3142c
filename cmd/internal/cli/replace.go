package cli

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"

	"sluice/core/vfs"
)

// ReplaceFile writes a file atomically. An existing file keeps its owner, group and mode, as far as the user is
// permitted to set them. A new file gets the given mode.
func ReplaceFile(name string, text []byte, mode os.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".*")
	if err != nil {
		return err
	}
	if old, err := os.Stat(name); err == nil {
		mode = old.Mode().Perm()
		s, ok := old.Sys().(*syscall.Stat_t)
		if !ok || f.Chown(int(s.Uid), int(s.Gid)) != nil && f.Chown(-1, int(s.Gid)) != nil {
			mode &^= 0o070 // a different group must not gain access
		}
	}
	_ = f.Chmod(mode) // some file systems, such as FAT, have no modes
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return vfs.OS.SyncDir(filepath.Dir(name))
}

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Inaccessible tells whether an error comes from one name and not from the disk: the process lacks the right to it, another kind of file has it, or it is too long.
func Inaccessible(err error) bool {
	for _, cause := range []error{fs.ErrPermission, syscall.EISDIR, syscall.ENOTDIR, syscall.ELOOP, syscall.ENAMETOOLONG} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// CheckDir returns an error when the process may not list a directory or change its names. A symbolic link that leads nowhere is not a directory.
// An FS without rights returns nil.
func CheckDir(fsys FS, dir string) error {
	if c, ok := fsys.(interface{ checkDir(dir string) error }); ok {
		return c.checkDir(dir)
	}
	return nil
}

func (osFS) checkDir(dir string) error {
	err := unix.Faccessat(unix.AT_FDCWD, dir, unix.R_OK|unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	if err == nil {
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		if _, linkErr := os.Lstat(dir); linkErr == nil {
			err = unix.ENOTDIR
		}
	}
	return &fs.PathError{Op: "access", Path: dir, Err: err}
}

func (f *Fault) checkDir(dir string) error { return CheckDir(f.inner, dir) }

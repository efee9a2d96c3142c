package backup

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/device"
)

// withoutKeys returns the files that have no private key in PEM form.
func (s *saver) withoutKeys(names []string) (kept []string, err error) {
	for _, name := range names {
		private, err := s.omitsKey(name)
		if err != nil {
			return nil, err
		}
		if private {
			s.omitted = append(s.omitted, name)
		} else {
			kept = append(kept, name)
		}
	}
	return kept, nil
}

// omitsKey reads only the files that are named like keys, because a device's message may contain anything.
func (s *saver) omitsKey(name string) (bool, error) {
	switch {
	case s.IncludeKeys:
		return false, nil
	case strings.HasPrefix(name, edge.IdentityDir+"/"):
		return true, nil
	case path.Ext(name) != ".pem" && path.Ext(name) != ".key":
		return false, nil
	}
	text, err := vfs.ReadFile(s.FS, s.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return bytes.Contains(text, []byte("PRIVATE KEY-----")), err
}

// contents returns what a snapshot stores of a file.
func (s *saver) contents(name string, f vfs.File) (io.ReaderAt, int64, error) {
	size, err := f.Size()
	if err != nil || name != device.StoreFile || s.IncludeKeys {
		return f, size, err
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(f, 0, size), data); err != nil {
		return nil, 0, err
	}
	if device.EraseKey(data) {
		s.omitted = append(s.omitted, name)
	}
	return bytes.NewReader(data), size, nil
}

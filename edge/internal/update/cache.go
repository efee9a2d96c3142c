package update

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"sluice/core/artifact"
	"sluice/core/smallsort"
	"sluice/core/vfs"
)

var errContent = errors.New("the content does not match the signed hash")

// file is a verified artifact in the cache.
type file struct {
	artifact.Manifest
	sha1, md5 string // hawkBit's clients check these
}

func path(dir string, m artifact.Manifest) string { return filepath.Join(dir, m.SHA256) }

// verify reads an artifact's file. Nothing else records that a file is complete.
func verify(fsys vfs.FS, dir string, m artifact.Manifest) (*file, error) {
	f, err := fsys.Open(path(dir, m))
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	if size, err := f.Size(); err != nil {
		return nil, err
	} else if size != m.Size {
		return nil, errContent
	}
	sum256, sum1, sum5 := sha256.New(), sha1.New(), md5.New()
	if _, err := io.Copy(io.MultiWriter(sum256, sum1, sum5), io.NewSectionReader(f, 0, m.Size)); err != nil {
		return nil, err
	}
	if hex.EncodeToString(sum256.Sum(nil)) != m.SHA256 {
		return nil, errContent
	}
	// A process that was killed may have written the last chunk without syncing it.
	return &file{m, hex.EncodeToString(sum1.Sum(nil)), hex.EncodeToString(sum5.Sum(nil))}, f.Sync()
}

// cached returns the files other than the programs in use, the oldest first.
func (u *Updater) cached() (files []fs.FileInfo) {
	names, _ := u.o.FS.List(u.dir) // a directory that cannot be listed fails the download with a better error
	for _, name := range names {
		if len(name) != hex.EncodedLen(sha256.Size) || u.programs.Load().uses(name) || name == u.host.Program {
			continue
		}
		if info, err := u.o.FS.Stat(filepath.Join(u.dir, name)); err == nil {
			files = append(files, info)
		}
	}
	smallsort.Func(files, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	return files
}

// makeRoom removes files that no command needs, until the artifact fits into the cache and onto the disk.
func (u *Updater) makeRoom(m artifact.Manifest) error {
	if err := u.o.FS.MkdirAll(u.dir); err != nil {
		return err
	}
	free, err := u.o.FS.Free(u.dir)
	if err != nil {
		return err
	}
	needed := map[string]bool{}
	u.mu.Lock()
	for _, d := range u.downloads {
		if m := d.manifest.Load(); m != nil {
			needed[m.SHA256] = true
		}
	}
	u.mu.Unlock()
	files := u.cached()
	inCache, onDisk := u.config.CacheBytes-m.Size, int64(min(free, 1<<62))-u.o.FreeBytesMin-m.Size
	for _, f := range files {
		if f.Name() == m.SHA256 {
			onDisk += f.Size()
		} else {
			inCache -= f.Size()
		}
	}
	for _, f := range files {
		if min(inCache, onDisk) < 0 && !needed[f.Name()] {
			if err := u.o.FS.Remove(filepath.Join(u.dir, f.Name())); err != nil {
				return err
			}
			inCache, onDisk = inCache+f.Size(), onDisk+f.Size()
		}
	}
	switch {
	case onDisk < 0:
		return pause("the free disk space is needed for the buffer")
	case inCache < 0:
		return pause("other installations fill updates.cacheBytes")
	}
	return nil
}

// yield empties the cache when the buffer may need its space.
func (u *Updater) yield() {
	if free, err := u.o.FS.Free(u.o.DataDir); err != nil || free >= uint64(u.o.FreeBytesMin) || len(u.cached()) == 0 {
		return
	}
	u.stopDownloads(nil)
	removed := 0
	for _, f := range u.cached() {
		if u.o.FS.Remove(filepath.Join(u.dir, f.Name())) == nil { // otherwise it is tried again at the next tick
			removed++
		}
	}
	if removed > 0 {
		u.evicted.Add(1)
		u.o.Logger.Warn("removed the downloaded artifacts, because the buffer needs the disk space", "files", removed)
	}
}

// Package backup copies the data directory of a gateway to an object store, also while the gateway runs, and restores
// it.
//
// A snapshot is crash-consistent: it contains every message that was acknowledged before the backup began. Files are
// stored as chunks named by checksum, so a later snapshot adds only what has changed. FORMAT.md has the layout.
package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge/command"
	"sluice/edge/internal/staging"
	"sluice/edge/internal/update"
)

const (
	formatNewest = 1
	snapshotsDir = "snapshots"
	chunksDir    = "chunks"
	formatFile   = "format" // of the data directory
	timeInNames  = "20060102T150405.000Z"
	// chunkBytes is how much is in memory at a time. Gateway hosts have little.
	chunkBytes = 4 << 20
)

// Snapshot lists the files of a data directory at one time.
type Snapshot struct {
	Format  int       `json:"format"`
	Time    time.Time `json:"time"`
	Gateway string    `json:"gateway"` // its name
	Files   []File    `json:"files"`
	// IncludesKeys is set if private keys were copied on request. Earlier releases always copied them.
	IncludesKeys bool `json:"includes_keys,omitempty"`
	// OmittedKeys are the files with a private key that the snapshot lacks, or that it has without the key.
	OmittedKeys []string `json:"omitted_keys,omitempty"`
}

// File is one file, stored as a sequence of chunks.
type File struct {
	Name   string   `json:"name"` // slash-separated, relative to the data directory
	Size   int64    `json:"size"`
	Chunks []string `json:"chunks"` // names of objects
}

// Bytes is the size of all files.
func (s *Snapshot) Bytes() (n int64) {
	for _, f := range s.Files {
		n += f.Size
	}
	return n
}

// ErrNone is returned when a location has no snapshot of a gateway.
var ErrNone = errors.New("no completed gateway backup")

// At returns the latest snapshot up to the given time, or the latest of all for the zero time.
func At(ctx context.Context, store *objstore.Store, at time.Time) (*Snapshot, error) {
	found, err := snapshots(ctx, store)
	if err != nil {
		return nil, err
	}
	for _, o := range slices.Backward(found) {
		if at.IsZero() || o.Base() <= at.UTC().Format(timeInNames) {
			return load(ctx, store, o)
		}
	}
	return nil, fmt.Errorf("%w in %s", ErrNone, store)
}

// snapshots lists the snapshots, oldest first. It ignores other files in their directory.
func snapshots(ctx context.Context, store *objstore.Store) ([]objstore.Object, error) {
	found, err := store.List(ctx, snapshotsDir)
	return slices.DeleteFunc(found, func(o objstore.Object) bool {
		_, err := time.Parse(timeInNames, o.Base())
		return err != nil || path.Dir(o.Name) != snapshotsDir
	}), err
}

func load(ctx context.Context, store *objstore.Store, o objstore.Object) (*Snapshot, error) {
	text, err := store.Get(ctx, o.Name)
	if err != nil {
		return nil, err
	}
	s := &Snapshot{}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("read %s: %w", o.Name, err)
	}
	if s.Format > formatNewest {
		return nil, fmt.Errorf("read %s: written by a newer release (format %d; this release supports %d)", o.Name,
			s.Format, formatNewest)
	}
	return s, nil
}

// Extract writes the files of a snapshot below dir, and replaces files of the same name.
func (s *Snapshot) Extract(ctx context.Context, store *objstore.Store, fsys vfs.FS, dir string) error {
	for _, f := range s.Files {
		if !filepath.IsLocal(filepath.FromSlash(f.Name)) {
			return fmt.Errorf("restore %q: the path is outside the data directory", f.Name)
		}
		if err := f.restore(ctx, store, fsys, filepath.Join(dir, filepath.FromSlash(f.Name))); err != nil {
			return fmt.Errorf("restore %s: %w", f.Name, err)
		}
	}
	return nil
}

func (f *File) restore(ctx context.Context, store *objstore.Store, fsys vfs.FS, name string) error {
	if err := fsys.MkdirAll(filepath.Dir(name)); err != nil {
		return err
	}
	to, err := fsys.Create(name)
	if err != nil {
		return err
	}
	at := int64(0)
	for _, chunk := range f.Chunks {
		data, err := store.Get(ctx, chunk)
		if err == nil {
			_, err = to.WriteAt(data, at)
		}
		if err != nil {
			return errors.Join(err, to.Close())
		}
		at += int64(len(data))
	}
	if err = to.Sync(); at != f.Size && err == nil {
		err = fmt.Errorf("restored %d bytes, expected %d", at, f.Size)
	}
	return errors.Join(err, to.Close(), fsys.SyncDir(filepath.Dir(name)))
}

// Missing lists the files of the latest snapshot that have missing chunks.
func Missing(ctx context.Context, store *objstore.Store) ([]string, error) {
	s, err := At(ctx, store, time.Time{})
	if errors.Is(err, ErrNone) || errors.Is(err, objstore.ErrCorrupt) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	have, err := chunks(ctx, store)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, f := range s.Files {
		if slices.ContainsFunc(f.Chunks, func(name string) bool { return !have[name] }) {
			out = append(out, f.Name)
		}
	}
	return out, nil
}

func chunks(ctx context.Context, store *objstore.Store) (map[string]bool, error) {
	objects, err := store.List(ctx, chunksDir)
	have := map[string]bool{}
	for _, o := range objects {
		have[o.Name] = true
	}
	return have, err
}

// listFiles returns the slash-separated names of the files below dir that belong in a snapshot.
func listFiles(fsys vfs.FS, dir, below string) ([]string, error) {
	list, err := fsys.List(filepath.Join(dir, filepath.FromSlash(below)))
	if errors.Is(err, fs.ErrNotExist) && below != "" {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var out []string
	for _, base := range list {
		name := path.Join(below, base)
		info, err := fsys.Stat(filepath.Join(dir, filepath.FromSlash(name)))
		switch {
		case errors.Is(err, fs.ErrNotExist) || excluded(name):
		case err != nil:
			return nil, err
		case info.IsDir():
			more, err := listFiles(fsys, dir, name)
			if err != nil {
				return nil, err
			}
			out = append(out, more...)
		case info.Mode().IsRegular():
			out = append(out, name)
		}
	}
	return out, nil
}

// excluded reports whether a file is omitted: the lock, the reserved space, and derived or partly written files.
func excluded(name string) bool {
	if name == command.FileName { // a restored gateway must not send the commands that were waiting
		return true
	}
	names := []string{
		update.DirName, "launcher.lock", // a running program cannot be opened for writing, as vfs does
		"edge.lock", "admin.token", "backup.location", "spare", "format.finalize", "lost+found", stagingDir,
	}
	if slices.Contains(names, name) {
		return true
	}
	return slices.Contains([]string{".tmp", ".slx", ".part", ".fill", ".filled", ".repair", ".stale", ".rewrite",
		".staged", ".pid"}, path.Ext(name))
}

const stagingDir = staging.Dir

// isLog distinguishes log segments from the files that record positions in them.
func isLog(name string) bool { return strings.HasSuffix(name, ".log") }

// readChunks calls each with the chunks of a file, up to a size.
func readChunks(f io.ReaderAt, size int64, each func([]byte) error) (int64, error) {
	buf := make([]byte, min(size, chunkBytes))
	for at := int64(0); at < size; {
		n, err := f.ReadAt(buf[:min(int64(len(buf)), size-at)], at)
		if err != nil && (!errors.Is(err, io.EOF) || n == 0) {
			return at, err
		}
		if err := each(buf[:n]); err != nil {
			return at, err
		}
		at += int64(n)
	}
	return size, nil
}

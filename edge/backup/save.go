package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice/core/wait"

	"sluice/core/objstore"
	"sluice/core/vfs"
	"sluice/edge/device"
)

const (
	// databaseTries limits the attempts to copy a database without a concurrent commit.
	databaseTries = 50
	databasePause = 100 * time.Millisecond
	// sessionsFile is copied after sessions.db, even if it was not listed: a gateway that finalizes meanwhile creates
	// it and then removes the database.
	sessionsFile = "sessions.state"
)

// databases are the files that are modified in place.
var databases = []string{"sessions.db", device.StoreFile}

// ErrBusy is returned when a database changed during every attempt to copy it.
var ErrBusy = errors.New("the session database or the device database changed during every attempt to copy it: " +
	"try again, or stop the gateway")

// SaveOptions configure Save.
type SaveOptions struct {
	FS      vfs.FS
	Dir     string // the data directory
	Gateway string // its name
	Store   *objstore.Store
	Keep    int // number of snapshots to keep; 0 for all
	// IncludeKeys also copies the private keys in the data directory.
	IncludeKeys bool
}

// saver creates one snapshot.
type saver struct {
	SaveOptions
	have    map[string]bool // chunks in the store
	written int64
	held    map[string]vfs.File // open segments
	omitted []string            // for Snapshot.OmittedKeys
}

// Save copies the directory, in which a gateway may be running, and returns the number of new bytes.
//
// The order makes the copy crash-consistent. Save first opens all segments, so that none disappears that another file
// refers to. It then copies the files that record positions in the logs, and finally the logs, which by then reach at
// least those positions. The format file comes last, because a gateway that finalizes meanwhile writes newer formats.
func Save(ctx context.Context, o SaveOptions) (*Snapshot, int64, error) {
	s := &saver{SaveOptions: o, held: map[string]vfs.File{}}
	defer s.release()
	var err error
	if s.have, err = chunks(ctx, o.Store); err != nil {
		return nil, 0, err
	}
	time.Sleep(time.Millisecond) // backups are ordered by their time in milliseconds, so no two may have the same
	out := &Snapshot{Format: formatNewest, Time: time.Now().UTC().Truncate(time.Millisecond), Gateway: o.Gateway}
	all, err := listFiles(o.FS, o.Dir, "")
	if _, missing := o.FS.Stat(s.path("buffer")); err == nil && missing != nil {
		err = fmt.Errorf("no gateway has run in %s: %w", o.Dir, missing)
	}
	if err == nil {
		err = s.hold(all)
	}
	if err == nil {
		all, err = s.withoutKeys(all)
	}
	if err == nil {
		others := slices.DeleteFunc(slices.Clone(all), func(name string) bool {
			return isLog(name) || name == formatFile || name == sessionsFile
		})
		err = s.files(ctx, out, append(others, sessionsFile))
	}
	if err == nil {
		err = s.logs(ctx, out)
	}
	if err == nil {
		err = s.files(ctx, out, []string{formatFile})
	}
	if err != nil {
		return nil, s.written, err
	}
	out.IncludesKeys = o.IncludeKeys
	out.OmittedKeys = slices.Compact(slices.Sorted(slices.Values(s.omitted)))
	text, err := json.Marshal(out)
	if err != nil {
		panic("BUG: cannot encode the backup's manifest as JSON: " + err.Error())
	}
	name, err := o.Store.Put(ctx, snapshotsDir+"/"+out.Time.Format(timeInNames), text)
	if err != nil {
		return nil, s.written, err
	}
	return out, s.written, finish(ctx, o.Store, name, o.Keep)
}

func (s *saver) path(name string) string { return filepath.Join(s.Dir, filepath.FromSlash(name)) }

// hold opens the segments, because the gateway may delete them meanwhile.
func (s *saver) hold(all []string) error {
	for _, name := range all {
		if !isLog(name) || s.held[name] != nil {
			continue
		}
		f, err := s.FS.Open(s.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("open segment: %w", err)
		}
		s.held[name] = f
	}
	return nil
}

func (s *saver) release() {
	for _, f := range s.held {
		_ = f.Close()
	}
}

func (s *saver) files(ctx context.Context, out *Snapshot, list []string) error {
	for _, name := range list {
		f, err := s.FS.Open(s.path(name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		file, err := s.file(ctx, name, f)
		if err := errors.Join(err, f.Close()); err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
		out.Files = append(out.Files, file)
	}
	return nil
}

// file copies one file. A database is copied again after a concurrent commit, which may have reused free pages.
func (s *saver) file(ctx context.Context, name string, f vfs.File) (File, error) {
	if !slices.Contains(databases, name) {
		return s.copy(ctx, name, f)
	}
	for range databaseTries {
		before, err := databaseHead(f)
		if err != nil {
			return File{}, err
		}
		file, err := s.copy(ctx, name, f)
		if err != nil {
			return file, err
		}
		after, err := databaseHead(f)
		if err != nil || bytes.Equal(before, after) {
			return file, err
		}
		if !wait.Sleep(ctx, databasePause) {
			return file, ctx.Err()
		}
	}
	return File{}, ErrBusy
}

// databaseHead reads the two meta pages of a bbolt file. Each commit writes one of them last.
func databaseHead(f vfs.File) ([]byte, error) {
	head := make([]byte, 2*os.Getpagesize())
	n, err := f.ReadAt(head, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return head[:n], err
}

// copy stores the chunks of a file that the store does not have yet.
func (s *saver) copy(ctx context.Context, name string, f vfs.File) (File, error) {
	file := File{Name: name}
	contents, size, err := s.contents(name, f)
	if err != nil {
		return file, err
	}
	file.Size, err = readChunks(contents, size, func(data []byte) error {
		chunk := chunksDir + "/c." + objstore.Sum(data)
		file.Chunks = append(file.Chunks, chunk)
		if s.have[chunk] {
			return ctx.Err()
		}
		if _, err := s.Store.Put(ctx, chunksDir+"/c", data); err != nil {
			return err
		}
		s.have[chunk] = true
		s.written += int64(len(data))
		return nil
	})
	return file, err
}

// logs copies the open segments and any that were created since.
func (s *saver) logs(ctx context.Context, out *Snapshot) error {
	all, err := listFiles(s.FS, s.Dir, "")
	if err == nil {
		err = s.hold(all)
	}
	if err != nil {
		return err
	}
	list := make([]string, 0, len(s.held))
	for name := range s.held {
		list = append(list, name)
	}
	slices.Sort(list)
	for _, name := range list {
		file, err := s.copy(ctx, name, s.held[name])
		if err != nil {
			return fmt.Errorf("copy %s: %w", name, err)
		}
		out.Files = append(out.Files, file)
	}
	return nil
}

package gateway

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"time"

	"sluice/core/vfs"
	"sluice/edge"
)

const (
	// finalizeWait is what a running gateway is given to take the request, some of its ticks.
	finalizeWait = 6 * formatTick
	finalizePoll = 100 * time.Millisecond
)

// Finalize returns when the formats are final on disk: by its own hand, or by the gateway that runs there.
func Finalize(ctx context.Context, fsys vfs.FS, dir string) error {
	state := dir
	_, err := fsys.Stat(filepath.Join(dir, "buffer"))
	if err != nil {
		state = filepath.Join(dir, edge.ReplicaDir)
		if _, missing := fsys.Stat(filepath.Join(state, formatFile)); missing != nil {
			return fmt.Errorf("no gateway has run in %s: %w", dir, err)
		}
	}
	f, err := openFormat(fsys, state, slog.New(slog.DiscardHandler))
	if err != nil || f.Final() {
		return err
	}
	lock, err := fsys.Lock(filepath.Join(dir, edge.LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return f.ask(ctx, dir)
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	if state != dir {
		return errors.New("this server of a replicated gateway is not active: run the command on the active one")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.finaliseLocked()
}

// ask has the running gateway do it.
func (f *format) ask(ctx context.Context, dataDir string) error {
	request := filepath.Join(dataDir, finalizeFile)
	if err := vfs.WriteFile(f.fs, request, nil); err != nil {
		return fmt.Errorf("notify the running gateway: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, finalizeWait)
	defer cancel()
	tick := time.NewTicker(finalizePoll)
	defer tick.Stop()
	for {
		if now, err := openFormat(f.fs, f.dir, f.logger); err != nil || now.Final() {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if err := f.fs.Remove(request); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			return fmt.Errorf("the gateway that uses the data directory %s did not respond within %v: "+
				"check that it runs this release and that its disk is not full", f.dir, finalizeWait)
		}
	}
}

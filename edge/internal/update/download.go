package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"sync/atomic"
	"time"

	"sluice/core/artifact"
	"sluice/core/vfs"
	"sluice/core/wait"
)

// retryMax limits the wait after a failed download, which doubles from tickEvery.
const retryMax = time.Minute

// platform is the hardware of the programs that this gateway can run.
const platform = runtime.GOOS + "/" + runtime.GOARCH

// wanted is an artifact, and the kind that its commands expect.
type wanted struct{ ref, kind string }

// progress is the state of a download. Either file or err is set at its end.
type progress struct {
	note string
	file *file
	err  error
}

// download obtains one artifact. It lives for as long as a command needs the artifact.
type download struct {
	stop     func()
	progress atomic.Pointer[progress]
	manifest atomic.Pointer[artifact.Manifest] // set once it is verified
	synced   atomic.Int64                      // bytes of the file that this download knows to be on disk
	missing  bool                              // the cache is known not to have the complete file
	whole    bool                              // this download has written the file from its start
}

func (d *download) String() string {
	switch p, m := d.progress.Load(), d.manifest.Load(); {
	case p.err != nil:
		return p.err.Error()
	case p.file != nil:
		return "verified"
	case m != nil:
		return fmt.Sprintf("%s (%d of %d bytes)", p.note, d.synced.Load(), m.Size)
	default:
		return p.note
	}
}

type (
	// rejection is an error that another attempt cannot fix.
	rejection struct{ error }
	// pause is why a download waits although nothing has failed.
	pause string
)

func (p pause) Error() string { return string(p) }

func rejectf(format string, args ...any) error { return rejection{fmt.Errorf(format, args...)} }

// want returns the state of an artifact's download, and starts it if necessary.
func (u *Updater) want(ctx context.Context, w wanted) *progress {
	d := u.downloads[w]
	if d == nil {
		ctx, cancel := context.WithCancel(ctx)
		done := make(chan struct{})
		d = &download{stop: func() { cancel(); <-done }}
		d.progress.Store(&progress{})
		u.mu.Lock()
		u.downloads[w] = d
		u.mu.Unlock()
		go func() { defer close(done); u.obtain(ctx, w, d) }()
	}
	return d.progress.Load()
}

// stopDownloads ends the downloads that are not needed. Their files stay.
func (u *Updater) stopDownloads(needed map[wanted]bool) {
	for w, d := range u.downloads {
		if !needed[w] {
			d.stop()
			u.mu.Lock()
			delete(u.downloads, w)
			u.mu.Unlock()
		}
	}
}

func (u *Updater) publish(d *download, p progress) {
	if *d.progress.Swap(&p) != p {
		u.nudge()
	}
}

// obtain retries until the artifact is verified or rejected.
func (u *Updater) obtain(ctx context.Context, w wanted, d *download) {
	var backoff wait.Backoff
	for {
		before := d.synced.Load()
		f, err := u.attempt(ctx, w, d)
		delay := tickEvery
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			u.publish(d, progress{file: f})
			return
		case errors.As(err, new(rejection)), errors.Is(err, artifact.ErrNotFound):
			u.o.Logger.Error("artifact rejected", "artifact", w.ref, "error", err)
			u.publish(d, progress{err: err})
			return
		case errors.As(err, new(pause)):
			u.publish(d, progress{note: "the download is paused: " + err.Error()})
		default:
			if d.synced.Load() > before {
				backoff = 0
			}
			if backoff == 0 {
				u.o.Logger.Warn("cannot download an artifact; retrying", "artifact", w.ref, "error", err)
			}
			u.publish(d, progress{note: "the download is retried: " + err.Error()})
			delay = backoff.Next(tickEvery, retryMax)
		}
		if !wait.Sleep(ctx, delay) {
			return
		}
	}
}

// attempt continues from the last one.
func (u *Updater) attempt(ctx context.Context, w wanted, d *download) (*file, error) {
	if d.manifest.Load() == nil {
		m, err := u.find(ctx, w)
		if err != nil {
			return nil, err
		}
		d.manifest.Store(&m)
	}
	m := *d.manifest.Load()
	if !d.missing {
		if f, err := verify(u.o.FS, u.dir, m); err == nil {
			return f, nil
		}
		d.missing = true
	}
	select {
	case u.turn <- struct{}{}:
		defer func() { <-u.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := u.transfer(ctx, m, d); err != nil {
		return nil, err
	}
	f, err := verify(u.o.FS, u.dir, m)
	if errors.Is(err, errContent) {
		if err := u.discard(m, d); err != nil {
			return nil, err
		}
		if d.whole { // otherwise the part from an earlier run may have been corrupt
			return nil, rejectf("%s: %w", m.Ref(), err)
		}
	}
	return f, err
}

// find returns the artifact's manifest if this gateway may install it.
func (u *Updater) find(ctx context.Context, w wanted) (m artifact.Manifest, err error) {
	setting, texts := "updates.firmwareKeys", u.config.FirmwareKeys
	if w.kind == artifact.Program {
		setting, texts = "updates.programKeys", u.config.ProgramKeys
	}
	keys, _ := parseKeys(texts) // validated with the configuration
	if len(keys) == 0 {
		return m, rejectf("this gateway accepts no %s: set %s in its configuration", w.kind, setting)
	}
	if m, err = u.host.Source.FindArtifact(ctx, w.ref); err != nil {
		return m, err
	}
	switch err := m.Verify(keys); {
	case m.Kind != w.kind:
		return m, rejectf("%s is of the kind %s, and this profile needs the kind %s", w.ref, m.Kind, w.kind)
	case err != nil:
		return m, rejectf("%s: %w: sign it with a key in %s", w.ref, err, setting)
	case m.Kind == artifact.Program && m.Hardware != platform:
		return m, rejectf("%s is a program for %s, and this gateway needs one for %s", w.ref, m.Hardware, platform)
	case m.Kind == artifact.Program && !supersedes(m, u.host.Version):
		return m, rejectf("version %s is not newer than the running version %s: to return to it, "+
			"upload it again with --replaces %[2]s", m.Version, u.host.Version)
	case m.Size > u.config.CacheBytes:
		return m, rejectf("%s has %d bytes: raise updates.cacheBytes (%d)", w.ref, m.Size, u.config.CacheBytes)
	}
	return m, nil
}

func (u *Updater) discard(m artifact.Manifest, d *download) error {
	d.synced.Store(0)
	return u.o.FS.Remove(path(u.dir, m))
}

// transfer appends the missing chunks to the file. Each is synced, so a power cut can tear only the last one.
func (u *Updater) transfer(ctx context.Context, m artifact.Manifest, d *download) error {
	if reason, _ := u.host.Uplink(); reason != "" {
		return pause(reason)
	}
	if err := u.makeRoom(m); err != nil {
		return err
	}
	f, err := u.openOrCreate(m)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // all data is synced
	size, err := f.Size()
	if err != nil {
		return err
	}
	at := d.synced.Load()
	if at != size {
		at = max(0, min(size, m.Size)-1) / artifact.ChunkBytes * artifact.ChunkBytes
		if err := f.Truncate(at); err != nil {
			return err
		}
		d.synced.Store(at)
	}
	if d.whole = d.whole || at == 0; at == m.Size {
		return nil
	}
	u.publish(d, progress{note: "downloading the artifact"})
	return u.host.Source.ReadArtifact(ctx, m, at/artifact.ChunkBytes, func(chunk []byte) error {
		u.downloaded.Add(int64(len(chunk)))
		if _, err := f.WriteAt(chunk, at); err != nil {
			return err
		}
		if err := f.Sync(); err != nil { // the file's content is now unknown
			return errors.Join(err, u.discard(m, d))
		}
		if at = d.synced.Add(int64(len(chunk))); at == m.Size {
			return nil
		}
		return u.pace(ctx, len(chunk))
	})
}

// pace waits for the bandwidth that a chunk has used, and returns an error unless the next one may follow.
func (u *Updater) pace(ctx context.Context, bytes int) error {
	_, limit := u.host.Uplink()
	if limit = cmp.Or(u.config.BytesPerSecond, limit); limit > 0 {
		wait.Sleep(ctx, time.Duration(bytes)*time.Second/time.Duration(limit))
	}
	if reason, _ := u.host.Uplink(); reason != "" {
		return pause(reason)
	}
	return ctx.Err()
}

// openOrCreate also syncs the name of an existing file, whose creator may have ended before it did.
func (u *Updater) openOrCreate(m artifact.Manifest) (vfs.File, error) {
	f, err := u.o.FS.Open(path(u.dir, m))
	if errors.Is(err, fs.ErrNotExist) {
		f, err = u.o.FS.Create(path(u.dir, m))
	}
	if err != nil {
		return nil, err
	}
	if err := u.o.FS.SyncDir(u.dir); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

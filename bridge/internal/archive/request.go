package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"sluice/core/vfs"
	"sluice/core/wait"
)

// A rebuild is requested through files in the history's directory. The running bridge performs it, with its own
// topics, credentials, mappings and time zone.
const (
	requestName = "rebuild.request"
	runningName = "rebuild.running" // the request, once the bridge has accepted it
	outcomeName = "rebuild.json"
)

const (
	// requestInterval is how often the bridge checks for a request, and the requester for the outcome.
	requestInterval = 250 * time.Millisecond
	// acceptTimeout is how long a request may wait. A bridge accepts it after at most one round of the upkeep.
	acceptTimeout = 10 * time.Minute
	// reloadWait lets the bridge reload a mappings file that was saved just before the request.
	reloadWait = 2500 * time.Millisecond
)

// ErrNotRunning is returned by RequestRebuild if no bridge has the history open.
var ErrNotRunning = errors.New("no bridge is running with this history directory")

type outcome struct {
	Report Report `json:"report"`
	Error  string `json:"error,omitempty"`
}

// RequestRebuild has the bridge that runs with the history in dir rebuild it, and waits for the report. If ctx ends
// first, a rebuild that has begun continues.
func RequestRebuild(ctx context.Context, dir string) (Report, error) {
	if err := checkRunning(dir); err != nil {
		return Report{}, err
	}
	request := filepath.Join(dir, requestName)
	if err := os.WriteFile(request, nil, 0o600); err != nil {
		return Report{}, fmt.Errorf("request the rebuild: %w", err)
	}
	waiting, running := true, false
	defer func() {
		if waiting {
			_ = os.Remove(request) // fails if the bridge has just accepted it
		}
	}()
	for deadline := time.Now().Add(acceptTimeout); ; wait.Sleep(ctx, requestInterval) {
		waiting, running = exists(request), exists(filepath.Join(dir, runningName)) // in the order of the rename
		switch {
		case !waiting && !running:
			return readOutcome(dir)
		case ctx.Err() != nil:
			return Report{}, fmt.Errorf("stopped waiting for the history rebuild; if it has begun, "+
				"it continues in the bridge: %w", ctx.Err())
		case running:
			deadline = time.Now().Add(acceptTimeout)
		case time.Now().After(deadline):
			return Report{}, fmt.Errorf("the bridge did not begin the rebuild within %v: check its version and its log",
				acceptTimeout)
		}
		if err := checkRunning(dir); errors.Is(err, ErrNotRunning) {
			return Report{}, errInterrupted
		}
	}
}

var errInterrupted = errors.New("the bridge stopped during the rebuild; the history is intact: run the rebuild again")

func readOutcome(dir string) (Report, error) {
	var o outcome
	if text, err := os.ReadFile(filepath.Join(dir, outcomeName)); err != nil || json.Unmarshal(text, &o) != nil {
		return Report{}, errInterrupted
	}
	if o.Error != "" {
		return Report{}, errors.New(o.Error)
	}
	return o.Report, nil
}

// checkRunning tests the lock that a bridge holds on the directory.
func checkRunning(dir string) error {
	_, err := os.Stat(filepath.Join(dir, lockName))
	if errors.Is(err, fs.ErrNotExist) && exists(filepath.Join(dir, oldName)) {
		return ErrNotRunning
	} else if err != nil {
		return fmt.Errorf("open the history: %w", err)
	}
	lock, err := vfs.OS.Lock(filepath.Join(dir, lockName))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil
	case err != nil:
		return fmt.Errorf("open the history: %w", err)
	}
	return errors.Join(ErrNotRunning, lock.Close())
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

func (a *Archive) rebuildRequested() bool {
	_, err := a.o.FS.Stat(filepath.Join(a.o.Dir, requestName))
	return err == nil
}

// serveRequest performs the requested rebuild and writes its outcome.
func (a *Archive) serveRequest(ctx context.Context) error {
	fsys, path := a.o.FS, func(name string) string { return filepath.Join(a.o.Dir, name) }
	err := errors.Join(fsys.RemoveAll(path(outcomeName)), fsys.Rename(path(requestName), path(runningName)))
	if err != nil {
		return fmt.Errorf("start the requested history rebuild: %w", err)
	}
	a.rebuilding.Store(true)
	defer a.rebuilding.Store(false)
	if a.o.Mappings.Status().File != "" {
		wait.Sleep(ctx, reloadWait)
	}
	report, err := a.rebuild(ctx)
	o := outcome{Report: report}
	switch {
	case err == nil:
		a.o.Logger.Info("history rebuilt", "from", report.From, "records", report.Records, "readings", report.Readings)
		for changed := a.changed.Wait(); a.restarting() && await(ctx, changed, pollTime); {
			changed = a.changed.Wait() // queries show the result once the series are loaded
		}
	case ctx.Err() != nil:
		o.Error = errInterrupted.Error()
	default:
		o.Error = "the history was not rebuilt: " + err.Error()
		a.o.Logger.Warn("history not rebuilt", "error", err)
	}
	err = errors.Join(vfs.WriteFile(fsys, path(outcomeName), mustJSON(o)), fsys.Remove(path(runningName)))
	if err != nil {
		return fmt.Errorf("write the result file of the history rebuild: %w", err)
	}
	return nil
}

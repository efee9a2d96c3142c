package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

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
	// acceptTimeout is how long a request may wait. A bridge accepts it after at most one save.
	acceptTimeout = time.Minute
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

// checkRunning tests the lock that a bridge holds on the file.
func checkRunning(dir string) error {
	db, err := bolt.Open(filepath.Join(dir, FileName), 0, &bolt.Options{ReadOnly: true, Timeout: time.Nanosecond})
	switch {
	case errors.Is(err, berrors.ErrTimeout):
		return nil
	case err != nil:
		return fmt.Errorf("open the history: %w", err)
	}
	return errors.Join(ErrNotRunning, db.Close())
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// removeDraft removes what an interrupted rebuild has left.
func removeDraft(dir string) (err error) {
	for _, name := range []string{draftName, runningName} {
		if failed := os.Remove(filepath.Join(dir, name)); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// untilRequest runs work with a context that also ends when a rebuild is requested, and reports whether one is.
func (h *History) untilRequest(ctx context.Context, work func(context.Context)) (requested bool) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer cancel()
		for ctx.Err() == nil && !requested {
			wait.Sleep(ctx, requestInterval)
			requested = exists(filepath.Join(h.o.Dir, requestName))
		}
	}()
	work(ctx)
	cancel()
	<-done
	return requested
}

// serveRequest performs the requested rebuild and writes its outcome.
func (h *History) serveRequest(ctx context.Context) error {
	path := func(name string) string { return filepath.Join(h.o.Dir, name) }
	if err := errors.Join(os.RemoveAll(path(outcomeName)), os.Rename(path(requestName), path(runningName))); err != nil {
		return fmt.Errorf("start the requested history rebuild: %w", err)
	}
	h.rebuilding.Store(true)
	defer h.rebuilding.Store(false)
	if h.o.Mappings.Status().File != "" {
		wait.Sleep(ctx, reloadWait)
	}
	report, err := h.rebuild(ctx, h.replayTopics, time.Now())
	o := outcome{Report: report}
	switch {
	case err == nil:
		h.o.Logger.Info("history rebuilt", "from", report.From, "records", report.Records, "readings", report.Readings)
	case ctx.Err() != nil:
		o.Error = errInterrupted.Error()
	default:
		o.Error = "the history was not rebuilt: " + err.Error()
		h.o.Logger.Warn("history not rebuilt", "error", err)
	}
	text, err := json.Marshal(o)
	if err == nil {
		err = os.WriteFile(path(outcomeName), text, 0o600)
	}
	if err := errors.Join(err, removeDraft(h.o.Dir)); err != nil {
		return fmt.Errorf("write the result file of the history rebuild: %w", err)
	}
	return nil
}

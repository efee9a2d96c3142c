package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"sluice/core/vfs"
)

const (
	// formatVersion counts the formats of a gateway's files. It grows when a release writes what the one before it cannot read.
	formatVersion = 5
	// formatFile is in the data directory. Releases of version 1 do not know it, and leave it alone.
	formatFile = "format"
	// finalizeFile asks the gateway that runs on the directory to end the trial.
	finalizeFile = "format.finalize"
	// trialTime is how long a new release runs without trouble before it writes formats that the old one cannot read.
	trialTime = 24 * time.Hour
	// formatTick is how often the gateway looks for alarms and for a request to finalise.
	formatTick = 5 * time.Second
	// formatNoteEvery bounds what a crash takes from the time that counts, and the writes to an SD card.
	formatNoteEvery = time.Hour
	// formatRetry is the wait after the end of the trial could not be written.
	formatRetry = time.Minute
)

// formatState is what formatFile holds, as JSON.
type formatState struct {
	Version int       `json:"version"` // of the formats that are written
	Since   time.Time `json:"since"`
	Trial   *trial    `json:"trial,omitempty"` // of a release that knows newer ones
}

// trial is the time in which the old release can be started again.
type trial struct {
	Version     int       `json:"version"`
	CalmSeconds int64     `json:"calmSeconds"`       // the gateway has run so long without trouble
	Boot        string    `json:"boot,omitempty"`    // of the machine, while a gateway runs
	Trouble     string    `json:"trouble,omitempty"` // the last one
	TroubleAt   time.Time `json:"troubleAt,omitzero"`
}

// format decides which formats the gateway writes. A directory of an older release keeps that release's formats until this one has run for a day
// without trouble: an end by an error or a crash (a power cut is none), an alarm, an uplink that has stopped. Only running time counts, so that a
// wrong clock does not. A new directory has the newest formats from the start.
type format struct {
	fs     vfs.FS
	dir    string
	logger *slog.Logger
	alarm  func() string // the last one, "" for none; set before Run

	mu struct {
		sync.Mutex
		state formatState
		calm  time.Duration // of the trial
	}
}

// openFormat reads the state. It writes only in a new directory: another gateway may still run in this one.
func openFormat(fsys vfs.FS, dir string, logger *slog.Logger) (*format, error) {
	f := &format{fs: fsys, dir: dir, logger: logger, alarm: func() string { return "" }}
	state := formatState{Version: formatVersion, Since: time.Now().UTC()}
	data, err := vfs.ReadFile(fsys, f.path())
	switch {
	case err == nil:
		state = formatState{}
		if err := json.Unmarshal(data, &state); err != nil || state.Version < 1 {
			return nil, fmt.Errorf("%s: the file is corrupt (content: %q); replace its content with {\"version\":1}, "+
				"and the gateway upgrades the data directory again", f.path(), data)
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("read the format version of the data directory: %w", err)
	case f.used():
		state.Version = 1
	default:
		if err := errors.Join(fsys.MkdirAll(dir), f.write(state)); err != nil {
			return nil, fmt.Errorf("create data directory: %w", err)
		}
	}
	if state.Version > formatVersion {
		return nil, fmt.Errorf("%s was written by a newer release (format version %d; this release supports %d): "+
			"start that release", dir, state.Version, formatVersion)
	}
	if state.Version < formatVersion && (state.Trial == nil || state.Trial.Version != formatVersion) {
		state.Trial = &trial{Version: formatVersion}
	}
	f.mu.state = state
	if state.Trial != nil {
		f.mu.calm = time.Duration(state.Trial.CalmSeconds) * time.Second
	}
	return f, nil
}

func (f *format) path() string { return filepath.Join(f.dir, formatFile) }

// used says whether a gateway has stored something in the directory.
func (f *format) used() bool {
	for _, name := range []string{"buffer", "sessions.db", "uplink"} {
		if _, err := f.fs.Stat(filepath.Join(f.dir, name)); err == nil {
			return true
		}
	}
	return false
}

func (f *format) write(s formatState) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return vfs.WriteFile(f.fs, f.path(), append(data, '\n'))
}

// Final says whether the newest formats may be written. Once true it stays so.
func (f *format) Final() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.state.Version == formatVersion
}

// Allows reports whether the formats of a version may be written. Once true it stays so.
func (f *format) Allows(version int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.state.Version >= version
}

// allowsVersion2 is for the components whose newest formats have version 2.
func (f *format) allowsVersion2() bool { return f.Allows(2) }

// Run counts the time until the formats are final.
func (f *format) Run(ctx context.Context) error {
	if !f.Final() {
		f.begin()
		f.count(ctx)
	} else {
		f.forgetNewerTrial()
	}
	<-ctx.Done()
	return nil
}

// forgetNewerTrial removes the time that a newer release ran before it was rolled back. Otherwise its next attempt
// could finalize while the launcher may still roll it back.
func (f *format) forgetNewerTrial() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.state.Trial == nil {
		return
	}
	f.mu.state.Trial = nil
	if err := f.write(f.mu.state); err != nil {
		f.logger.Warn("cannot write the file that records the data directory's format version", "error", err)
	}
}

// begin notes that the gateway runs, and looks how the last one ended.
func (f *format) begin() {
	f.mu.Lock()
	defer f.mu.Unlock()
	boot, t := vfs.Boot(f.fs), f.mu.state.Trial
	if t.Boot != "" && t.Boot == boot {
		f.troubleLocked("the gateway ended without a clean stop")
	}
	t.Boot = boot
	f.noteLocked()
	f.logger.Info("keeping the previous release's data formats, so that a rollback is possible", "for",
		(trialTime - f.mu.calm).Round(time.Second))
}

func (f *format) count(ctx context.Context) {
	tick := time.NewTicker(formatTick)
	defer tick.Stop()
	last, noted, alarm := time.Now(), time.Now(), ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now, before := time.Now(), alarm
		alarm = f.alarm()
		f.mu.Lock()
		f.mu.calm += now.Sub(last)
		last = now
		if alarm != "" && alarm != before {
			f.troubleLocked(alarm)
			f.noteLocked()
		}
		final := (f.mu.calm >= trialTime || f.asked()) && f.finalisedLocked()
		if !final && now.Sub(noted) >= formatNoteEvery {
			noted = now
			f.noteLocked()
		}
		f.mu.Unlock()
		if final {
			return
		}
	}
}

// asked says whether a person does not want to wait.
func (f *format) asked() bool {
	_, err := f.fs.Stat(filepath.Join(f.dir, finalizeFile))
	return err == nil
}

// troubleLocked begins the day anew.
func (f *format) troubleLocked(what string) {
	f.mu.calm = 0
	f.mu.state.Trial.Trouble, f.mu.state.Trial.TroubleAt = what, time.Now().UTC()
	f.logger.Warn("a problem occurred after the upgrade; "+
		"postponing the switch to the new data formats, so that a rollback remains possible", "reason", what)
}

// noteLocked keeps the time that counts. Where it cannot be written the old note stands, and the day takes longer.
func (f *format) noteLocked() {
	f.mu.state.Trial.CalmSeconds = int64(f.mu.calm / time.Second)
	if err := f.write(f.mu.state); err != nil {
		f.logger.Warn("cannot write the file that records the data directory's format version", "error", err)
	}
}

// finalisedLocked tries to end the trial, again and again where the disk does not allow it.
func (f *format) finalisedLocked() bool {
	err := f.finaliseLocked()
	if err != nil {
		f.logger.Warn("cannot finalize the upgrade yet (switch the data directory to this release's "+
			"formats); will retry", "error", err)
		f.mu.calm = trialTime - formatRetry
	}
	return err == nil
}

// finaliseLocked ends the trial, on disk first: nothing newer is written before.
func (f *format) finaliseLocked() error {
	state := formatState{Version: formatVersion, Since: time.Now().UTC()}
	if err := f.write(state); err != nil {
		return err
	}
	f.mu.state = state
	if f.asked() {
		if err := f.fs.Remove(filepath.Join(f.dir, finalizeFile)); err != nil {
			f.logger.Warn("cannot remove the request file that `sluice edge finalize` created", "error", err)
		}
	}
	f.logger.Info("upgrade finalized; the previous release can no longer open this data directory")
	return nil
}

// end notes how the process has ended.
func (f *format) end(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.state.Trial == nil {
		return
	}
	if err != nil {
		f.troubleLocked("the gateway ended: " + err.Error())
	}
	f.mu.state.Trial.Boot = ""
	f.noteLocked()
}

// WritePrometheus writes whether the formats are final.
func (f *format) WritePrometheus(w io.Writer) {
	final := 0
	if f.Final() {
		final = 1
	}
	fmt.Fprintf(w, "sluice_gateway_format_final %d\n", final)
}

// Status is what /status shows.
func (f *format) Status() any {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := map[string]any{"version": f.mu.state.Version, "final": f.mu.state.Version == formatVersion, "since": f.mu.state.Since}
	if t := f.mu.state.Trial; t != nil {
		s["final_in_seconds"] = int64(max(0, trialTime-f.mu.calm) / time.Second)
		if t.Trouble != "" {
			s["trouble"], s["trouble_time"] = t.Trouble, t.TroubleAt
		}
	}
	return s
}

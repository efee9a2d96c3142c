// Package follow has a running process read its files again when they change. One that cannot be used changes nothing, and is an alarm until it can.
package follow

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"sluice/core/filewatch"
)

// retryEvery is how often a file that cannot be used is read again without a change: its rights may have been what was wrong.
const retryEvery = time.Minute

// Files are those that a process follows. Set the fields, and add all files, before Run.
type Files struct {
	Logger *slog.Logger
	// Every is how often files are looked at. One that has changed is read when it has stayed the same for that long, as somebody may still write it.
	Every time.Duration

	list []*followed
	mu   struct {
		sync.Mutex
		wrong map[string]string // what cannot be used, and why
	}
}

// followed is one thing that lies in files.
type followed struct {
	name   string
	paths  []string
	load   func() error
	watch  filewatch.Watch
	failed time.Time
}

// files names the paths for the log. Any of them may be the one that changed.
func (one *followed) files() string {
	if len(one.paths) == 1 {
		return one.paths[0]
	}
	return fmt.Sprintf("one of %d, such as %s", len(one.paths), one.paths[0])
}

// Add follows what lies in the files at paths. The name is that of its setting. Changes count from now on, so load it for the first time afterwards.
func (f *Files) Add(name string, load func() error, paths ...string) {
	one := &followed{name: name, paths: paths, load: load}
	one.watch.Mark(paths...)
	f.list = append(f.list, one)
}

// Empty tells whether there is nothing to follow.
func (f *Files) Empty() bool { return len(f.list) == 0 }

// Run follows the files until ctx ends. Each signal has all of them read at once; nil: there are none.
func (f *Files) Run(ctx context.Context, signals <-chan os.Signal) error {
	tick := time.NewTicker(f.Every)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			for _, one := range f.list {
				f.look(one, now)
			}
		case <-signals:
			f.Logger.Info("SIGHUP received; reloading all watched files")
			for _, one := range f.list {
				one.watch.Mark(one.paths...)
				f.read(one, time.Now())
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (f *Files) look(one *followed, now time.Time) {
	if !one.failed.IsZero() && now.Sub(one.failed) >= retryEvery {
		one.watch.Forget()
	}
	if one.watch.Settled(one.paths...) {
		f.read(one, now)
	}
}

func (f *Files) read(one *followed, now time.Time) {
	err := one.load()
	f.mu.Lock()
	defer f.mu.Unlock()
	if one.failed = (time.Time{}); err == nil {
		f.Logger.Info("reloaded", "what", one.name, "file", one.files())
		delete(f.mu.wrong, one.name)
		return
	}
	one.failed = now
	if why := err.Error(); f.mu.wrong[one.name] != why {
		if f.mu.wrong == nil {
			f.mu.wrong = map[string]string{}
		}
		f.mu.wrong[one.name] = why
		f.Logger.Error("cannot reload a changed file; keeping the previous version", "what", one.name, "file",
			one.files(), "error", why)
	}
}

// Alarms are what a person has to mend.
func (f *Files) Alarms() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := []string{}
	for _, one := range f.list {
		if why := f.mu.wrong[one.name]; why != "" {
			all = append(all, one.name+" not reloaded: "+why)
		}
	}
	return all
}

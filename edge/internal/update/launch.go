package update

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"syscall"
	"time"

	"sluice/core/artifact"
	"sluice/core/vfs"
)

// ErrRestart ends a gateway so that its launcher selects the program again.
var ErrRestart = errors.New("restarting with another program")

// startsMax is how often a trial may start. A power cut is no failure, but the program may be what resets the host.
const startsMax = 3

// Launcher runs the packaged program or an update, and replaces a new program that fails by the previous one.
type Launcher struct {
	FS      vfs.FS
	DataDir string
	Config  Config
	Version string // of the packaged program
	Logger  *slog.Logger
	// Start runs the program in a file, or the packaged one for "", until it ends. It stops the program when ctx ends.
	Start func(ctx context.Context, file string) error
}

// Run returns when ctx ends, or when a program ends that is not on trial. The caller must exclude other launchers.
func (l *Launcher) Run(ctx context.Context) error {
	dir := filepath.Join(l.DataDir, DirName)
	failures := map[string]string{} // by a trial's token; it applies even if the disk is full
	for ctx.Err() == nil {
		p, err := l.prepare(dir, failures)
		if err != nil {
			return err
		}
		if p.Trial != nil {
			var again bool
			if again, err = l.try(ctx, dir, p.Trial, failures); again {
				continue
			}
		} else if p.Current != nil {
			err = l.Start(ctx, path(dir, *p.Current))
		} else {
			err = l.Start(ctx, "")
		}
		if !errors.Is(err, ErrRestart) {
			return err
		}
	}
	return nil
}

// prepare returns the programs that may run, and counts the start of a trial.
func (l *Launcher) prepare(dir string, failures map[string]string) (programs, error) {
	p := loadPrograms(l.FS, dir, l.Logger)
	if t := p.Trial; t != nil {
		failure := failures[t.Token]
		if failure == "" {
			failure = l.admit(dir, p)
		}
		if failure == "" {
			return p, nil
		}
		l.Logger.Error("the new program is rolled back", "artifact", t.Program.Ref(), "reason", failure)
		p = p.ended(failure)
		l.saveOrWarn(dir, p)
	}
	if p.Current == nil {
		return p, nil
	}
	if !supersedes(*p.Current, l.Version) {
		l.Logger.Info("the packaged program replaces the installed update", "update", p.Current.Ref())
		p.Current = nil
		l.saveOrWarn(dir, p)
	} else if err := l.check(dir, *p.Current); errors.Is(err, syscall.ETXTBSY) {
		return p, fmt.Errorf("verify %s, which another process still runs: %w", p.Current.Ref(), err)
	} else if err != nil {
		l.Logger.Error("the installed update is unusable; starting the packaged program", "update", p.Current.Ref(),
			"error", err)
		p.Current = nil
	}
	return p, nil
}

func (l *Launcher) saveOrWarn(dir string, p programs) {
	if err := p.save(l.FS, dir); err != nil {
		l.Logger.Warn("cannot store which program is in use", "error", err)
	}
}

// admit stores another start of the trial, or returns why it must not start.
func (l *Launcher) admit(dir string, p programs) (failure string) {
	t := p.Trial
	if t.Starts++; t.Starts > startsMax {
		return fmt.Sprintf("the new program was started %d times without being confirmed", startsMax)
	}
	if !supersedes(t.Program, l.Version) && !artifact.SameVersion(t.Program.Version, l.Version) {
		return "the installed package has the newer version " + l.Version
	}
	if err := l.check(dir, t.Program); err != nil {
		return "cannot verify the new program: " + err.Error()
	}
	if err := p.save(l.FS, dir); err != nil {
		return "cannot record the start of the new program: " + err.Error()
	}
	return ""
}

func (l *Launcher) check(dir string, m artifact.Manifest) error {
	keys, err := parseKeys(l.Config.ProgramKeys)
	if err == nil {
		err = m.Verify(keys)
	}
	if err == nil && m.Kind != artifact.Program {
		err = errors.New("the artifact is not a program")
	}
	if err == nil {
		_, err = verify(l.FS, dir, m)
	}
	return err
}

// try runs a program on trial, and stops it if it is not confirmed in time. again is false if the program was confirmed
// and then ended by itself, or if ctx has ended.
func (l *Launcher) try(ctx context.Context, dir string, t *trial, failures map[string]string) (again bool, err error) {
	confirmed := func() bool {
		p := loadPrograms(l.FS, dir, l.Logger)
		return p.Current != nil && p.Current.SHA256 == t.Program.SHA256 && (p.Trial == nil || p.Trial.Token != t.Token)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	deadline := time.AfterFunc(l.Config.ConfirmWithin, func() {
		if !confirmed() {
			stop()
		}
	})
	defer deadline.Stop()
	l.Logger.Info("starting a new program on trial", "artifact", t.Program.Ref())
	err = l.Start(running, path(dir, t.Program))
	switch {
	case ctx.Err() != nil:
		return false, err
	case running.Err() != nil: // if it was confirmed while it stopped, this failure is never used
		failures[t.Token] = fmt.Sprintf("the new program did not forward to the core within %v", l.Config.ConfirmWithin)
	case confirmed():
		return false, err
	case err != nil:
		failures[t.Token] = "the new program failed: " + err.Error()
	default:
		failures[t.Token] = "the new program exited"
	}
	return true, nil
}

package update

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/statefile"
)

const programsFile, programsKey = "programs.state", "programs"

// programs says which program the launcher starts. The packaged release reads what all later ones write, so fields may
// only be added. The launcher writes it only while no gateway runs.
type programs struct {
	Current *artifact.Manifest `json:"current,omitempty"` // nil for the packaged program
	Trial   *trial             `json:"trial,omitempty"`
	Last    *result            `json:"last,omitempty"` // of the last trial
}

// trial is a new program that has not been confirmed.
type trial struct {
	Program artifact.Manifest `json:"program"`
	Command string            `json:"command"`
	Token   string            `json:"token"` // of the command, whose id may be used again
	Starts  int               `json:"starts"`
}

type result struct {
	Token   string `json:"token"`
	Command string `json:"command"`
	Version string `json:"version"`
	Failure string `json:"failure,omitempty"`
}

func (p *programs) uses(hash string) bool {
	return p.Current != nil && p.Current.SHA256 == hash || p.Trial != nil && p.Trial.Program.SHA256 == hash
}

// ended returns the state after the trial. It has succeeded if failure is "".
func (p programs) ended(failure string) programs {
	t := p.Trial
	if failure == "" {
		p.Current = &t.Program
	}
	p.Trial, p.Last = nil, &result{t.Token, t.Command, t.Program.Version, failure}
	return p
}

// loadPrograms selects the packaged program if the file is unusable, because a gateway must start regardless.
func loadPrograms(fsys vfs.FS, dir string, logger *slog.Logger) (p programs) {
	// The writer may have been killed before its sync, and a power cut must not undo a result that is reported.
	_ = fsys.SyncDir(dir)
	f, err := statefile.Open(fsys, filepath.Join(dir, programsFile))
	if err == nil && f.Damaged() {
		err = errors.New("the file is corrupt")
	} else if err == nil && f.Values()[programsKey] != nil {
		err = json.Unmarshal(f.Values()[programsKey], &p)
	}
	if err != nil {
		logger.Error("cannot read which update is installed; the packaged program is used",
			"file", filepath.Join(dir, programsFile), "error", err)
		return programs{}
	}
	return p
}

func (p programs) save(fsys vfs.FS, dir string) error {
	return p.saveWith(fsys, dir, statefile.Changes{})
}

func (p programs) saveWith(fsys vfs.FS, dir string, changes statefile.Changes) error {
	f, err := statefile.Open(fsys, filepath.Join(dir, programsFile))
	if err != nil {
		return err
	}
	defer f.Close()
	changes.Put(programsKey, p)
	return f.Commit(changes)
}

// store saves the programs together with the senders that their trial expects.
func (u *Updater) store(p programs, expected topics) error {
	changes := statefile.Changes{}
	changes.Put(sendersKey, expected)
	err := p.saveWith(u.o.FS, u.dir, changes)
	if err == nil {
		u.programs.Store(&p)
	}
	return err
}

// needsProgram reports whether a command needs its program to be downloaded. If not, it ends the command, or leaves it
// waiting for a trial.
func (u *Updater) needsProgram(ctx context.Context, j *job) bool {
	switch p, running := u.programs.Load(), u.host.Version; {
	case u.restarting:
	case p.Trial != nil:
		u.installs.Report(j.ID, devicemsg.AtGateway, "waiting for the trial of "+p.Trial.Program.Ref(), nil)
	case p.Last != nil && p.Last.Token == j.Token:
		u.reportTrial(p.Last)
	case artifact.SameVersion(j.version(), running):
		if u.installs.Begin(ctx, j.ID) {
			u.report(j, outcome{devicemsg.Succeeded, "the gateway already runs this version"})
		}
	case older(running, j.version()) && !u.host.FormatFinal():
		u.reject(j, "the previous upgrade is not finalized yet, which takes 24 hours: send the update again then")
	default:
		return true
	}
	return false
}

func (u *Updater) reportTrial(r *result) {
	if r.Failure != "" {
		u.installs.Report(r.Command, devicemsg.Failed, "rolled back: "+r.Failure, nil)
	} else {
		u.installs.Report(r.Command, devicemsg.Succeeded, "", []byte(r.Version))
	}
}

// stage hands a verified program to the launcher.
func (u *Updater) stage(ctx context.Context, j *job) {
	if j.file == nil || !u.installs.Begin(ctx, j.ID) {
		return
	}
	p := *u.programs.Load()
	p.Trial = &trial{Program: j.file.Manifest, Command: j.ID, Token: j.Token}
	if err := u.store(p, u.senders.regular()); err != nil {
		u.report(j, outcome{devicemsg.Delivered, "cannot store the update; retrying: " + err.Error()})
		return
	}
	u.o.Logger.Info("restarting with a new program", "artifact", j.Artifact)
	u.restart()
}

func (u *Updater) restart() {
	u.restarting = true
	u.host.Restart()
}

// concludeTrial confirms this program once it has proved itself. Any other program that finds a trial was started
// because the trial failed, by a launcher that could not store that.
func (u *Updater) concludeTrial(uptime time.Duration) {
	p, failure := u.programs.Load(), ""
	if p.Trial == nil || u.restarting {
		return
	}
	own := p.Trial.Program.SHA256 == u.host.Program
	version, missing := p.Trial.Program.Version, u.senders.missing(u.expected)
	switch {
	case !own:
		failure = "the new program was not confirmed"
	case !artifact.SameVersion(version, u.host.Version):
		failure = fmt.Sprintf("the new program has version %s, but was signed as %s", u.host.Version, version)
	case uptime < u.config.MinUptime || !u.host.Forwarding():
		return
	case missing != "" && uptime < u.config.ConfirmWithin*4/5: // before the launcher, which would not know the reason
		return
	case missing != "":
		failure = "with the new program, " + missing
	}
	next := p.ended(failure)
	if u.store(next, nil) != nil {
		return // it is tried again; without a confirmation, the launcher rolls back
	}
	u.o.Logger.Info("the trial of a new program has ended", "version", next.Last.Version, "failure", failure)
	if u.reportTrial(next.Last); own && failure != "" {
		u.restart()
	}
}

// supersedes reports whether a verified program may take the place of a version. An earlier release may do so only for
// the version that its signer has named, so it cannot be replayed against a later one.
func supersedes(m artifact.Manifest, version string) bool {
	return older(version, m.Version) || m.Replaces != "" && artifact.SameVersion(m.Replaces, version)
}

// older reports whether version a precedes b, in dpkg's order, after a leading v. A version that is not a number
// precedes all others.
func older(a, b string) bool {
	const digits = "0123456789"
	a, b = strings.TrimPrefix(a, "v"), strings.TrimPrefix(b, "v")
	if numberA, numberB := strings.IndexAny(a, digits) == 0, strings.IndexAny(b, digits) == 0; !numberA || !numberB {
		return numberB
	}
	for a != "" || b != "" {
		if x, y := weight(a), weight(b); x != y {
			return x < y
		} else if x != 0 {
			a, b = a[1:], b[1:]
			continue
		}
		restA, restB := strings.TrimLeft(a, digits), strings.TrimLeft(b, digits)
		x, y := strings.TrimLeft(a[:len(a)-len(restA)], "0"), strings.TrimLeft(b[:len(b)-len(restB)], "0")
		if order := cmp.Or(cmp.Compare(len(x), len(y)), cmp.Compare(x, y)); order != 0 {
			return order < 0
		}
		a, b = restA, restB
	}
	return false
}

// weight orders the first character of a version's rest: a tilde, then the end or a digit, letters, and all others.
func weight(rest string) int {
	if rest == "" {
		return 0
	}
	switch c := rest[0]; {
	case c == '~':
		return -1
	case c >= '0' && c <= '9':
		return 0
	case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z':
		return int(c)
	default:
		return int(c) + 256
	}
}

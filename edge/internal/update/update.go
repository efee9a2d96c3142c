// Package update installs artifacts: firmware on a gateway's devices, and new programs on the gateway itself.
//
// Each installation is a command in edge/command, which stores it and reports its states. This package downloads an
// artifact once for all commands that name it, verifies it, and starts and observes the installation. It opens no
// connection to the core while no such command is open. DESIGN.md has the invariants and the crash cases.
package update

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/edge/command"
	"sluice/edge/listener"
)

// DirName is the package's directory in the data directory.
const DirName = "update"

const (
	// tickEvery is how soon the cache yields to the buffer, and a paused download continues.
	tickEvery = 2 * time.Second
	// queryEvery is how often an installing device is asked for its version. Its responses cross the uplink.
	queryEvery = 30 * time.Second
)

// Options configure Open.
type Options struct {
	FS      vfs.FS
	DataDir string
	Queue   *command.Queue
	Logger  *slog.Logger
	Listen  listener.Func
	// FreeBytesMin is the free disk space below which the cache is emptied, so that it never causes a full buffer.
	FreeBytesMin int64
	// Login authenticates a hawkBit client, notes its presence, and returns its device name.
	Login func(ctx context.Context, name, token, address string) (string, error)
}

// Source reads artifacts from the core, as artifact.Find and artifact.Read do.
type Source interface {
	FindArtifact(ctx context.Context, ref string) (artifact.Manifest, error)
	ReadArtifact(ctx context.Context, m artifact.Manifest, first int64, take func([]byte) error) error
}

// Host is the process around the gateway.
type Host struct {
	Source  Source
	Version string // of the running program
	Program string // the hash with which Launch started this program; "" for the packaged one
	// Uplink returns why downloads must pause, or "", and the uplink's bandwidth limit.
	Uplink func() (pause string, bytesPerSecond int64)
	// Forwarding reports whether this program has reached the core, and its uplink works.
	Forwarding  func() bool
	FormatFinal func() bool
	// Restart stops the gateway with ErrRestart.
	Restart func()
}

// Updater performs the installs of one gateway.
type Updater struct {
	config   Config
	o        Options
	host     Host
	dir      string
	installs *command.Installs
	listener net.Listener // nil without firmwareKeys
	url      string
	wake     chan struct{}
	turn     chan struct{} // held by the one download that may write
	senders  *senders
	expected topics // by the trial of this program

	active     atomic.Pointer[jobs]
	programs   atomic.Pointer[programs]
	downloaded atomic.Int64 // bytes from the core
	served     atomic.Int64 // requests for a file
	evicted    atomic.Int64 // times that the cache yielded to the buffer

	mu        sync.Mutex
	downloads map[wanted]*download // changed only by Run

	// Owned by Run.
	memos      map[string]*memo // by token
	restarting bool             // the launcher takes over, so the programs must not change any more
}

// job is a snapshot of an install.
type job struct {
	command.Install
	file *file // nil until the artifact is verified
}

func (j *job) version() string {
	_, version, _ := strings.Cut(j.Artifact, "@")
	return version
}

// jobs has the oldest open install of each device. A device performs one at a time.
type jobs struct{ byDevice, byToken map[string]*job }

// memo is what has been done for a job in this run.
type memo struct {
	offered bool
	queried time.Time
}

// Open creates the listener. The queue must not run yet.
func Open(c Config, o Options) (u *Updater, err error) {
	u = &Updater{
		senders: newSenders(c.ConfirmWithin),
		config:  c, o: o, dir: filepath.Join(o.DataDir, DirName), url: strings.TrimRight(c.URL, "/"),
		wake: make(chan struct{}, 1), turn: make(chan struct{}, 1), downloads: map[wanted]*download{},
	}
	if c.Listen != "" {
		if u.listener, err = o.Listen.Open(c.Listen, o.Logger); err != nil {
			return nil, fmt.Errorf("updates.listen: %w", err)
		}
		if u.url == "" && strings.HasSuffix(c.Listen, ":0") {
			u.url = "http://" + u.listener.Addr().String()
		} else if u.url == "" {
			u.url = "http://" + c.Listen
		}
	}
	p := loadPrograms(o.FS, u.dir, o.Logger)
	u.programs.Store(&p)
	if p.Trial != nil {
		if u.expected, err = loadSenders(o.FS, u.dir); err != nil {
			u.Close()
			return nil, fmt.Errorf("read what the trial of the new program expects: %w", err)
		}
		u.senders.expect(u.expected)
	}
	u.active.Store(&jobs{})
	u.installs = o.Queue.Installs(u.observe)
	return u, nil
}

// Use connects the updater to its process. Call it before Run, which otherwise does nothing.
func (u *Updater) Use(h Host) { u.host = h }

// Close releases the listener, if Run is not reached.
func (u *Updater) Close() {
	if u != nil && u.listener != nil {
		_ = u.listener.Close()
	}
}

// Run works until ctx ends.
func (u *Updater) Run(ctx context.Context) {
	defer u.Close()
	if u == nil || u.host.Source == nil {
		return
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer u.stopDownloads(nil)
	// A device must not be served before the first step, or it would conclude that its installation is gone.
	serve := sync.OnceFunc(func() { serving.Go(func() { u.serve(ctx) }) })
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	for began := time.Now(); ctx.Err() == nil; {
		installs, changed := u.installs.Open()
		u.yield()
		u.concludeTrial(time.Since(began))
		if u.programs.Load().Trial == nil {
			u.senders.prune()
		}
		u.step(ctx, installs)
		serve()
		select {
		case <-changed:
		case <-u.wake:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (u *Updater) nudge() {
	select {
	case u.wake <- struct{}{}:
	default:
	}
}

// step brings the downloads and the offers in line with the open installs.
func (u *Updater) step(ctx context.Context, installs []command.Install) {
	active := &jobs{byDevice: map[string]*job{}, byToken: map[string]*job{}}
	needed := map[wanted]bool{}
	var first []*job
	for _, i := range installs {
		j, w := &job{Install: i}, wanted{i.Artifact, artifact.Firmware}
		if i.Profile == devicemsg.ProfileGateway {
			if w.kind = artifact.Program; !u.needsProgram(ctx, j) {
				continue
			}
		}
		p := &progress{}
		if !j.Check {
			needed[w] = true
			p = u.want(ctx, w)
		}
		if p.err != nil && (!j.Started || w.kind == artifact.Program) { // a device may already have the file
			u.reject(j, p.err.Error())
			continue
		}
		j.file = p.file
		if j.file == nil && !j.Check {
			u.installs.Report(j.ID, devicemsg.AtGateway, p.note, nil)
		}
		if earlier := active.byDevice[j.Device]; earlier != nil {
			u.installs.Report(j.ID, devicemsg.AtGateway, "waiting for an earlier installation", nil)
			continue
		}
		active.byDevice[j.Device], active.byToken[j.Token] = j, j
		first = append(first, j)
	}
	u.active.Store(active)
	u.stopDownloads(needed)
	memos := map[string]*memo{}
	for _, j := range first {
		if memos[j.Token] = u.memos[j.Token]; memos[j.Token] == nil {
			memos[j.Token] = &memo{}
		}
		if j.Profile == devicemsg.ProfileGateway {
			u.stage(ctx, j)
		} else {
			u.drive(ctx, j, memos[j.Token])
		}
	}
	u.memos = memos
}

func (u *Updater) reject(j *job, reason string) {
	state := devicemsg.Refused
	if j.Started {
		state = devicemsg.Failed
	}
	u.installs.Report(j.ID, state, reason, nil)
}

// drive offers the message that starts a device's installation, and later asks the device for its version.
func (u *Updater) drive(ctx context.Context, j *job, m *memo) {
	p := profiles[j.Profile]
	ready := j.file != nil || j.Check
	switch {
	case ready == m.offered:
	case j.Check:
		m.offered = true
		u.installs.Offer(j.ID, p.query(j))
	case p.trigger != nil:
		var trigger *devicemsg.Command
		if m.offered = ready; ready {
			var err error
			if trigger, err = p.trigger(j, u.url+filesPath+j.Token+"/"+j.file.File); err != nil {
				u.reject(j, err.Error())
			}
		}
		u.installs.Offer(j.ID, trigger)
	}
	switch {
	case p.query == nil || !j.Started:
	case m.queried.IsZero():
		m.queried = time.Now()
	case time.Since(m.queried) >= queryEvery:
		m.queried = time.Now()
		u.installs.Query(ctx, j.ID, p.query(j))
	}
}

// observe passes a device's message to the profile of its installation.
func (u *Updater) observe(device, topic string, payload []byte) {
	if j := u.active.Load().byDevice[device]; j != nil && profiles[j.Profile].observe != nil {
		u.report(j, profiles[j.Profile].observe(j, topic, payload))
	}
}

// reasonLengthMax limits the characters that a reason takes from a device.
const reasonLengthMax = 300

func (u *Updater) report(j *job, o outcome) {
	var response []byte
	if o.state == devicemsg.Succeeded {
		response = []byte(j.version())
	}
	if o.state != "" {
		u.installs.Report(j.ID, o.state, fmt.Sprintf("%.*s", reasonLengthMax, o.reason), response)
	}
}

// Alarms returns the problems that need an operator.
func (u *Updater) Alarms() []string {
	if u == nil {
		return nil
	}
	if p := u.programs.Load(); p.Current != nil && u.host.Program == "" && supersedes(*p.Current, u.host.Version) {
		return []string{fmt.Sprintf("the installed update %s is corrupt or no longer trusted, so the packaged "+
			"program runs: send the update again", p.Current.Ref())}
	}
	return nil
}

// Status is what /status shows.
func (u *Updater) Status() any {
	artifacts := map[string]string{}
	u.mu.Lock()
	defer u.mu.Unlock()
	for w, d := range u.downloads {
		artifacts[w.ref] = d.String()
	}
	s := map[string]any{"url": u.url, "artifacts": artifacts, "on_trial": u.programs.Load().Trial != nil}
	if u.host.Program != "" {
		s["program"] = filepath.Join(u.dir, u.host.Program)
	}
	return s
}

// WritePrometheus writes the metrics.
func (u *Updater) WritePrometheus(w io.Writer) {
	_, _ = fmt.Fprintf(w, "sluice_update_downloaded_bytes_total %d\nsluice_update_device_downloads_total %d\n"+
		"sluice_update_cache_evictions_total %d\n", u.downloaded.Load(), u.served.Load(), u.evicted.Load())
}

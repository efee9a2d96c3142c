// Package presence tracks which devices are connected to a gateway.
//
// A device is online while it has at least one connection, so the late end of an old connection cannot hide a new one.
// Only each device's latest state waits for the core; changes during an outage are not queued. The names of online
// devices are stored before they are reported, so that the gateway can report them offline after a crash.
package presence

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/edge/statefile"
)

// FileName is the tracker's file in the data directory.
const FileName = "presence.state"

// devicesDefault limits memory during an outage, when devices with random client ids leave a record each.
const devicesDefault = 200_000

// Options configure Open.
type Options struct {
	FS      vfs.FS
	File    string
	Gateway string // its name
	Clock   *devicemsg.Clock
	Logger  *slog.Logger
	// Registered reports whether a device or user has a name. No other client may use it.
	Registered func(name string) bool
}

// Tracker holds the presence of a gateway's devices. A nil tracker ignores connections.
type Tracker struct {
	config  Config
	o       Options
	started time.Time
	changed wait.Notifier

	// Owned by the caller of Pending and Reported.
	file    *statefile.File
	fileErr error

	mu        sync.Mutex
	devices   map[string]*device
	pending   []*device // have an unreported change, oldest first
	run       string
	seq       int64
	online    int
	untracked int64
	closed    bool
	since     time.Time // started, by the core's clock
}

type device struct {
	record      devicemsg.Presence // Since is set when it is first reported
	changed     time.Time          // by the local clock
	connections int
	timer       *time.Timer // takes the device offline
	left        time.Time   // when its last connection ended
	reason      string      // why
	offlineAt   time.Time
	pending     bool
	stored      bool
}

// Open reads which devices were online when the gateway last ran. Those that do not return are reported offline.
func Open(c Config, o Options) (*Tracker, error) {
	file, err := statefile.Open(o.FS, o.File)
	if err != nil {
		return nil, fmt.Errorf("read presence: %w", err)
	}
	if file.Damaged() {
		o.Logger.Warn("the file that lists online devices is corrupt; the presence of some devices is unknown until "+
			"they connect",
			"file", o.File)
	}
	c.MaxDevices = cmp.Or(c.MaxDevices, devicesDefault)
	t := &Tracker{config: c, o: o, run: devicemsg.NewID(), started: time.Now(), file: file, devices: map[string]*device{}}
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, value := range file.Values() {
		d := &device{record: devicemsg.Presence{Device: name}, stored: true}
		_ = json.Unmarshal(value, &d.record.Protocol) // without it, the record only lacks its protocol
		t.devices[name] = d
		t.leave(d, c.Grace, "the gateway restarted")
	}
	return t, nil
}

// Name returns the name of a device in presence and commands, or "" if it has none. user is "" if it is anonymous.
func (t *Tracker) Name(user, client string) string {
	if client != user && t.o.Registered(client) {
		client = ""
	}
	name := cmp.Or(user, client)
	if t.config.Identity == ByClient {
		name = cmp.Or(client, user)
	}
	if devicemsg.CheckDevice(name) != nil || name == devicemsg.ShadowReceiver {
		return ""
	}
	return name
}

// Connect counts an MQTT connection. Call the result once, when the connection ends.
func (t *Tracker) Connect(name, client string) (end func(reason string)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.arrive(name, "mqtt", client)
	if d == nil {
		return func(string) {}
	}
	d.connections++
	return func(reason string) {
		t.mu.Lock()
		defer t.mu.Unlock()
		d.connections--
		t.leave(d, t.config.Grace, reason)
	}
}

// Request keeps a device online for the HTTP timeout.
func (t *Tracker) Request(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if d := t.arrive(name, "http", ""); d != nil {
		t.leave(d, t.config.HTTPTimeout, "no request within presence.httpTimeout")
	}
}

// Set records whether a device that the gateway polls is answering. Repeated calls with the same state cost nothing.
func (t *Tracker) Set(name, protocol string, online bool, reason string) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	d := t.find(name)
	if d == nil {
		return
	}
	d.connections, d.record.Protocol = 1, protocol // the poller, which keeps the entry from being forgotten
	if online {
		t.set(d, devicemsg.Online, "", time.Now())
	} else {
		t.set(d, devicemsg.Offline, reason, time.Now())
	}
}

func (t *Tracker) find(name string) *device {
	d := t.devices[name]
	switch {
	case t.closed:
		return nil
	case d == nil && (len(t.devices) >= t.config.MaxDevices || devicemsg.CheckDevice(name) != nil):
		if t.untracked++; t.untracked == 1 {
			t.o.Logger.Warn("not tracking a device's presence: its name is invalid, or presence.maxDevices is reached",
				"device", name, "limit", t.config.MaxDevices)
		}
	case d == nil:
		d = &device{record: devicemsg.Presence{Device: name}}
		t.devices[name] = d
	}
	return d
}

func (t *Tracker) arrive(name, protocol, client string) *device {
	d := t.find(name)
	if d != nil && d.record.State != devicemsg.Online {
		if d.record.Protocol, d.record.Client = protocol, client; client == name || len(client) > devicemsg.NameBytesMax {
			d.record.Client = ""
		}
		t.set(d, devicemsg.Online, "", time.Now())
	}
	return d
}

// leave takes a device offline after a delay, unless it has a connection by then.
func (t *Tracker) leave(d *device, delay time.Duration, reason string) {
	now := time.Now()
	if t.closed || now.Add(delay).Before(d.offlineAt) { // an HTTP request keeps it online for longer
		return
	}
	d.left, d.reason, d.offlineAt = now, reason, now.Add(delay)
	if d.timer != nil {
		d.timer.Reset(delay)
		return
	}
	d.timer = time.AfterFunc(delay, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if d.connections == 0 && !time.Now().Before(d.offlineAt) {
			t.set(d, devicemsg.Offline, d.reason, d.left)
		}
	})
}

func (t *Tracker) set(d *device, state devicemsg.Availability, reason string, at time.Time) {
	if d.record.State == state {
		return
	}
	if state == devicemsg.Online {
		t.online++
	} else if d.record.State == devicemsg.Online {
		t.online--
	}
	d.record.State, d.record.Reason, d.record.Since, d.changed = state, reason, time.Time{}, at
	t.queue(d)
}

func (t *Tracker) queue(d *device) {
	t.seq++
	d.record.Seq = t.seq
	if !d.pending {
		d.pending = true
		t.pending = append(t.pending, d)
	}
	t.changed.Notify()
}

// Stop takes all devices offline and ignores later connections.
func (t *Tracker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, d := range t.devices {
		if d.timer != nil {
			d.timer.Stop()
		}
		t.set(d, devicemsg.Offline, "the gateway stopped", time.Now())
	}
}

// Close releases the file and the timers. Nothing may call Pending or Reported any more.
func (t *Tracker) Close() {
	if t != nil {
		t.Stop()
		t.file.Close()
	}
}

// Status is the tracker's part of /status.
type Status struct {
	Online     int   `json:"online"`
	Unreported int   `json:"unreported"` // devices whose state the core does not have yet
	Untracked  int64 `json:"untracked"`  // connections and requests that were not tracked
}

func (t *Tracker) status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Status{t.online, len(t.pending), t.untracked}
}

// Status returns a [Status].
func (t *Tracker) Status() any { return t.status() }

// WritePrometheus writes the tracker's metrics.
func (t *Tracker) WritePrometheus(w io.Writer) {
	s := t.status()
	_, _ = fmt.Fprintf(w, "sluice_presence_online_devices %d\nsluice_presence_unreported_devices %d\n"+
		"sluice_presence_untracked_total %d\n", s.Online, s.Unreported, s.Untracked)
}

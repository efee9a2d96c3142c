// Package shadow serves the topics and documents of AWS IoT's device shadows from a gateway's disk.
//
// The bridge sets the desired values, and a device its reported values. A device can also remove desired values. It
// receives only its own shadow, and receives a change only after it is synced. The package speaks no protocol:
// edge/mqtt connects it to the devices, and bridge/downlink to the core.
// bridge/internal/desired/DESIGN.md describes the whole path.
package shadow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"sluice/core/devicemsg"
	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/edge/statefile"
)

// FileName is the store's file in the data directory.
const FileName = "shadows.state"

const (
	// shadowsDefault and bytesDefault limit the memory, in which all shadows are held.
	shadowsDefault = 100_000
	bytesDefault   = 32 << 20
)

var errFull = errors.New("the gateway has reached shadows.maxDevices or shadows.maxBytes: raise it, " +
	"or stop the gateway and delete " + FileName + ", which is rebuilt as devices connect")

// Config is the section `shadows` of a gateway's configuration.
type Config struct {
	// Serve [device shadows](../devices/shadows.md) on the MQTT topics `$aws/things/NAME/shadow/…`. Requires
	// `commands.enabled`.
	Enabled bool `yaml:"enabled"`
	// Maximum number of shadows. 0 means 100,000.
	MaxDevices int `yaml:"maxDevices"`
	// Maximum size of all shadows, which are held in memory. 0 means 32MiB.
	MaxBytes int64 `yaml:"maxBytes"`
}

// Validate returns an error that names the invalid setting.
func (c Config) Validate() error {
	switch {
	case c.MaxDevices < 0:
		return fmt.Errorf("maxDevices: %d: must not be negative", c.MaxDevices)
	case c.MaxBytes < 0:
		return fmt.Errorf("maxBytes: %d: must not be negative", c.MaxBytes)
	}
	return nil
}

// Options configure Open.
type Options struct {
	Config  Config
	FS      vfs.FS
	File    string
	Gateway string
	Now     func() time.Time
	// Instance changes when a name passes to another device.
	Instance func(name string) (string, error)
	Logger   *slog.Logger
}

// entry is a shadow as it is stored, under its device's name. Its values are replaced, never modified.
type entry struct {
	Version    int64            `json:"version,omitempty"`
	Revision   int64            `json:"revision,omitempty"`
	Digest     string           `json:"digest,omitempty"`
	Desired    devicemsg.Values `json:"desired,omitempty"`
	Reported   devicemsg.Values `json:"reported,omitempty"`
	Cleared    devicemsg.Values `json:"cleared,omitempty"`    // by the device, until the bridge's next change
	DesiredAt  int64            `json:"desired_at,omitempty"` // seconds since 1970
	ReportedAt int64            `json:"reported_at,omitempty"`
	Instance   string           `json:"instance,omitempty"`

	bytes int
}

// Store holds a gateway's shadows. It is safe for concurrent use.
type Store struct {
	o       Options
	changed wait.Notifier

	// syncing is held during a sync and while its messages are sent, so that they keep their order. Callers that wait
	// for it share the next sync. It is taken before mu.
	syncing sync.Mutex
	file    *statefile.File

	mu       sync.Mutex
	entries  map[string]entry
	bytes    int
	links    map[string][]*Link
	unsent   map[string]bool // the core lacks the current state
	changes  statefile.Changes
	outbox   []message
	err      error // of the last write
	full     bool
	rejected int64
}

// Open reads the stored shadows.
func Open(o Options) (*Store, error) {
	file, err := statefile.Open(o.FS, o.File)
	if err != nil {
		return nil, fmt.Errorf("read shadows: %w", err)
	}
	s := &Store{
		o: o, file: file, entries: map[string]entry{}, links: map[string][]*Link{}, unsent: map[string]bool{},
		changes: statefile.Changes{},
	}
	damaged := file.Damaged()
	for name, value := range file.Values() {
		e := entry{bytes: len(name) + len(value)}
		if json.Unmarshal(value, &e) != nil {
			damaged = true
			continue
		}
		s.entries[name], s.bytes = e, s.bytes+e.bytes
	}
	if damaged {
		o.Logger.Error("the file of device shadows is corrupt; the bridge sends the desired values again", "file", o.File)
	}
	s.Refresh() // the file may be older or newer than what the core has
	return s, nil
}

// Close releases the file. It does nothing on a nil store.
func (s *Store) Close() {
	if s != nil {
		s.file.Close()
	}
}

// put stores an entry, unless that would exceed a limit.
func (s *Store) put(name string, e entry) error {
	value := marshal(e)
	old, exists := s.entries[name]
	e.bytes = len(name) + len(value)
	tooMany := !exists && len(s.entries) >= cmp.Or(s.o.Config.MaxDevices, shadowsDefault)
	tooLarge := e.bytes > old.bytes && int64(s.bytes+e.bytes-old.bytes) > cmp.Or(s.o.Config.MaxBytes, bytesDefault)
	if tooMany || tooLarge {
		s.full = true
		return errFull
	}
	s.entries[name], s.bytes = e, s.bytes+e.bytes-old.bytes
	s.changes[name], s.unsent[name] = value, true
	return nil
}

// use returns a device's shadow. It creates a missing one, whose record makes the bridge send the desired values.
func (s *Store) use(name string) (entry, error) {
	e, exists := s.entries[name]
	instance, err := s.o.Instance(name)
	if err != nil {
		instance = e.Instance
	}
	if exists && instance == e.Instance {
		return e, nil
	}
	if e.Instance = instance; len(e.Reported) > 0 { // by the hardware that had the name before
		e.Reported = nil
		e.Version++
	}
	return e, s.put(name, e)
}

// change calls do with the lock, syncs, and then sends the messages that do has queued.
func (s *Store) change(do func()) error {
	s.mu.Lock()
	do()
	s.mu.Unlock()
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	changes, outbox, err := s.changes, s.outbox, s.err
	s.changes, s.outbox = statefile.Changes{}, nil
	s.mu.Unlock()
	if len(changes) > 0 || err != nil && len(outbox) > 0 {
		err = s.file.Commit(changes)
	}
	s.mu.Lock()
	if err != nil && s.err == nil {
		s.o.Logger.Error("cannot store device shadows; updates are rejected", "error", err)
	}
	if s.err = err; len(s.unsent) > 0 {
		s.changed.Notify()
	}
	s.mu.Unlock()
	for _, m := range outbox {
		m.send(err)
	}
	return err
}

// Apply is the handler of the commands for devicemsg.ShadowReceiver.
func (s *Store) Apply(_ context.Context, c devicemsg.Command) (response []byte, err error) {
	var changes []devicemsg.ShadowChange
	if c.Sender != devicemsg.ShadowReceiver || json.Unmarshal(c.Payload, &changes) != nil {
		return nil, errors.New("the command is not a list of desired values from the bridge: use `sluice desired set`")
	}
	synced := s.change(func() {
		for _, change := range changes {
			if failed := s.apply(change); failed != nil {
				err = fmt.Errorf("device %.100q: %w", change.Device, failed)
			}
		}
	})
	return nil, errors.Join(synced, err)
}

func (s *Store) apply(c devicemsg.ShadowChange) error {
	if err := errors.Join(devicemsg.CheckDevice(c.Device), c.Desired.Check()); err != nil {
		return err
	}
	old, err := s.use(c.Device)
	if err != nil {
		return err
	}
	if s.unsent[c.Device] = true; c.Revision != old.Revision {
		return nil // the bridge has an outdated record, and decides again when it has the current one
	}
	e := old
	e.Version = max(e.Version, c.Version)
	changed := c.Digest != e.Digest
	if len(e.Cleared) > 0 { // a change that only confirms the removal must not outdate the device's version
		changed = c.Desired.Delta(e.Desired) != nil || e.Desired.Delta(c.Desired) != nil
		e.Cleared, e.Digest = nil, c.Digest
	}
	changed = changed || c.Moved && len(e.Reported) > 0
	if changed {
		e.Version++
		e.Revision, e.Digest, e.Desired, e.DesiredAt = e.Version, c.Digest, c.Desired, s.o.Now().Unix()
	}
	if c.Moved {
		e.Reported = nil
	}
	if e.Version == old.Version && len(old.Cleared) == 0 {
		return nil
	}
	if err := s.put(c.Device, e); err != nil || e.Version == old.Version {
		return err
	}
	if changed {
		s.announce(c.Device, old, e, section{Desired: patch(old.Desired, e.Desired)}, "")
	}
	s.queueDelta(s.links[c.Device], c.Device, e, "")
	return nil
}

// Pending returns shadows that the core lacks, up to about a size, and a channel that is closed when there may be more.
func (s *Store) Pending(bytesMax int) (shadows []devicemsg.Shadow, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.unsent {
		e := s.entries[name]
		shadows = append(shadows, devicemsg.Shadow{
			Gateway: s.o.Gateway, Device: name, Version: e.Version, Revision: e.Revision, Digest: e.Digest,
			Reported: e.Reported, Cleared: e.Cleared,
		})
		const recordBytes = 100 // besides the names and the values
		if bytesMax -= recordBytes + 2*(len(s.o.Gateway)+len(name)) + e.bytes; bytesMax <= 0 {
			break
		}
	}
	return shadows, s.changed.Wait()
}

// Reported records that the core has the shadows.
func (s *Store) Reported(shadows []devicemsg.Shadow) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sent := range shadows {
		if e := s.entries[sent.Device]; e.Version == sent.Version && len(e.Cleared) == len(sent.Cleared) {
			delete(s.unsent, sent.Device)
		}
	}
}

// Refresh makes all shadows pending.
func (s *Store) Refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range s.entries {
		s.unsent[name] = true
	}
	s.changed.Notify()
}

// Link is one connection of a device.
type Link struct {
	store *Store
	name  string
	send  func(topic string, payload []byte)
}

// Attach passes the messages of a device's shadow to send, which must not block or call the store.
func (s *Store) Attach(name string, send func(topic string, payload []byte)) *Link {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &Link{s, name, send}
	s.links[name] = append(slices.Clip(s.links[name]), l) // queued messages share the old slice
	return l
}

// Close detaches the connection.
func (l *Link) Close() {
	s := l.store
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links[l.name] = slices.DeleteFunc(slices.Clone(s.links[l.name]), func(other *Link) bool { return other == l })
	if len(s.links[l.name]) == 0 {
		delete(s.links, l.name)
	}
}

// Status is the store's part of /status.
type Status struct {
	Shadows    int    `json:"shadows"`
	Unreported int    `json:"unreported"` // changes that the core does not have yet
	Rejected   int64  `json:"rejected_requests"`
	Error      string `json:"error,omitempty"`
}

func (s *Store) status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Status{Shadows: len(s.entries), Unreported: len(s.unsent), Rejected: s.rejected}
	if s.err != nil {
		out.Error = "cannot store device shadows: " + s.err.Error()
	} else if s.full {
		out.Error = errFull.Error()
	}
	return out
}

// Status returns a [Status].
func (s *Store) Status() any { return s.status() }

// Alarms returns the problems that need an operator.
func (s *Store) Alarms() []string {
	if problem := s.status().Error; problem != "" {
		return []string{problem}
	}
	return nil
}

// WritePrometheus writes the store's metrics.
func (s *Store) WritePrometheus(w io.Writer) {
	status := s.status()
	_, _ = fmt.Fprintf(w, "sluice_shadow_devices %d\nsluice_shadow_unreported %d\nsluice_shadow_rejected_total %d\n",
		status.Shadows, status.Unreported, status.Rejected)
}

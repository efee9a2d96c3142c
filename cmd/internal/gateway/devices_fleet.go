package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/fleet"
	"sluice/core/filewatch"
	"sluice/core/topiclog"
	"sluice/edge/device"
)

func (c *Config) checkDevices() error {
	if t := c.Devices.Topic; t != "" {
		if err := fleet.CheckTopic("devices.topic", t); err != nil {
			return err
		}
	}
	if c.Devices.Interval < fleet.IntervalMin {
		return fmt.Errorf("devices.interval: %v: must be at least %v", c.Devices.Interval, fleet.IntervalMin)
	}
	return nil
}

// fleetCopy copies the fleet's devices from their topic into the gateway's store, where they count also while the link is down. It tells the topic of those that have changed here.
type fleetCopy struct {
	config Config
	store  device.Store
	logger *slog.Logger
	poller *fleet.Poller // nil until the next copy
	set    *metrics.Set
	wake   chan struct{}
	shares chan chan<- error // requests for a copy at once
	seen   filewatch.Watch   // of the store, when it was last looked at for changes

	mu struct {
		sync.Mutex
		uplink  Uplink
		at      time.Time // of the last copy
		wrong   string    // why the last try failed
		waiting int       // devices that have changed here, and that the topic does not know yet
	}
}

func newFleetCopy(c Config, logger *slog.Logger) *fleetCopy {
	f := &fleetCopy{config: c, store: device.StoreIn(c.DataDir), logger: logger.With("component", "devices"), set: metrics.NewSet(), wake: make(chan struct{}, 1)}
	f.mu.uplink, f.shares = c.Uplink, make(chan chan<- error)
	f.set.NewGauge("sluice_devices_fleet_copy_age_seconds", func() float64 {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.mu.at.IsZero() {
			return -1
		}
		return time.Since(f.mu.at).Seconds()
	})
	return f
}

// use has the next look go over another link.
func (f *fleetCopy) use(u Uplink) {
	if f == nil {
		return
	}
	f.mu.Lock()
	f.mu.uplink = u
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Run copies at once, and then every interval, until ctx ends.
func (f *fleetCopy) Run(ctx context.Context) error {
	defer f.disconnect()
	for failures := 0; ctx.Err() == nil; {
		err := f.copy(ctx)
		if ctx.Err() != nil {
			break
		}
		f.judge(err)
		wait := f.config.Devices.Interval
		if err == nil {
			failures = 0
		} else if failures++; !fleet.IsPermanent(err) {
			wait = min(wait, fleet.Backoff(failures))
		}
		f.pause(ctx, wait)
	}
	return nil
}

// noticeEvery is how late the gateway sees that the fleet has to know of a device.
const noticeEvery = time.Second

// pause waits until the next look is due, or there is a reason for one before.
func (f *fleetCopy) pause(ctx context.Context, wait time.Duration) {
	due, notice := time.NewTimer(wait), time.NewTicker(noticeEvery)
	defer due.Stop()
	defer notice.Stop()
	for {
		select {
		case <-notice.C:
			if f.changedHere() {
				return
			}
		case done := <-f.shares:
			done <- f.copy(ctx)
		case <-due.C:
			return
		case <-f.wake:
			f.disconnect()
			return
		case <-ctx.Done():
			return
		}
	}
}

// share returns when the topic has the changes that were made here, so that they survive the loss of this server.
func (f *fleetCopy) share(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, replicatedInterval)
	defer cancel()
	done := make(chan error, 1)
	select {
	case f.shares <- done:
	case <-ctx.Done():
	}
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("store the device in the topic %s: %w", f.config.Devices.Topic, err)
	}
	return nil
}

// changedHere says whether somebody has changed a device of the fleet on this gateway since the last time.
func (f *fleetCopy) changedHere() bool {
	if changed, err := f.seen.Changed(filepath.Join(f.config.DataDir, device.StoreFile)); err != nil || !changed {
		return false
	}
	waiting, err := f.store.Waiting(1)
	return err == nil && len(waiting) > 0
}

func (f *fleetCopy) judge(err error) {
	waiting, _ := f.store.Waiting(waitingShown) // that it cannot be read is an alarm elsewhere
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.waiting = len(waiting)
	if err == nil {
		f.mu.at, f.mu.wrong = time.Now(), ""
		return
	}
	if f.mu.wrong == "" {
		f.logger.Warn("cannot synchronise the device list that gateways share; using the local copy", "topic",
			f.config.Devices.Topic, "waiting", len(waiting), "error", err)
	}
	f.mu.wrong = err.Error()
}

// waitingShown bounds the number in /status.
const waitingShown = 1000

// copy has gateway and topic tell each other what is new. A topic that is not there yet has no devices, and is made for the first one.
func (f *fleetCopy) copy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fleet.ContactTimeout)
	defer cancel()
	if f.poller == nil {
		f.mu.Lock()
		u := f.mu.uplink
		f.mu.Unlock()
		options, err := u.Options(f.logger)
		if err != nil {
			return err
		}
		f.poller = fleet.NewPoller(u.Core, options)
	}
	return f.poller.Poll(ctx, f.copyOver)
}

func (f *fleetCopy) disconnect() {
	if f.poller != nil {
		f.poller.Close()
		f.poller = nil
	}
}

func (f *fleetCopy) copyOver(ctx context.Context, s *fleet.Session) error {
	name := f.config.Devices.Topic
	found, missing, err := s.Topics(ctx, name)
	if err != nil {
		return err
	}
	topic, err := found[name], missing[name]
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		waiting, err := f.store.Waiting(1)
		if err != nil || len(waiting) == 0 {
			return err
		}
		if topic, err = s.Have(ctx, name); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	return f.exchange(ctx, s, topic)
}

// toldAtOnce changes are written before the topic is read again. It is read in between so that a link that breaks costs little.
const toldAtOnce = 100

// exchange reads what is new in the topic, and writes what has changed here, until both know the same.
func (f *fleetCopy) exchange(ctx context.Context, s *fleet.Session, topic fleet.Topic) error {
	told := map[string][]byte{}
	for {
		if err := f.read(ctx, s, topic, told); err != nil {
			return err
		}
		waiting, err := f.store.Waiting(toldAtOnce)
		if err != nil || len(waiting) == 0 {
			return err
		}
		before := told
		told = map[string][]byte{}
		for _, w := range waiting {
			if value, ok := before[w.Name]; ok && bytes.Equal(value, w.Value) {
				return fmt.Errorf("write to %s: the record for the device %q was written, "+
					"but is missing when the topic is read back", topic.Name, w.Name)
			}
			if _, err := s.Put(ctx, topic, w.Name, w.Value); err != nil {
				return err
			}
			told[w.Name] = w.Value
		}
	}
}

// read copies what is new in the topic. told is what this gateway has written since the last reading.
func (f *fleetCopy) read(ctx context.Context, s *fleet.Session, topic fleet.Topic, told map[string][]byte) error {
	text, err := f.store.Position()
	if err != nil {
		return err
	}
	var at topiclog.Position
	if len(text) > 0 {
		if err := json.Unmarshal(text, &at); err != nil {
			return fmt.Errorf("read the saved offset of the devices topic: %w", err)
		}
	}
	news := &fleetNews{fleetCopy: f, told: told}
	for _, m := range at.Marks {
		news.readThroughMs = max(news.readThroughMs, m.TimeMs)
	}
	if news.begin(at.Marks == nil); news.Anew {
		at = topiclog.Position{} // an earlier release stored it, and may have skipped a revocation after a rollback
	}
	if err := s.CatchUp(ctx, topic, &at, news); err != nil {
		return err
	}
	if news.Position, err = json.Marshal(at); err != nil || !news.Anew && bytes.Equal(news.Position, text) {
		return err
	}
	alone, err := f.store.Copy(news.News)
	for _, name := range alone {
		f.logger.Error("two devices enrolled with the same name while their gateways were offline; "+
			"remove the device that enrolled at this gateway, and enrol it under another name",
			"device", fleet.Plain(name))
	}
	return err
}

// fleetNews collects the records of one reading. The store takes all of them or none.
type fleetNews struct {
	*fleetCopy
	device.News
	told          map[string][]byte
	readThroughMs int64 // the timestamp of the last record of earlier readings
}

func (n *fleetNews) begin(fromStart bool) {
	n.News = device.News{Anew: fromStart,
		Devices: map[string]*device.Device{}, Overwritten: map[string]bool{}, Claims: map[string]*device.Claim{}}
}

func (n *fleetNews) CaughtUp() {}

func (n *fleetNews) Reset(reason topiclog.Reason) {
	if n.begin(true); reason != topiclog.Overtaken {
		n.Outdated, n.RolledBack = map[string]bool{}, reason == topiclog.RolledBack
		n.logger.Warn("reading the device list again, and writing back the revocations and changes that it has lost",
			"topic", n.config.Devices.Topic, "reason", reason)
	}
}

func (n *fleetNews) Apply(r *kgo.Record) {
	key := string(r.Key)
	digest, isClaim := device.ClaimDigest(key)
	value, ours := n.told[key]
	_, other := n.Devices[key]
	if n.Outdated != nil {
		n.Outdated[key] = r.Timestamp.UnixMilli() < n.readThroughMs
	}
	var err error
	switch {
	case isClaim:
		var c device.Claim
		if n.Claims[digest] = nil; r.Value != nil {
			if c, err = device.DecodeClaim(r.Value); err == nil {
				n.Claims[digest] = &c
			}
		}
	case ours && other && bytes.Equal(value, r.Value): // another writer came between our last reading and our record
		n.Overwritten[key] = true
	case r.Value == nil:
		n.Devices[key] = nil
	default:
		var d device.Device
		if d, err = device.Decode(key, r.Value); err == nil {
			n.Devices[key] = &d
		}
	}
	if err != nil {
		n.logger.Error("skipped an invalid record in the devices topic", "key", fleet.Plain(key), "error", err)
	}
}

// SyncDevices synchronises the device database of a stopped gateway with the fleet's topic, once.
func SyncDevices(ctx context.Context, c Config) error {
	f := newFleetCopy(c, slog.New(slog.DiscardHandler))
	defer f.disconnect()
	return f.copy(ctx)
}

// WritePrometheus writes the metrics.
func (f *fleetCopy) WritePrometheus(w io.Writer) { f.set.WritePrometheus(w) }

// Status is the state for /status.
func (f *fleetCopy) Status() any {
	f.mu.Lock()
	defer f.mu.Unlock()
	status := map[string]any{"topic": f.config.Devices.Topic, "error": f.mu.wrong, "waiting": f.mu.waiting}
	if !f.mu.at.IsZero() {
		status["copied_at"] = f.mu.at.UTC()
	}
	return status
}

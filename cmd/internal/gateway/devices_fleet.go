package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/bridge/fleet"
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
	known  *fleet.Directory
	set    *metrics.Set
	wake   chan struct{}
	seen   stamp // of the store, when it was last looked at for changes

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
	f.mu.uplink = c.Uplink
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
		case <-due.C:
			return
		case <-f.wake:
			f.known = nil
			return
		case <-ctx.Done():
			return
		}
	}
}

// stamp tells one version of a file from another.
type stamp struct {
	mod  time.Time
	size int64
}

// changedHere says whether somebody has changed a device of the fleet on this gateway since the last time.
func (f *fleetCopy) changedHere() bool {
	info, err := os.Stat(filepath.Join(f.config.DataDir, device.StoreFile))
	if err != nil || f.seen == (stamp{info.ModTime(), info.Size()}) {
		return false
	}
	f.seen = stamp{info.ModTime(), info.Size()}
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
	f.known = f.known.Stale()
	if f.mu.wrong == "" {
		f.logger.Warn("cannot synchronise the device list that gateways share; using the local copy", "topic",
			f.config.Devices.Topic, "waiting", len(waiting), "error", err)
	}
	f.mu.wrong = err.Error()
}

// waitingShown bounds the number in /status.
const waitingShown = 1000

// position is how far the topic was read.
type position struct {
	TopicID [16]byte `json:"topic_id"`
	Offsets []int64  `json:"offsets"`
}

// copy has gateway and topic tell each other what is new. A topic that is not there yet has no devices, and is made for the first one.
func (f *fleetCopy) copy(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fleet.ContactTimeout)
	defer cancel()
	f.mu.Lock()
	u := f.mu.uplink
	f.mu.Unlock()
	options, err := u.Options(f.logger)
	if err != nil {
		return err
	}
	s, err := fleet.Dial(u.Core, f.known, options...)
	if err != nil {
		return err
	}
	defer s.Close()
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
	f.known = s.Known()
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
	var at position
	if len(text) > 0 {
		if err := json.Unmarshal(text, &at); err != nil {
			return fmt.Errorf("read the saved offset of the devices topic: %w", err)
		}
	}
	news := device.News{Devices: map[string]*device.Device{}, Overwritten: map[string]bool{}, Anew: len(text) == 0 || at.TopicID != topic.ID}
	news.Claims = map[string]*device.Claim{}
	if news.Anew {
		at.Offsets = nil
	}
	next, err := s.Read(ctx, topic, at.Offsets, func(e fleet.Entry) {
		if digest, ok := device.ClaimDigest(e.Key); ok {
			news.Claims[digest] = f.decodeClaim(e)
			return
		}
		value, ours := told[e.Key]
		if _, other := news.Devices[e.Key]; ours && other && bytes.Equal(value, e.Value) { // somebody has written after our last reading, and we did behind him
			news.Overwritten[e.Key] = true
			return
		}
		if e.Value == nil {
			news.Devices[e.Key] = nil
			return
		}
		d, err := device.Decode(e.Key, e.Value)
		if err != nil {
			f.logger.Error("skipped an invalid record in the devices topic", "key", fleet.Plain(e.Key), "error", err)
			return
		}
		news.Devices[e.Key] = &d
	})
	if err != nil || !news.Anew && slices.Equal(next, at.Offsets) {
		return err
	}
	if news.Position, err = json.Marshal(position{topic.ID, next}); err != nil {
		return err
	}
	alone, err := f.store.Copy(news)
	for _, name := range alone {
		f.logger.Error("two devices enrolled with the same name while their gateways were offline; "+
			"remove the device that enrolled at this gateway, and enrol it under another name",
			"device", fleet.Plain(name))
	}
	return err
}

// decodeClaim returns nil for a claim token that was revoked or is invalid.
func (f *fleetCopy) decodeClaim(e fleet.Entry) *device.Claim {
	if e.Value == nil {
		return nil
	}
	c, err := device.DecodeClaim(e.Value)
	if err != nil {
		f.logger.Error("skipped an invalid record in the devices topic", "key", fleet.Plain(e.Key), "error", err)
		return nil
	}
	return &c
}

// SyncDevices synchronises the device database of a stopped gateway with the fleet's topic, once.
func SyncDevices(ctx context.Context, c Config) error {
	return newFleetCopy(c, slog.New(slog.DiscardHandler)).copy(ctx)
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

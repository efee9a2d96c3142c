// Package publish sends the messages of routes to other MQTT brokers, at least once and in order.
//
// A message's copy for a target is in the same batch of the buffer as the message. From there it moves to the target's
// own queue on disk, whether or not that broker is reachable, so a target holds neither the uplink nor the buffer back.
// What exceeds a queue's budget is dropped and counted. DESIGN.md has the crash cases, and FORMAT.md the files.
package publish

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/edge/buffer"
	"sluice/edge/internal/mqttclient"
	"sluice/edge/source"
)

const (
	// checkInterval is how long the buffer may have to keep a segment for the publisher.
	checkInterval = time.Second
	// saveInterval spares SD cards. After a power cut, the messages of this time are published again.
	saveInterval = 5 * time.Second
	stateVersion = 1
)

// Options of Open.
type Options struct {
	FS           vfs.FS
	Dir          string // it must exist
	Gateway      string // its name
	Buffer       *buffer.Buffer
	ReserveBytes int64 // of the buffer
	Sources      []source.Config
	// Endpoint is source.Sources.Endpoint.
	Endpoint func(source string) string
	Logger   *slog.Logger
}

// Publisher serves all targets of a gateway.
type Publisher struct {
	o       Options
	mark    []byte
	targets []*target
	floor   *buffer.Floor

	// Owned by Run.
	copied  int64 // the offset in the buffer up to which messages are in the queues
	saved   state
	savedAt time.Time
	warned  time.Time
}

// state is the content of the state file.
type state struct {
	Version int                 `json:"version"`
	Copied  int64               `json:"copied"`
	Targets map[string]progress `json:"targets"` // also those that are no longer configured
}

// Open recovers the queues of valid targets. Call it before the buffer runs.
func Open(configs []Config, o Options) (*Publisher, error) {
	p := &Publisher{o: o, mark: mqttclient.Mark(o.Gateway)}
	exact, err := p.load()
	if err != nil {
		return nil, err
	}
	for i, c := range configs {
		t, err := openTarget(c, p.saved.Targets, &p.o)
		if err != nil {
			p.Close()
			return nil, fmt.Errorf("mqttTargets[%d]: %w", i, err)
		}
		if p.targets = append(p.targets, t); !exact {
			t.ahead = 0
		}
	}
	p.floor = o.Buffer.NewFloor(p.copied)
	if err = p.copyAll(); err == nil {
		err = p.save()
	}
	for _, t := range p.targets {
		t.ahead = 0 // a restored queue can be further than its buffer
	}
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("recover the queues of the MQTT targets: %w", err)
	}
	return p, nil
}

func (p *Publisher) stateFile() string { return filepath.Join(p.o.Dir, "state.json") }

// load reads the state file, and reports whether copying resumes exactly where that was written.
func (p *Publisher) load() (exact bool, _ error) {
	data, err := vfs.ReadFile(p.o.FS, p.stateFile())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		p.saved.Copied = p.o.Buffer.Synced()
	case err != nil:
		return false, fmt.Errorf("read the state of the MQTT targets: %w", err)
	case json.Unmarshal(data, &p.saved) != nil:
		p.o.Logger.Warn("the state of the MQTT targets is corrupt; messages may be published again",
			"file", p.stateFile())
		p.saved = state{Copied: -1}
	case p.saved.Version > stateVersion:
		return false, fmt.Errorf("%s has version %d: a newer release wrote it", p.stateFile(), p.saved.Version)
	}
	if p.saved.Targets == nil {
		p.saved.Targets = map[string]progress{}
	}
	if p.copied = p.saved.Copied; p.copied < p.o.Buffer.Log().Start() || p.copied > p.o.Buffer.Synced() {
		p.copied = p.o.Buffer.Log().Start()
	}
	return p.copied == p.saved.Copied, nil
}

// Close closes the queues. Run does that itself.
func (p *Publisher) Close() {
	for _, t := range p.targets {
		_ = t.log.Close() // what is not synced is still in the buffer
	}
}

// Run publishes until ctx ends, and then moves what the buffer has synced to the queues. The buffer must outlive it.
func (p *Publisher) Run(ctx context.Context) {
	defer p.Close()
	var senders sync.WaitGroup
	for _, t := range p.targets {
		senders.Go(func() { t.run(ctx) })
	}
	check := time.NewTicker(checkInterval)
	defer check.Stop()
	for ctx.Err() == nil {
		appended := p.o.Buffer.Appended()
		p.warn(p.copyAll())
		select {
		case <-appended:
		case <-check.C:
			p.warn(p.maintain())
		case <-ctx.Done():
		}
	}
	senders.Wait()
	p.warn(errors.Join(p.copyAll(), p.save()))
}

func (p *Publisher) copyAll() (err error) {
	for end := p.o.Buffer.Synced(); err == nil && p.copied < end; {
		err = p.copySome()
	}
	return err
}

// copySome moves the next messages from the buffer to the queues.
func (p *Publisher) copySome() error {
	messages := map[string][][]byte{}
	next, err := read(p.o.Buffer.Log(), p.copied, p.o.Buffer.Synced(), func(_ int64, r record.Record) {
		for rest := r.Value; len(r.Headers) == 0 && string(r.Key) == buffer.KeyOutbound; {
			name, message, more, ok := cutPair(rest)
			if !ok {
				return
			}
			messages[string(name)], rest = append(messages[string(name)], message), more
		}
	})
	if err != nil {
		return fmt.Errorf("read the buffer: %w", err)
	}
	for _, t := range p.targets {
		t.add(messages[t.config.Name])
	}
	p.copied = next
	return nil
}

// maintain keeps the queues from taking the buffer's disk space, and saves the state when that is due.
func (p *Publisher) maintain() error {
	free, err := p.o.FS.Free(p.o.Dir)
	changed := false
	for _, t := range p.targets {
		t.trim(err == nil && free < 2*uint64(p.o.ReserveBytes))
		changed = changed || t.progress() != p.saved.Targets[t.config.Name]
	}
	holdsBuffer := p.o.Buffer.Log().SegmentBase(p.copied) > p.saved.Copied
	if holdsBuffer || changed && time.Since(p.savedAt) >= saveInterval {
		return p.save()
	}
	return nil
}

// save syncs the queues, and lets the buffer delete what they have. A failure does not keep the buffer from that.
func (p *Publisher) save() error {
	for _, t := range p.targets {
		t.sync()
		now := t.progress()
		p.saved.Targets[t.config.Name], t.saved = now, now.Sent
	}
	p.saved.Version, p.saved.Copied, p.savedAt = stateVersion, p.copied, time.Now()
	data, err := json.Marshal(p.saved)
	if err == nil {
		err = vfs.WriteFile(p.o.FS, p.stateFile(), data)
	}
	p.floor.Set(p.copied)
	return err
}

func (p *Publisher) warn(err error) {
	if err != nil && time.Since(p.warned) >= warnInterval {
		p.warned = time.Now()
		p.o.Logger.Error("cannot update the queues of the MQTT targets", "error", err)
	}
}

// Package input runs the parts of a gateway that obtain data themselves, by polling or by subscribing, instead of
// waiting for a device to connect. Each protocol has its own package, one adapter here, and one line in the table.
//
// Every input for the core passes the contract test: it survives a full buffer, a dead peer, a power cut and a reload,
// and what it cannot store becomes a gap record.
package input

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"

	"sluice/core/vfs"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/internal/kafkasource"
	"sluice/edge/presence"
)

// Input is one protocol with all its configured peers. All methods are safe for concurrent use.
type Input interface {
	// Run collects data until ctx ends. It retries by itself, and leaves no goroutine behind.
	Run(ctx context.Context)
	// Reload applies the point lists that have changed. After an error, the previous list stays in use.
	Reload() error
	// Alarms returns the problems that need an operator.
	Alarms() []string
	// Status returns the input's section of /status.
	Status() any
	WritePrometheus(w io.Writer)
}

// Options are the parts of the gateway that inputs use.
type Options struct {
	FS          vfs.FS
	DataDir     string
	Gateway     string // its name
	BudgetBytes int64  // of the buffer; 0 if it has none
	Door        *ingest.Door
	Journal     *ingest.Journal
	Commands    *command.Queue    // nil if disabled
	Presence    *presence.Tracker // nil if disabled
	Logger      *slog.Logger

	Cluster   kafkasource.Connect                       // nil without a cluster
	AwaitRoom func(context.Context, []ingest.Input) int // in the queues of MQTT subscribers
}

// presenceOf returns the function with which a protocol reports whether its devices respond.
func (o Options) presenceOf(protocol string) func(device string, online bool, reason string) {
	return func(device string, online bool, reason string) { o.Presence.Set(device, protocol, online, reason) }
}

// Named is an input and the name of its section in /status.
type Named struct {
	Name string
	Input
}

// Set is the inputs of a gateway, one for each protocol.
type Set []Named

// Open reads the files of a valid configuration, and connects to nothing. Call it before the journal is replayed.
func Open(c Config, o Options) (all Set, err error) {
	for _, p := range c.table() {
		in, err := p.open(o)
		if err != nil {
			return nil, err
		}
		all = append(all, Named{p.name(), in})
	}
	return all, nil
}

// Run runs all inputs until ctx ends.
func (s Set) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, in := range s {
		all.Go(func() { in.Run(ctx) })
	}
	all.Wait()
}

// Reload reloads all inputs, even if one fails.
func (s Set) Reload() (err error) {
	for _, in := range s {
		err = errors.Join(err, in.Reload())
	}
	return err
}

// Alarms returns the alarms of all inputs.
func (s Set) Alarms() (alarms []string) {
	for _, in := range s {
		alarms = append(alarms, in.Alarms()...)
	}
	return alarms
}

// Find returns the input of a protocol, or nil.
func (s Set) Find(name string) Input {
	for _, in := range s {
		if in.Name == name {
			return in.Input
		}
	}
	return nil
}

// Package history keeps every reading of some topics, and its aggregates per minute, hour and day, in Iceberg tables.
//
// A commit stores readings and the positions in the topics together, so each reading counts once, whatever ends the
// process. A damaged file is restored from the topics where they still have its records, and affects no other.
// bridge/internal/archive/DESIGN.md describes the implementation.
package history

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/archive"
	"sluice/bridge/internal/feed"
	"sluice/core/inventory"
	"sluice/core/payload/decode"
)

// FileName is the file in which earlier releases kept the history. Open migrates it.
const FileName = "history.db"

// ErrNewer is returned for a history that a later release has written.
var ErrNewer = archive.ErrNewer

// Limits say how much is kept.
type Limits struct {
	Size    int64         // bytes on disk. Beyond them the oldest readings go first, then minutes, hours and days
	Minutes time.Duration // how long minutes are kept
	Hours   time.Duration
	Days    time.Duration

	Readings time.Duration // how long individual readings are kept; at most Hours
	Series   int           // measures of all devices together
}

// DefaultLimits suit a city of 10,000 devices.
func DefaultLimits() Limits { return Limits(archive.DefaultLimits()) }

// Options of a history. Limits that are 0 are the default ones.
type Options struct {
	Dir         string
	Brokers     []string
	Topics      []string
	KgoOptions  []kgo.Opt      // TLS, SASL
	Mappings    *decode.Source // nil: the built-in profiles
	HideSamples bool           // Status omits the payloads of messages
	Limits      Limits
	Logger      *slog.Logger
}

// History keeps readings. Open it, then Run it. Its other methods may be called from anywhere.
type History archive.Archive

func (h *History) archive() *archive.Archive { return (*archive.Archive)(h) }

// Open opens the history in a directory, or creates one. Damage is not an error.
func Open(o Options) (*History, error) {
	a, err := archive.Open(archive.Options{
		Dir: o.Dir, Topics: o.Topics, Mappings: o.Mappings, Limits: archive.Limits(o.Limits),
		Registry:    inventory.Of(o.Mappings.Decoder()),
		Feed:        feed.New(feed.Options{Brokers: o.Brokers, KgoOptions: o.KgoOptions, Mappings: o.Mappings}),
		HideSamples: o.HideSamples, Logger: o.Logger,
	})
	return (*History)(a), err
}

// Run reads the topics and serves requests for a rebuild until ctx ends, and closes the history.
func (h *History) Run(ctx context.Context) error { return h.archive().Run(ctx) }

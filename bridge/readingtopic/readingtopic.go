// Package readingtopic decodes the records of some topics and writes their readings to another topic, in the canonical
// format or as Avro, and keyed by device.
//
// Each reading is written exactly once for consumers that read committed records: the readings and the offsets of the
// consumer group are committed in one transaction. Several processes share the partitions. Each offset is stored with
// the ids of its topic and of the output topic. If the output is recreated, the inputs are read from their start.
// Package position handles changes to the inputs.
//
// The package does not rewrite readings when the mappings change. Deleting the output topic does.
package readingtopic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/position"
	"sluice/core/payload/decode"
	"sluice/core/payload/undecoded"
	"sluice/core/systopic"
	"sluice/core/wait"
)

const (
	// StandardTopic is the only name in Sluice's own namespace that the output topic may have.
	StandardTopic = systopic.Readings
	// GroupPrefix and the output topic's name form the consumer group. Transactional ids begin with the group's name.
	GroupPrefix = "bridge-"
)

// changePause separates two sessions after a topic has changed.
const changePause = 200 * time.Millisecond

// Options configure a Writer.
type Options struct {
	Brokers    []string
	KgoOptions []kgo.Opt   // TLS and SASL
	Inspector  *kgo.Client // see position.NewTrackerWith
	Inputs     []string
	Topic      string
	// TopicConfigs apply if the Writer creates Topic.
	TopicConfigs map[string]*string
	Mappings     *decode.Source // nil: only the built-in profiles apply
	Avro         Registry       // registers the schema of the format avro; nil: the format is JSON
	Logger       *slog.Logger   // nil discards
}

// Writer writes the readings topic.
type Writer struct {
	o         Options
	metrics   *metrics.Set
	undecoded undecoded.Log
	events    *position.Log
	health    health.Monitor

	mu      sync.Mutex
	status  Status
	decoder *decode.Decoder // the mappings that undecoded refers to
	// committed has the last commits of this process. Deleting an input deletes the group's offsets in it, but they are
	// needed if it is then restored.
	committed map[position.Partition]commit
}

var topicName = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)
})

// CheckTopic returns why topic cannot receive the readings of inputs, or nil.
func CheckTopic(topic string, inputs []string) error {
	switch {
	case !topicName().MatchString(topic):
		return fmt.Errorf("invalid topic %q: use at most 249 letters, digits, dots, - and _", topic)
	case strings.HasPrefix(topic, "sluice.") && topic != StandardTopic || strings.HasPrefix(topic, "__"):
		return fmt.Errorf("topic %q is reserved: use %s, or a name without the prefix 'sluice.' or '__'",
			topic, StandardTopic)
	case slices.Contains(inputs, topic):
		return fmt.Errorf("the output topic %q is also an input topic, so its readings would be copied endlessly: "+
			"use another output topic", topic)
	}
	return nil
}

// Open checks the options. It does not connect.
func Open(o Options) (*Writer, error) {
	if err := CheckTopic(o.Topic, o.Inputs); err != nil {
		return nil, err
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	w := &Writer{o: o, metrics: metrics.NewSet(), status: Status{Topic: o.Topic}}
	w.events, w.committed = position.NewLog("readings", o.Logger, w.metrics), map[position.Partition]commit{}
	w.health.Name, w.health.Logger = "readings topic", o.Logger
	w.register()
	return w, nil
}

// Run writes readings until ctx ends, and retries after any failure.
//
// The instance completes the transactional id. It must differ between processes that run at the same time. If it stays
// the same across a restart, the transaction that a crash left open is aborted at once instead of after its timeout.
func (w *Writer) Run(ctx context.Context, instance string) error {
	for {
		err := (&session{Writer: w}).run(ctx, instance)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errTopicsChanged) || errors.Is(err, position.ErrChanged):
			wait.Sleep(ctx, changePause)
		default:
			w.health.Set(err)
			w.health.Wait(ctx)
		}
	}
}

func (w *Writer) group() string { return GroupPrefix + w.o.Topic }

const clientID = "sluice-readings"

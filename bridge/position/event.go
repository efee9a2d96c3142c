package position

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
)

// eventsMax limits the events in a status. The log and the metrics have all of them.
const eventsMax = 20

// Kind is the reason that a position changed other than by reading.
type Kind string

const (
	Recreated          Kind = "recreated"           // the topic was deleted and created again
	Restored           Kind = "restored"            // the topic was restored from a backup
	Truncated          Kind = "truncated"           // the log no longer has records that the reader has processed
	Lost               Kind = "lost"                // offsets From to To-1 were deleted before they were read
	DestinationRewound Kind = "destination_rewound" // the destination no longer has records that were written to it
)

var messages = map[Kind]string{
	Recreated:          "topic was recreated; reading it from the start",
	Restored:           "topic was restored from a backup; position translated",
	Truncated:          "partition was truncated or rolled back; position moved back",
	Lost:               "records were deleted before they were read",
	DestinationRewound: "destination has lost records that were written to it; writing them again",
}

// Event is such a change.
type Event struct {
	Time       time.Time `json:"time"`
	Kind       Kind      `json:"kind"`
	Topic      string    `json:"topic"`
	TopicID    string    `json:"topic_id,omitempty"` // after the event
	Partition  int32     `json:"partition"`
	From       int64     `json:"from_offset"`
	To         int64     `json:"to_offset"`
	Duplicates bool      `json:"possible_duplicates,omitempty"`
	Detail     string    `json:"detail,omitempty"`
}

// Log logs, counts and keeps the events of one reader. Its methods may be called from any goroutine.
type Log struct {
	reader string
	logger *slog.Logger
	counts map[Kind]*metrics.Counter
	lost   *metrics.Counter

	mu     sync.Mutex
	events []Event
	latest map[eventKey]Event // without Time
}

type eventKey struct {
	Partition
	Kind
}

// NewLog registers the reader's metrics in set. The logger and the set may be nil.
func NewLog(reader string, logger *slog.Logger, set *metrics.Set) *Log {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	if set == nil {
		set = metrics.NewSet()
	}
	l := &Log{reader: reader, logger: logger, counts: map[Kind]*metrics.Counter{}, latest: map[eventKey]Event{}}
	for kind := range messages {
		l.counts[kind] = set.GetOrCreateCounter(
			fmt.Sprintf(`sluice_position_events_total{reader=%q,kind=%q}`, reader, kind))
	}
	l.lost = set.GetOrCreateCounter(fmt.Sprintf(`sluice_position_lost_offsets_total{reader=%q}`, reader))
	return l
}

// Report adds an event. A repetition is ignored: a reader resumes from the same stored position until it stores the
// next one.
func (l *Log) Report(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := eventKey{Partition{e.Topic, e.Partition}, e.Kind}
	e.Time = time.Time{}
	previous := l.latest[key]
	if previous == e {
		return
	}
	l.latest[key], e.Time = e, time.Now()
	l.events = append(l.events[max(0, len(l.events)+1-eventsMax):], e)
	l.counts[e.Kind].Inc()
	if e.Kind == Lost && previous.Kind == Lost && previous.From == e.From {
		l.lost.AddInt64(max(0, e.To-previous.To))
	} else if e.Kind == Lost {
		l.lost.AddInt64(e.To - e.From)
	}
	l.logger.Warn(messages[e.Kind], "reader", l.reader, "topic", e.Topic, "partition", e.Partition,
		"from_offset", e.From, "to_offset", e.To, "possible_duplicates", e.Duplicates, "detail", e.Detail)
}

// Events returns the latest events, oldest first.
func (l *Log) Events() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}

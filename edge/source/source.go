// Package source subscribes to existing MQTT brokers, and stores their messages like those of the gateway's devices.
//
// A source has a persistent session and acknowledges a message only after the buffer's sync, so the broker keeps every
// QoS 1 message that the gateway does not have. The journal remembers the latest messages, so that one which the broker
// sends again is stored once. A source publishes commands to its broker, and nothing to the gateway's own subscribers.
package source

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/wait"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/internal/mqttclient"
	"sluice/edge/presence"
)

const (
	// retryMin and retryMax limit the wait between two connection attempts. The broker's queue fills meanwhile.
	retryMin = 250 * time.Millisecond
	retryMax = 10 * time.Second
	// alarmAfter is how long a source may be disconnected before the gateway raises an alarm. A broker restarts faster.
	alarmAfter = time.Minute
	// budgetShare: each checkpoint writes the sources' topics to the buffer, so they take at most this fraction of its
	// budget.
	budgetShare = 16
)

// Options of Open.
type Options struct {
	Door        *ingest.Door
	Journal     *ingest.Journal
	Gateway     string // its name, for default client ids
	BudgetBytes int64  // of the buffer; 0 if it has none
	Logger      *slog.Logger
	// Commands and Presence are required if a source delivers commands.
	Commands *command.Queue
	Presence *presence.Tracker
}

// Sources are all sources of a gateway.
type Sources struct{ all []*source }

// source is the subscription to one broker.
type source struct {
	config Config
	door   *ingest.Door
	logger *slog.Logger
	client *mqttclient.Client
	mark   []byte // of the gateway's own messages

	current  atomic.Pointer[connection] // nil while disconnected
	commands *command.Queue             // nil unless the source delivers commands
	presence *presence.Tracker          // likewise
	link     *command.Link              // of the last connection
	retained retainedTopics             // owned by the connection's reader

	mu     sync.Mutex // held from a change of the memory until its note is queued
	memory memory
	status Status
	down   time.Time // when the last stable connection ended
}

// Status is an entry of the section "mqtt_sources" of /status. Counts are since the start.
type Status struct {
	Name      string `json:"name"`
	Connected bool   `json:"connected"`
	Error     string `json:"error,omitempty"` // why the last connection ended or failed
	// Refused lists the filters that the broker has rejected, and QoS0 those for which it grants less than requested.
	Refused []string `json:"refused_filters,omitempty"`
	QoS0    []string `json:"qos0_filters,omitempty"`

	Connections  int64 `json:"connections"`
	SessionsLost int64 `json:"sessions_lost"`
	Stored       int64 `json:"stored"`
	Duplicates   int64 `json:"duplicates"`
	Retained     int64 `json:"retained_skipped"`
	TooLarge     int64 `json:"too_large"`
	Own          int64 `json:"own_skipped"` // the gateway had published them itself
}

// Open reads the sources' files and registers with the journal. Call it before the journal is replayed.
func Open(configs []Config, o Options) (*Sources, error) {
	sources := &Sources{}
	for i, c := range configs {
		c.ClientID = cmp.Or(c.ClientID, "sluice-"+o.Gateway+"-"+c.Name)
		s := &source{config: c, door: o.Door, logger: o.Logger.With("source", c.Name), down: time.Now()}
		s.retained = retainedTopics{}
		s.status.Name, s.memory = c.Name, memory{topics: map[uint64]uint64{}, topicsMax: topicsMax}
		if o.BudgetBytes > 0 {
			s.memory.topicsMax = int(min(topicsMax, o.BudgetBytes/budgetShare/topicBytes/int64(len(configs))))
		}
		var err error
		if s.client, err = mqttclient.Open(c.settings(), s.logger); err != nil {
			return nil, fmt.Errorf("mqttSources[%d]: %w", i, err)
		}
		if s.mark = mqttclient.Mark(o.Gateway); len(c.Commands) > 0 {
			s.commands, s.presence = o.Commands, o.Presence
			s.attach(&connection{source: s}) // it is never ready, and keeps clients from taking the source's name
		}
		sources.all = append(sources.all, s)
	}
	o.Journal.RegisterOptional(journalKind, ledger{sources})
	return sources, nil
}

// Run keeps the sources connected until ctx ends.
func (s *Sources) Run(ctx context.Context) {
	var all sync.WaitGroup
	for _, one := range s.all {
		all.Go(func() { one.run(ctx) })
	}
	all.Wait()
}

func (s *source) run(ctx context.Context) {
	for delay := wait.Backoff(0); ; {
		lasted, err := s.connect(ctx)
		if ctx.Err() != nil {
			return
		}
		s.mu.Lock()
		if lasted >= retryMax { // a shorter one may be a fight with another client of the same id
			delay, s.down = 0, time.Now()
		}
		changed := s.status.Connected || s.status.Error != err.Error()
		s.status.Connected, s.status.Error = false, err.Error()
		s.mu.Unlock()
		s.presence.Set(s.config.Name, protocol, false, err.Error())
		if changed {
			s.logger.Warn("not connected to the MQTT source; retrying", "broker", s.config.Broker, "error", err)
		}
		if !wait.Sleep(ctx, delay.Next(retryMin, retryMax)) {
			return
		}
	}
}

// Publisher returns the function that publishes to the broker of the named source with QoS 0, or nil if there is no
// such source. That function does not wait, and reports false if it cannot send the message now.
func (s *Sources) Publisher(name string) func(topic string, payload []byte) bool {
	if one := s.find(name); one != nil {
		return one.publish
	}
	return nil
}

// Endpoint returns the resolved address of the named source's broker, or "" while it is disconnected.
func (s *Sources) Endpoint(name string) string {
	if one := s.find(name); one != nil {
		if c := one.current.Load(); c != nil {
			return c.endpoint
		}
	}
	return ""
}

func (s *Sources) find(name string) *source {
	for _, one := range s.all {
		if one.config.Name == name {
			return one
		}
	}
	return nil
}

// Alarms returns the problems that need an operator.
func (s *Sources) Alarms() (alarms []string) {
	for _, one := range s.all {
		one.mu.Lock()
		status, down := one.status, time.Since(one.down)
		one.mu.Unlock()
		if !status.Connected && down >= alarmAfter {
			alarms = append(alarms, fmt.Sprintf("MQTT source %s is not connected: %s", status.Name, status.Error))
		}
		if len(status.Refused) > 0 {
			alarms = append(alarms, fmt.Sprintf("MQTT source %s: the broker rejected the subscription to %q; "+
				"check the user's permissions", status.Name, status.Refused[0]))
		}
	}
	return alarms
}

// Status returns a []Status.
func (s *Sources) Status() any { return s.statuses() }

func (s *Sources) statuses() []Status {
	all := make([]Status, 0, len(s.all))
	for _, one := range s.all {
		one.mu.Lock()
		all = append(all, one.status) // its slices are replaced, never modified
		one.mu.Unlock()
	}
	return all
}

// WritePrometheus writes the metrics.
func (s *Sources) WritePrometheus(w io.Writer) {
	for _, status := range s.statuses() {
		write := func(name string, v int64) { _, _ = fmt.Fprintf(w, "%s{source=%q} %d\n", name, status.Name, v) }
		write("sluice_mqtt_source_connected", map[bool]int64{true: 1}[status.Connected])
		write("sluice_mqtt_source_connections_total", status.Connections)
		write("sluice_mqtt_source_lost_sessions_total", status.SessionsLost)
		write("sluice_mqtt_source_stored_messages_total", status.Stored)
		write("sluice_mqtt_source_duplicate_messages_total", status.Duplicates)
		write("sluice_mqtt_source_skipped_retained_messages_total", status.Retained)
		write("sluice_mqtt_source_too_large_messages_total", status.TooLarge)
	}
}

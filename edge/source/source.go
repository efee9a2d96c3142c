// Package source subscribes to existing MQTT brokers, and stores their messages like those of the gateway's devices.
//
// A source has a persistent session and acknowledges a message only after the buffer's sync, so the broker keeps every
// QoS 1 message that the gateway does not have. The journal remembers the latest messages, so that one which the broker
// sends again is stored once. Only Sparkplug rebirth requests are published to the broker, and nothing to the gateway's
// own subscribers.
package source

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"sluice/core/secret"
	"sluice/core/tlsfile"
	"sluice/core/wait"
	"sluice/edge/ingest"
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
}

// Sources are all sources of a gateway.
type Sources struct{ all []*source }

// source is the subscription to one broker.
type source struct {
	config Config
	door   *ingest.Door
	logger *slog.Logger
	tls    *tlsfile.Source // nil without TLS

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
}

// Open reads the sources' files and registers with the journal. Call it before the journal is replayed.
func Open(configs []Config, o Options) (*Sources, error) {
	sources := &Sources{}
	for i, c := range configs {
		c.ClientID = cmp.Or(c.ClientID, "sluice-"+o.Gateway+"-"+c.Name)
		c.KeepAlive = cmp.Or(c.KeepAlive, keepAliveDefault).Truncate(time.Second)
		s := &source{config: c, door: o.Door, logger: o.Logger.With("source", c.Name), down: time.Now()}
		s.status.Name, s.memory = c.Name, memory{topics: map[uint64]uint64{}, topicsMax: topicsMax}
		if o.BudgetBytes > 0 {
			s.memory.topicsMax = int(min(topicsMax, o.BudgetBytes/budgetShare/topicBytes/int64(len(configs))))
		}
		_, err := s.password()
		if _, _, secure, _ := c.address(); secure && err == nil {
			s.tls, err = tlsfile.Open(tlsfile.Files{Cert: c.TLS.Cert, Key: c.TLS.Key, CA: c.TLS.CA}, s.logger)
		}
		if err != nil {
			return nil, fmt.Errorf("mqttSources[%d]: %w", i, err)
		}
		sources.all = append(sources.all, s)
	}
	o.Journal.RegisterOptional(journalKind, ledger{sources})
	return sources, nil
}

// password is read for each connection, so that a changed file needs no restart.
func (s *source) password() (string, error) {
	if s.config.PasswordFile == "" {
		return s.config.Password, nil
	}
	return secret.ReadFile(s.config.PasswordFile)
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
		if changed {
			s.logger.Warn("not connected to the MQTT source; retrying", "broker", s.config.Broker, "error", err)
		}
		if !wait.Sleep(ctx, delay.Next(retryMin, retryMax)) {
			return
		}
	}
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

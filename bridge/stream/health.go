package stream

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/bridge/health"
)

// bookMonitor names the monitor of the reader of the alerts topic.
const bookMonitor = "alerts"

// stuckAfter is how long a worker may be blocked, for example in a write. It exceeds the longest backoff and the
// timeout of a transaction.
const stuckAfter = 2 * health.Grace

// monitor returns the monitor of a part of the stream, which Health includes from then on.
func (s *Stream) monitor(name string) *health.Monitor {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.monitors[name] == nil {
		s.mu.monitors[name] = &health.Monitor{Name: name, Logger: s.o.Logger}
	}
	return s.mu.monitors[name]
}

func (s *Stream) dropMonitor(m *health.Monitor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.monitors, m.Name)
}

// Health returns why alerts are not being evaluated: the bridge is denied, or has made no progress for some time. A
// bridge without rules is always healthy.
func (s *Stream) Health() error {
	if len(s.Rules()) == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []error
	for _, name := range slices.Sorted(maps.Keys(s.mu.monitors)) {
		all = append(all, s.mu.monitors[name].Err())
	}
	for _, topic := range slices.Sorted(maps.Keys(s.mu.topics)) {
		if blocked := time.Since(s.mu.topics[topic].noted); blocked > stuckAfter {
			all = append(all, fmt.Errorf("alert evaluation is blocked for topic %s: the cluster has not responded for %s. "+
				"Check that all partitions of the topics %s and %s have leaders",
				s.mu.topics[topic].Topic, blocked.Round(time.Second), AlertTopic, StateTopic))
		}
	}
	return errors.Join(all...)
}

// Trouble returns the oldest current failure, however recent. It is zero if there is none.
func (s *Stream) Trouble() (oldest health.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.mu.monitors {
		if state := m.State(); state.Cause != "" && (oldest.Cause == "" || state.Since.Before(oldest.Since)) {
			oldest = state
		}
	}
	return oldest
}

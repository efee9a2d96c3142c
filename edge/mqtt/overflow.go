package mqtt

import (
	"fmt"
	"slices"
	"time"
)

const (
	// dropWarnEvery limits the log lines about one subscriber, whose queue may stay full for days.
	dropWarnEvery = 10 * time.Minute
	// overflowAlarmsMax is how many subscribers the alarms name. A gateway's report has room for few alarms.
	overflowAlarmsMax = 3
)

// dropLocked counts and logs a message that the subscriber will not receive.
func (s *session) dropLocked(m *message, reason string) {
	s.server.metrics.dropped.Inc()
	s.out.dropped++
	if now := time.Now(); s.out.warned.IsZero() || now.Sub(s.out.warned) >= dropWarnEvery {
		s.out.warned = now
		s.server.logger.Warn("dropping messages for a subscriber", "client", s.id, "reason", reason, "topic", m.Topic,
			"dropped", s.out.dropped)
	}
}

// overflowLocked drops a message because the queue is full, and raises the alarm.
func (s *session) overflowLocked(m *message) {
	s.dropLocked(m, "the subscriber's queue has reached mqtt.queueMessages or mqtt.queueBytes")
	if !s.overflowed.Swap(true) {
		s.out.dirty = true // the alarm survives a restart
		s.touchLocked()
	}
}

// caughtUpLocked clears the alarm when the queue is empty.
func (s *session) caughtUpLocked() {
	if !s.overflowed.Load() || s.out.bytes > 0 {
		return
	}
	s.overflowed.Store(false)
	s.out.dirty = true
	s.touchLocked()
	s.server.logger.Info("a subscriber whose queue was full has caught up", "client", s.id, "dropped", s.out.dropped)
}

// Alarms names the subscribers that have lost messages and have not caught up since.
func (s *Server) Alarms() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.alarmsLocked()
}

// alarmsLocked omits the numbers of messages, because a gateway sends a report whenever the text of an alarm changes.
func (s *Server) alarmsLocked() []string {
	var clients []string
	for id, sess := range s.mu.sessions {
		if sess.overflowed.Load() {
			clients = append(clients, id)
		}
	}
	slices.Sort(clients)
	alarms := []string{}
	for _, id := range clients[:min(len(clients), overflowAlarmsMax)] {
		alarms = append(alarms, fmt.Sprintf("the queue of the MQTT subscriber %.64q is full and drops messages: "+
			"reconnect it, delete its session, or raise mqtt.queueMessages and mqtt.queueBytes", id))
	}
	if more := len(clients) - overflowAlarmsMax; more > 0 {
		alarms = append(alarms, fmt.Sprintf("%d more MQTT subscribers have full queues: "+
			"`sluice-edge session list` shows them", more))
	}
	return alarms
}

package publish

import (
	"fmt"
	"io"
	"time"
)

const (
	// alarmAfter is how long a target may fail before the gateway raises an alarm. A broker restarts faster.
	alarmAfter = time.Minute
	// lossAlarmFor is how long lost messages are an alarm.
	lossAlarmFor = time.Hour
)

// Status is an entry of the section "mqtt_targets" of /status.
type Status struct {
	Name        string `json:"name"`
	Connected   bool   `json:"connected"`
	Error       string `json:"error,omitempty"` // why messages are not being delivered
	Queued      int64  `json:"queued"`
	QueuedBytes int64  `json:"queued_bytes"`
	BudgetBytes int64  `json:"budget_bytes"`
	Published   int64  `json:"published"`      // since the start
	Echoes      int64  `json:"echoes_skipped"` // since the start; they came from this broker
	loss               // since the queue was created
}

func (t *target) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failure == nil {
		t.failedAt = time.Now()
	}
	if t.failure == nil || t.failure.Error() != err.Error() {
		t.logger.Warn("cannot publish to the MQTT target; retrying", "broker", t.config.Broker, "error", err)
	}
	t.failure = err
}

func (t *target) recoverLocked() {
	if t.failure != nil {
		t.failure = nil
		t.logger.Info("publishing to the MQTT target again", "broker", t.config.Broker)
	}
}

func (t *target) status() Status {
	t.mu.Lock()
	sent, s := t.sent, Status{
		Name: t.config.Name, Connected: t.connected, Queued: t.log.End() - t.sent, BudgetBytes: t.config.BudgetBytes,
		Published: t.published, Echoes: t.echoes, loss: t.lost,
	}
	if t.failure != nil {
		s.Error = t.failure.Error()
	}
	t.mu.Unlock()
	if s.Queued > 0 {
		s.QueuedBytes, _ = t.log.BytesFrom(sent) // the sender reports a queue that cannot be read
	}
	return s
}

// Status returns a []Status.
func (p *Publisher) Status() any {
	var all []Status
	for _, t := range p.targets {
		all = append(all, t.status())
	}
	return all
}

// Alarms returns the problems that need an operator.
func (p *Publisher) Alarms() (alarms []string) {
	for _, t := range p.targets {
		t.mu.Lock()
		if t.failure != nil && time.Since(t.failedAt) >= alarmAfter {
			alarms = append(alarms, fmt.Sprintf("cannot publish to MQTT target %s: %v", t.config.Name, t.failure))
		}
		if l := t.lost; l.Dropped+l.Rejected > 0 && time.Since(time.UnixMilli(l.AtMs)).Abs() < lossAlarmFor {
			alarms = append(alarms, fmt.Sprintf("MQTT target %s lost messages in the last hour; "+
				"see mqtt_targets in /status", t.config.Name))
		}
		t.mu.Unlock()
	}
	return alarms
}

// WritePrometheus writes the metrics.
func (p *Publisher) WritePrometheus(w io.Writer) {
	for _, t := range p.targets {
		s := t.status()
		write := func(name string, v int64) { _, _ = fmt.Fprintf(w, "%s{target=%q} %d\n", name, s.Name, v) }
		write("sluice_mqtt_target_connected", map[bool]int64{true: 1}[s.Connected])
		write("sluice_mqtt_target_queued_messages", s.Queued)
		write("sluice_mqtt_target_queued_bytes", s.QueuedBytes)
		write("sluice_mqtt_target_published_messages_total", s.Published)
		write("sluice_mqtt_target_dropped_messages_total", s.Dropped)
		write("sluice_mqtt_target_rejected_messages_total", s.Rejected)
	}
}

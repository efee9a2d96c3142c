package command

import (
	"io"

	"github.com/VictoriaMetrics/metrics"

	"sluice/core/devicemsg"
)

const (
	duplicatesMetric = "sluice_command_duplicates_total"
	unmatchedMetric  = "sluice_command_unmatched_responses_total"
)

// Status is the queue's part of /status.
type Status struct {
	Open       int `json:"open"`       // commands without a final state
	Unreported int `json:"unreported"` // states that the core does not have yet
	// Held says why no command is sent; "" if commands are sent.
	Held string `json:"held,omitempty"`
}

func (q *Queue) status() Status {
	q.mu.Lock()
	defer q.mu.Unlock()
	s := Status{Open: q.open, Unreported: len(q.outbox)}
	switch _, verified := q.o.Clock.Now(); {
	case q.err != nil:
		s.Held = "cannot store commands: " + q.err.Error()
	case !verified:
		s.Held = "the clock has not been verified against the core"
	case !q.owner:
		s.Held = "the core has not confirmed that this gateway owns its command topic"
	}
	return s
}

// Status returns a [Status].
func (q *Queue) Status() any { return q.status() }

// WritePrometheus writes the queue's metrics.
func (q *Queue) WritePrometheus(w io.Writer) { q.metrics.WritePrometheus(w) }

func (q *Queue) stateCounter(s devicemsg.State) *metrics.Counter {
	return q.metrics.GetOrCreateCounter(`sluice_command_states_total{state="` + string(s) + `"}`)
}

func (q *Queue) registerMetrics() {
	q.metrics = metrics.NewSet()
	q.metrics.NewCounter(duplicatesMetric)
	q.metrics.NewCounter(unmatchedMetric)
	for _, s := range []devicemsg.State{
		devicemsg.AtGateway, devicemsg.Delivered, devicemsg.Succeeded, devicemsg.Failed, devicemsg.Expired,
		devicemsg.Cancelled, devicemsg.Refused, devicemsg.Unknown,
	} {
		q.stateCounter(s)
	}
	q.metrics.NewGauge("sluice_command_open", func() float64 { return float64(q.status().Open) })
	q.metrics.NewGauge("sluice_command_unreported_states", func() float64 { return float64(q.status().Unreported) })
	q.metrics.NewGauge("sluice_command_held", func() float64 {
		if q.status().Held != "" {
			return 1
		}
		return 0
	})
}

package history

import (
	"cmp"
	"errors"
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/bridge/position"
	"sluice/core/payload/undecoded"
)

// Status is what /status shows of the history.
type Status struct {
	Series    int       `json:"series"` // of devices and zones
	Bytes     int64     `json:"bytes"`
	BytesMax  int64     `json:"bytes_max"`
	Since     time.Time `json:"since,omitzero"` // the oldest day
	Minutes   time.Time `json:"minutes_since,omitzero"`
	Backlog   int64     `json:"backlog_records"`
	LastError string    `json:"last_error,omitempty"`

	// CorruptParts were found since the start, and their data is lost. LastCorrupt describes one.
	CorruptParts int64  `json:"corrupt_parts,omitempty"`
	LastCorrupt  string `json:"last_corrupt_part,omitempty"`

	Rebuilding bool    `json:"rebuilding,omitempty"`
	LeftOut    LeftOut `json:"left_out_readings"` // since the start
	// Omissions are the messages with readings that were left out for another reason than being text.
	Omissions []undecoded.Entry `json:"left_out_messages,omitempty"`

	PositionEvents []position.Event `json:"position_events,omitempty"`
}

// Status may be called from anywhere.
func (h *History) Status() Status {
	h.mu.RLock()
	defer h.mu.RUnlock()
	out := Status{Series: len(h.mu.series), Bytes: h.mu.bytes, BytesMax: h.o.Limits.Size, Backlog: h.mu.backlog}
	out.LastError, out.PositionEvents = cmp.Or(h.disk.State().Cause, h.source.State().Cause), h.events.Events()
	out.Rebuilding, out.LeftOut, out.Omissions = h.rebuilding.Load(), h.mu.leftOut, h.omissions.Entries(time.Now())
	out.CorruptParts, out.LastCorrupt = h.damage.total()
	if h.o.HideSamples {
		out.Omissions = WithoutSamples(out.Omissions)
	}
	for r, into := range map[Resolution]*time.Time{Minute: &out.Minutes, Day: &out.Since} {
		if slot, ok := h.store.first(r); ok {
			*into = time.UnixMilli(h.store.calendar.begin(r, slot)).UTC()
		}
	}
	return out
}

// Health returns why the history makes no progress, or nil.
func (h *History) Health() error { return errors.Join(h.source.Err(), h.disk.Err()) }

// WithoutSamples removes the payloads from entries.
func WithoutSamples(entries []undecoded.Entry) []undecoded.Entry {
	for i := range entries {
		entries[i].Sample, entries[i].SampleHex = "", false
	}
	return entries
}

func (h *History) register() {
	number := func(of func() int64) func() float64 {
		return func() float64 {
			h.mu.RLock()
			defer h.mu.RUnlock()
			return float64(of())
		}
	}
	h.taken = h.set.NewCounter("sluice_history_readings_total")
	h.leftOut = h.set.NewCounter("sluice_history_left_out_readings_total")
	h.text = h.set.NewCounter("sluice_history_omitted_text_readings_total")
	h.set.NewGauge("sluice_history_series", number(func() int64 { return int64(len(h.mu.series)) }))
	h.set.NewGauge("sluice_history_bytes", number(func() int64 { return h.mu.bytes }))
	h.set.NewGauge("sluice_history_backlog_records", number(func() int64 { return h.mu.backlog }))
}

// Metrics has the metrics of the history.
func (h *History) Metrics() *metrics.Set { return h.set }

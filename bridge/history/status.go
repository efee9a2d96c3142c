package history

import (
	"time"

	"github.com/VictoriaMetrics/metrics"

	"sluice/bridge/internal/archive"
	"sluice/bridge/position"
	"sluice/core/payload/undecoded"
)

// Status is what /status shows of the history.
type Status struct {
	Location string    `json:"location"`
	Series   int       `json:"series"` // of devices
	Bytes    int64     `json:"bytes"`
	BytesMax int64     `json:"bytes_max"`
	Full     time.Time `json:"full_at,omitzero"` // when the space runs out, if that is within two weeks
	Since    time.Time `json:"since,omitzero"`   // the oldest day
	Minutes  time.Time `json:"minutes_since,omitzero"`
	Readings time.Time `json:"readings_since,omitzero"`

	Backlog   int64    `json:"backlog_records"`
	LastError string   `json:"last_error,omitempty"`
	Members   []string `json:"members,omitempty"` // the bridges that share the location

	// CorruptParts are the ranges in which damage has destroyed data. Missing describes each, and LastCorrupt the last.
	CorruptParts int64    `json:"corrupt_parts,omitempty"`
	LastCorrupt  string   `json:"last_corrupt_part,omitempty"`
	Missing      []string `json:"missing,omitempty"`
	// RepairedParts were corrupt and have been restored completely, since the start.
	RepairedParts int64 `json:"repaired_parts,omitempty"`

	Migrating  bool    `json:"migrating,omitempty"` // from the file of an earlier release
	Rebuilding bool    `json:"rebuilding,omitempty"`
	LeftOut    LeftOut `json:"left_out_readings"` // since the start
	// Gaps are the reports of gateways that they have lost messages, since the start.
	Gaps int64 `json:"gap_records,omitempty"`
	// Omissions are the messages with readings that were left out.
	Omissions []undecoded.Entry `json:"left_out_messages,omitempty"`

	PositionEvents []position.Event `json:"position_events,omitempty"`
}

// LeftOut counts the readings that are not in the history, by reason.
type LeftOut struct {
	Text        int64 `json:"text"` // 0: text is stored
	Ahead       int64 `json:"time_ahead"`
	TooOld      int64 `json:"time_too_old"`
	SeriesLimit int64 `json:"series_limit"`
	BadQuality  int64 `json:"bad_quality,omitempty"` // stored, but in no aggregate
	ZoneUnit    int64 `json:"zone_unit,omitempty"`   // 0: a zone's points are computed when they are read
	Transient   int64 `json:"transient,omitempty"`   // as their devices asked
}

func leftOutOf(n archive.LeftOut) LeftOut {
	return LeftOut{Ahead: n.Ahead, TooOld: n.TooOld, SeriesLimit: n.SeriesLimit, BadQuality: n.BadQuality,
		Transient: n.Transient}
}

// Status may be called from anywhere.
func (h *History) Status() Status {
	s := h.archive().Status()
	out := Status{
		Location: s.Location, Series: s.Series, Bytes: s.Bytes, BytesMax: s.BytesMax, Full: s.Full, Since: s.Since,
		Minutes: s.Minutes, Readings: s.Readings, Backlog: s.Backlog, LastError: s.LastError, Members: s.Members,
		CorruptParts: int64(len(s.Missing)), RepairedParts: s.Repaired, Migrating: s.Migrating,
		Rebuilding: s.Rebuilding, LeftOut: leftOutOf(s.LeftOut), Gaps: s.Gaps, Omissions: s.Omissions,
		PositionEvents: s.PositionEvents,
	}
	for _, m := range s.Missing {
		out.LastCorrupt = m.String()
		out.Missing = append(out.Missing, out.LastCorrupt)
	}
	return out
}

// Health returns why the history makes no progress, or nil.
func (h *History) Health() error { return h.archive().Health() }

// Damage returns an error for a day after damage has destroyed data. The history works without that part.
func (h *History) Damage() error { return h.archive().Damage() }

// WithoutSamples removes the payloads from entries.
func WithoutSamples(entries []undecoded.Entry) []undecoded.Entry {
	return archive.WithoutSamples(entries)
}

// Metrics has the metrics of the history.
func (h *History) Metrics() *metrics.Set { return h.archive().Metrics() }

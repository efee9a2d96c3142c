package history

import (
	"context"
	"time"

	"sluice/bridge/internal/archive"
)

// ErrNotRunning is returned by RequestRebuild if no bridge has the history open.
var ErrNotRunning = archive.ErrNotRunning

// Report describes a finished rebuild.
type Report struct {
	// From and To are the period that was replaced. The points before From were kept, because records of that time are
	// no longer in the topics. From is zero if the whole history was replaced.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// DaysFrom is zero: daily points are replaced from the same time on as all others.
	DaysFrom time.Time `json:"days_from,omitzero"`

	Records  int64 `json:"records"`
	Readings int64 `json:"readings"` // that were counted
	// Earlier is the number of readings that were not counted again, because their time is before From.
	Earlier       int64   `json:"earlier_readings"`
	Unrecognised  int64   `json:"unrecognised_records"`
	LeftOut       LeftOut `json:"left_out_readings"`
	SeriesAdded   int     `json:"series_added"`
	SeriesRemoved int     `json:"series_removed"`
}

// RequestRebuild has the bridge that runs with the history in dir rebuild it, and waits for the report. If ctx ends
// first, a rebuild that has begun continues.
func RequestRebuild(ctx context.Context, dir string) (Report, error) {
	r, err := archive.RequestRebuild(ctx, dir)
	return Report{
		From: r.From, To: r.To, Records: r.Records, Readings: r.Readings, Earlier: r.Earlier,
		Unrecognised: r.Unrecognised, LeftOut: leftOutOf(r.LeftOut),
		SeriesAdded: r.SeriesAdded, SeriesRemoved: r.SeriesRemoved,
	}, err
}

// Rebuilds returns how many rebuilds have finished since Open. Each may change the result of Devices.
func (h *History) Rebuilds() int { return h.archive().Loads() }

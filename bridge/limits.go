package bridge

import (
	"errors"
	"sync"
	"time"
)

// limitShown is how long the alert about a limit lasts after the last message that reached it.
const limitShown = time.Hour

// refusals follows the count of what a limit has refused.
type refusals struct {
	mu    sync.Mutex
	count int64
	rose  time.Time
}

// recent reports whether the count has risen within limitShown.
func (r *refusals) recent(count int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if count != r.count {
		r.count, r.rose = count, time.Now()
	}
	return time.Since(r.rose) < limitShown
}

var errSeriesLimit = errors.New("some readings are not shown, because dashboard.series or the limit on the " +
	"measures of one device is reached: raise dashboard.series, or fix the mapping that invents names; see /status")

// limitDashboard applies the limit on series, and raises an alert when it is reached.
func (b *Bridge) limitDashboard() error {
	b.options.SeriesLimit = b.config.Dashboard.Series
	var refused refusals
	b.addAlert("dashboard limit", "warning", func() error {
		if refused.recent(b.dashboard.Status().NotKept) {
			return errSeriesLimit
		}
		return nil
	})
	return nil
}

// Package reduce applies the dead bands and windows of routes, so that fewer records cross a narrow link.
//
// A dead band's state is only in memory, because the first reading after a start is always stored. A window's state is
// in the buffer's journal: each change is in the same batch as its message's acknowledgement, and each aggregate in the
// same batch as the note that closes its window. After a power cut, every acknowledged reading is therefore in exactly
// one aggregate or open window. When a memory limit is reached, readings are stored unreduced.
package reduce

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"sluice/core/payload"
	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

const (
	// bytesMax limits the memory of dead bands, and that of open windows: about 100,000 series and 40,000 windows.
	bytesMax = 32 << 20
	// budgetShare: each checkpoint writes all open windows to the buffer, so they take at most this fraction of its
	// budget.
	budgetShare = 8
	// checkInterval is how often windows are checked for their deadlines.
	checkInterval = time.Second
	// sweepInterval separates two searches for unused dead bands, and two log lines about a limit.
	sweepInterval = time.Minute
)

// Clock knows the errors of the gateway's clock. *clock.Clock implements it.
type Clock interface {
	Now() time.Time
	At(offset, ms int64) (corrected int64, known bool)
}

// Options of New.
type Options struct {
	Door        *ingest.Door
	Journal     *ingest.Journal
	Clock       Clock
	BudgetBytes int64 // of the buffer; 0 if it has none
	Logger      *slog.Logger
}

// Counts are the numbers of readings since the start.
type Counts struct {
	Readings   int64 `json:"readings"`
	Omitted    int64 `json:"omitted"`    // by a dead band
	Aggregated int64 `json:"aggregated"` // into a window
	Late       int64 `json:"late"`       // out of order, and stored or aggregated all the same
	OverLimit  int64 `json:"over_limit"` // stored unreduced
}

// Reducer implements ingest.Reducer.
type Reducer struct {
	buffer         *buffer.Buffer
	clock          Clock
	logger         *slog.Logger
	bandBytesMax   int
	windowBytesMax int

	sync.Mutex  // the door holds it from Reduce until the message is queued
	bands       map[string]*band
	bandBytes   int
	windows     map[windowKey]*window
	byID        map[uint64]*window
	newest      map[string]*window // of each series
	windowBytes int
	lastID      uint64
	routes      map[string]*Counts // by filter
	aggregates  int64
	warned      time.Time
}

// New registers a reducer with the door and the journal. Call it before the journal is replayed.
func New(o Options) *Reducer {
	r := &Reducer{
		buffer: o.Door.Buffer(), clock: o.Clock, logger: o.Logger, bandBytesMax: bytesMax, windowBytesMax: bytesMax,
		bands: map[string]*band{}, windows: map[windowKey]*window{}, byID: map[uint64]*window{},
		newest: map[string]*window{}, routes: map[string]*Counts{},
	}
	if o.BudgetBytes > 0 {
		r.windowBytesMax = int(min(bytesMax, o.BudgetBytes/budgetShare))
	}
	o.Door.ReduceWith(r)
	o.Journal.RegisterOptional(journalKind, ledger{r})
	return r
}

// Reduce implements ingest.Reducer.
func (r *Reducer) Reduce(
	rule *ingest.Rule, reading *payload.Reading, m *buffer.Message, arrival time.Time, notes *[]byte,
) (store bool) {
	counts := r.countsOf(rule)
	if reading.State { // a window cannot summarise it, so it is stored when it changes and once per window
		return !r.omit(cmp.Or(rule.DeadBand, &ingest.DeadBand{Heartbeat: rule.Window}), reading, m, new(Counts))
	}
	counts.Readings++
	switch kind := reading.Value.Kind(); {
	case rule.Window > 0 && (kind == payload.Number || kind == payload.Integer):
		// A failed poll or a state after this number is a change, even if it equals an earlier one.
		if len(r.bands) > 0 {
			r.removeBand(seriesOf(reading, m))
		}
		return !r.aggregate(rule, reading, m, arrival, counts, notes)
	case rule.DeadBand != nil:
		return !r.omit(rule.DeadBand, reading, m, counts)
	}
	r.removeBand(seriesOf(reading, m)) // that of a state, which this reading ends
	return true
}

func (r *Reducer) countsOf(rule *ingest.Rule) *Counts {
	counts := r.routes[rule.Filter]
	if counts == nil {
		counts = &Counts{}
		r.routes[rule.Filter] = counts
	}
	return counts
}

// seriesOf identifies the readings that may be compared or aggregated with each other.
func seriesOf(reading *payload.Reading, m *buffer.Message, more ...string) string {
	key := make([]byte, 1, 128)
	if reading.Historical {
		key[0] = 1
	}
	if reading.Transient {
		key[0] |= 2
	}
	names := []string{string(m.Topic), string(m.Key), reading.Zone, reading.Device, reading.Measure}
	for _, name := range append(names, more...) {
		key = append(binary.AppendUvarint(key, uint64(len(name))), name...)
	}
	return string(key)
}

func (r *Reducer) overLimit(counts *Counts, what string, limit int) {
	counts.OverLimit++
	if time.Since(r.warned) >= sweepInterval {
		r.warned = time.Now()
		r.logger.Warn("reached the memory limit for dead bands and aggregation windows; "+
			"further readings are stored without filtering or aggregation",
			"of", what, "bytes_max", limit)
	}
}

// Run closes windows until ctx ends.
func (r *Reducer) Run(ctx context.Context) {
	check, sweep := time.NewTicker(checkInterval), time.NewTicker(sweepInterval)
	defer check.Stop()
	defer sweep.Stop()
	for {
		select {
		case <-check.C:
			r.closeWindows(false)
		case <-sweep.C:
			r.sweepBands()
		case <-ctx.Done():
			return
		}
	}
}

// Flush closes all windows. A gateway calls it when it stops, because it may next run a release that has no windows.
func (r *Reducer) Flush() { r.closeWindows(true) }

// Status is the section "reduction" of /status.
type Status struct {
	Counts
	Aggregates  int64             `json:"aggregates"`
	OpenWindows int               `json:"open_windows"`
	Routes      map[string]Counts `json:"routes"` // by filter
}

// Status returns a Status.
func (r *Reducer) Status() any { return r.status() }

func (r *Reducer) status() Status {
	r.Lock()
	defer r.Unlock()
	s := Status{Aggregates: r.aggregates, OpenWindows: len(r.windows), Routes: map[string]Counts{}}
	for filter, c := range r.routes {
		s.Routes[filter] = *c
		s.Counts = Counts{
			s.Readings + c.Readings, s.Omitted + c.Omitted, s.Aggregated + c.Aggregated, s.Late + c.Late,
			s.OverLimit + c.OverLimit,
		}
	}
	return s
}

// WritePrometheus writes the metrics.
func (r *Reducer) WritePrometheus(w io.Writer) {
	s := r.status()
	write := func(name string, value int64) { _, _ = fmt.Fprintf(w, "%s %d\n", name, value) }
	write("sluice_reduce_readings_total", s.Readings)
	write("sluice_reduce_omitted_readings_total", s.Omitted)
	write("sluice_reduce_aggregated_readings_total", s.Aggregated)
	write("sluice_reduce_late_readings_total", s.Late)
	write("sluice_reduce_over_limit_readings_total", s.OverLimit)
	write("sluice_reduce_aggregates_total", s.Aggregates)
	write("sluice_reduce_open_windows", int64(s.OpenWindows))
}

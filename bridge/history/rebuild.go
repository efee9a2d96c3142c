package history

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"
	bolt "go.etcd.io/bbolt"

	"sluice/bridge/reading"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
)

// draftName is the copy of the file in which a rebuild works.
const draftName = FileName + ".rebuild"

// Report describes a finished rebuild.
type Report struct {
	// From and To are the period that was replaced. The points before From were kept, because records of that time are
	// no longer in the topics. From is zero if the whole history was replaced.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	// DaysFrom is set if the daily points were kept until a later time than From.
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

// replay calls take for each record that the history has read and that the topics still hold.
type replay func(ctx context.Context, take func(*kgo.Record) error) error

// plan is the result of comparing the ledger with the topics.
type plan struct {
	ledger  ledger
	held    map[uint32]int64 // what the topics hold of each entry of the ledger
	records int64
	from    int64 // the whole hour, in milliseconds, from which the topics are complete
}

// rebuild replaces the points of the period that the topics hold completely. It works in a copy of the file, so the
// history is unchanged after an error or a kill. Only Run calls it, so nothing is counted meanwhile.
func (h *History) rebuild(ctx context.Context, records replay, now time.Time) (Report, error) {
	if reason := h.o.Mappings.Status().Error; reason != "" {
		return Report{}, fmt.Errorf("fix the errors in the mappings file before rebuilding the history: %s", reason)
	}
	if err := h.save(now); err != nil {
		return Report{}, err
	}
	p, err := h.plan(ctx, records)
	if err != nil {
		return Report{}, err
	}
	if p.from > now.UnixMilli() {
		return Report{}, fmt.Errorf("nothing to rebuild: some records are no longer in the topics, "+
			"so the history before %s must be kept, and there is no later history yet",
			time.UnixMilli(p.from).UTC().Format(time.RFC3339))
	}
	file := filepath.Join(h.o.Dir, draftName)
	defer func() { _ = os.Remove(file) }() // after a success it does not exist
	if err := h.store.view(func(tx *bolt.Tx) error { return tx.CopyFile(file, 0o600) }); err != nil {
		return Report{}, fmt.Errorf("copy the history: %w", err)
	}
	draft := &History{o: h.o, set: metrics.NewSet(), damage: h.damage}
	draft.decoder.Mappings = decode.Fixed(h.o.Mappings.Decoder()) // a reload must not apply to half of the records
	draft.register()
	if draft.store, err = openStore(file, h.store.calendar.place, h.damage); err != nil {
		return Report{}, fmt.Errorf("open the temporary copy of the history for the rebuild: %w", err)
	}
	report, err := draft.refill(ctx, records, p, now)
	if err == nil {
		err = os.Rename(file, filepath.Join(h.o.Dir, FileName))
	}
	if err != nil {
		return Report{}, errors.Join(err, draft.store.close())
	}
	return report, errors.Join(h.adopt(draft, &report), vfs.OS.SyncDir(h.o.Dir))
}

func (h *History) plan(ctx context.Context, records replay) (*plan, error) {
	l, legacy, err := h.store.loadLedger()
	if err != nil {
		return nil, fmt.Errorf("read the history: %w", err)
	}
	p := &plan{ledger: l, held: map[uint32]int64{}}
	var builtIn reading.Decoder
	err = records(ctx, func(r *kgo.Record) error {
		p.records++
		old := legacy[r.Topic]
		if old != nil && old.TopicID == h.topics[r.Topic].TopicID && r.Offset < old.Next[r.Partition] {
			p.held[hourOf(r)] += legacyReadings(r, &builtIn)
		} else {
			p.held[hourOf(r)]++
		}
		return nil
	})
	for hour, e := range l {
		if p.held[hour] < e.Records {
			p.from = max(p.from, (e.Newest/hourMs+1)*hourMs)
		}
	}
	return p, err
}

// refill empties the period of a plan and counts the records again. h is the draft.
func (h *History) refill(ctx context.Context, records replay, p *plan, now time.Time) (report Report, err error) {
	if h.daysFrom, err = h.store.clear(p); err != nil {
		return report, fmt.Errorf("rebuild: delete the old data from the temporary copy of the history: %w", err)
	}
	if err := h.load(); err != nil {
		return report, err
	}
	for _, s := range h.mu.series {
		if s.latest.Pace.Last >= p.from { // its last record is read again, and revives it if the mappings still produce it
			s.retired, s.changed = true, true
		}
	}
	err = records(ctx, func(r *kgo.Record) error {
		// If none of the hour's readings is in the points that are kept, earlier readings can be added to those.
		from, hour := p.from, hourOf(r)
		if from == 0 || p.ledger.entry(hour).Oldest >= from && int64(hour)*hourMs >= from && h.daysFrom == 0 {
			from = math.MinInt64
		}
		report.Records++
		report.Earlier += h.takeFrom(r, from, now)
		if h.waiting() < cellsMax {
			return nil
		}
		return h.saveAndCut(now)
	})
	if err != nil {
		return report, err
	}
	if report.Records != p.records {
		return report, errors.New("records in the input topics were deleted during the rebuild of the history; " +
			"run the rebuild again")
	}
	report.To, report.Readings, report.LeftOut = now.UTC().Truncate(time.Second), int64(h.taken.Get()), h.mu.leftOut
	report.Unrecognised = h.unrecognised
	if p.from > 0 {
		report.From = time.UnixMilli(p.from).UTC()
	}
	if h.daysFrom > 0 {
		report.DaysFrom = time.UnixMilli(int64(h.daysFrom) * minuteMs).UTC()
	}
	return report, h.saveAndCut(now)
}

// adopt continues with the file and the series of a draft.
func (h *History) adopt(draft *History, report *Report) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for name := range draft.mu.series {
		if h.mu.series[name] == nil {
			report.SeriesAdded++
		}
	}
	report.SeriesRemoved = len(h.mu.series) + report.SeriesAdded - len(draft.mu.series)
	old := h.store
	h.store, h.mu.series, h.mu.budget, h.mu.lastID = draft.store, draft.mu.series, draft.mu.budget, draft.mu.lastID
	h.mu.saves, h.mu.bytes, h.mu.byDevice = draft.mu.saves, draft.mu.bytes, draft.mu.byDevice
	h.mu.rebuilds++
	return old.close()
}

// Rebuilds returns how many rebuilds have finished since Open. Each may change the result of Devices.
func (h *History) Rebuilds() int {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.mu.rebuilds
}

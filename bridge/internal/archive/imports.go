package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/sorted"
	"sluice/bridge/position"
	"sluice/core/payload"
	"sluice/core/systopic"
)

func isImport(r *feed.Record) bool { return r.Topic == systopic.Imports }

// admitImportedLocked is admitLocked for a reading from a file. It changes neither the names of a device, which may be
// newer than the import, nor a current value.
func (t *seriesTable) admitImportedLocked(one *payload.Reading, sender string) (device, *series, error) {
	r := *one
	if d := t.data.lookUp(r.DeviceID); d.exists() {
		r.Zone, r.Device = d.name().Zone, d.name().Device
	}
	d, s, err := t.admitLocked(&r, sender)
	if err == nil && s.kind == payload.None && r.Unit != t.data.traits[s.trait].unit && r.Unit != "" {
		s.trait = t.data.traitOf(trait{r.Measure, r.Unit})
	}
	return d, s, err
}

// AwaitImports returns once views have all records that the topic of imports has now.
func (a *Archive) AwaitImports(ctx context.Context) error {
	held, err := a.topics.Held(ctx, systopic.Imports)
	if err != nil {
		return err
	}
	for name, r := range held {
		for r.From < r.To && !a.hasRead(name, r) {
			if !await(ctx, nil, pollTime/20) {
				return fmt.Errorf("the history has not read topic %s yet, and continues by itself; "+
					"see history.last_error in /status: %w", systopic.Imports, ctx.Err())
			}
		}
	}
	return nil
}

func (a *Archive) hasRead(name position.Partition, r feed.Range) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.mu.sources[partition(name)]
	return s != nil && s.read.TopicID == r.TopicID && s.read.Next >= r.To
}

// ExpiredDay is the span of the readings in a day of a series, which have expired. A reading that is stored there again
// would count twice.
type ExpiredDay struct {
	sorted.Key
	From, To int64
	Whole    bool // the day has no later readings
}

// ExpiredDays returns those of a measure of some ids around a range.
func (v *View) ExpiredDays(ctx context.Context, ids []string, measure string, from, to int64) ([]ExpiredDay, error) {
	expired := max(v.Expired(Readings), v.state.Migrated)
	if from >= expired {
		return nil, nil
	}
	var days []ExpiredDay
	r := v.cellReader(true)
	for _, id := range ids {
		key := sorted.Key{Measure: measure, Device: id}
		cells, err := r.stored(ctx, Days, []sorted.Key{key}, from-dateSlack, min(to, expired)+dateSlack)
		if err != nil {
			return nil, err
		}
		for _, c := range cells[key] {
			if c.FirstTime < expired {
				days = append(days, ExpiredDay{key, c.FirstTime, min(c.LastTime+1, expired), c.LastTime < expired})
			}
		}
	}
	return days, nil
}

const (
	// dateSlack is more than the key of a day, which is its local date, differs from the times of its readings.
	dateSlack = 2 * dayMs
	// discardRowsMax are rewritten in about a minute.
	// Limit: Rows of the history, of all devices, in the period that an import replaces.
	discardRowsMax = 20_000_000
	// discardAttempts allows for commits of the upkeep.
	discardAttempts = 5
)

// Discard deletes some days with all their finer rows in one commit, so that they can be imported again.
func (a *Archive) Discard(ctx context.Context, days []ExpiredDay) error {
	if len(days) == 0 {
		return nil
	}
	if err := a.flushAll(ctx); err != nil { // the buffer may have readings of an earlier import
		return err
	}
	days = slices.SortedFunc(slices.Values(days), func(a, b ExpiredDay) int { return cmp.Compare(a.From, b.From) })
	var err error
	for range discardAttempts {
		err = a.writing(ctx, func(v *View) error { return a.discard(ctx, v, days) })
		if !errors.Is(err, errOutdated) {
			break
		}
	}
	return err
}

func (a *Archive) discard(ctx context.Context, v *View, days []ExpiredDay) error {
	if v.state.Migration != nil || v.state.Rebuilder != "" {
		return errors.New("the history is being migrated or rebuilt; try again later")
	}
	var c change
	for _, t := range sortedTables {
		files, err := v.files(ctx, t, days[0].From-dateSlack, days[len(days)-1].To+dateSlack)
		if err != nil {
			return err
		}
		c.remove = append(c.remove, files...)
	}
	if rows, _ := totals(c.remove); rows > discardRowsMax {
		return fmt.Errorf("the history has more than %d rows in that period: replace a shorter one", discardRowsMax)
	}
	bySeries := map[sorted.Key][]ExpiredDay{}
	for _, day := range days {
		bySeries[day.Key] = append(bySeries[day.Key], day)
	}
	for _, f := range c.remove {
		like := f
		if f.MinTime/1000 < days[len(days)-1].To {
			like.spans = "" // a repair would bring the rows back
		}
		q := v.query(f.table, []file{f}, 0, forever)
		q.Damaged = nil
		kept, err := v.write(ctx, like, func(yield func(*sorted.Run, error) bool) {
			for run, err := range a.reader.Scan(ctx, q) {
				if err == nil {
					dropDays(f.table, run, bySeries[sorted.Key{Measure: run.Measure, Device: run.Device}])
				}
				if (err != nil || run.Len() > 0) && !yield(run, err) {
					return
				}
			}
		})
		if err != nil {
			return err
		}
		c.add = append(c.add, kept...)
	}
	return a.commit(ctx, v, c)
}

// dropDays removes the rows that begin in some days, which are in order.
func dropDays(t Table, run *sorted.Run, days []ExpiredDay) {
	if len(days) == 0 {
		return
	}
	run.Filter(func(i int) bool {
		first := run.Times[i] / 1000
		if t != Readings {
			first += run.Int(colFirstMs, i)
		}
		next := sort.Search(len(days), func(d int) bool { return days[d].To > first })
		return next == len(days) || first < days[next].From
	})
}

// KeptFrom returns the time before which rows of a table that are stored now would be deleted.
func (v *View) KeptFrom(t Table) int64 {
	return max(v.keptFrom(t), time.Now().Add(-v.a.o.Limits.retention(t)).UnixMilli())
}

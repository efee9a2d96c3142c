package archive

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/sorted"
)

// A stored cell is outdated if its readings would now give another: after a change of its kind, interval, valid range
// or corrections, and after an upgrade. A query computes such cells again, and the upkeep then stores those of their
// days. The others are stored just before their readings expire.

// refreshCells is about how many hours one step of the upkeep examines.
const refreshCells = 100_000

// outdatedDays has the starts of the local days in which queries have found outdated cells.
type outdatedDays struct {
	sync.Mutex
	starts map[int64]bool
}

func (a *Archive) noteOutdated(day int64) {
	a.outdated.Lock()
	defer a.outdated.Unlock()
	if a.outdated.starts == nil {
		a.outdated.starts = map[int64]bool{}
	}
	a.outdated.starts[day] = true
}

// take removes the first day, and those that begin less than some days after it. It returns them in order.
func (o *outdatedDays) take(days int64) []int64 {
	o.Lock()
	defer o.Unlock()
	starts := slices.Sorted(maps.Keys(o.starts))
	for i, start := range starts {
		if start >= starts[0]+days*dayMs {
			return starts[:i]
		}
		delete(o.starts, start)
	}
	return starts
}

// refresh stores the current cells of some days. If it fails, the next query finds them again.
func (a *Archive) refresh(ctx context.Context, v *View) (bool, error) {
	r := v.cellReader(true)
	if r.registry.Loading() {
		return false, nil
	}
	series, _ := v.table.size()
	days := a.outdated.take(min(rollUpFiles, max(1, refreshCells/24/int64(series+1))))
	if len(days) == 0 {
		return false, nil
	}
	_, end := r.days.Interval(days[len(days)-1])
	files, err := r.writeRefreshed(ctx, days[0], end)
	if err != nil || len(files) == 0 {
		return true, err
	}
	return true, a.commit(ctx, v, change{add: files})
}

// writeRefreshed writes the hours and days in a range of times of the series that have an outdated cell there.
func (r *cellReader) writeRefreshed(ctx context.Context, from, to int64) (all []file, err error) {
	for _, t := range []Table{Hours, Days} {
		files, err := r.writeCells(ctx, t, from, to, func(from, to int64) iter.Seq2[cellSet, error] {
			return r.refreshed(ctx, t, from, to)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, nil
}

func (r *cellReader) refreshed(ctx context.Context, t Table, from, to int64) iter.Seq2[cellSet, error] {
	if t == Days {
		from, to = r.dateOf(from), r.dateOf(to-1)+1
	}
	return mapSets(r.rows(ctx, t, from-from%hourMs, to), func(cells cellSet) (cellSet, error) {
		for key, stored := range cells {
			if len(r.outdated(nil, key, stored)) == 0 {
				delete(cells, key)
			}
		}
		return cells, r.update(ctx, t, cells, nil, readingSet{})
	})
}

// outdated appends the intervals of a series that are outdated, and whose readings may still exist.
func (r *cellReader) outdated(all []interval, key sorted.Key, cells []aggregate.Cell) []interval {
	if len(cells) == 0 {
		return all
	}
	var current *aggregate.Cell // the last one whose kind was right
	series, expired := r.rulesOf(key), r.Expired(Readings)
	for i := range cells {
		switch c := &cells[i]; {
		case c.Migrated, c.LastTime < expired:
		case series.Outdated(c), c.Stamp != series.stamp(c.Start):
			all = append(all, interval{key, c.Start, true})
		case c.Count == 0:
		case current != nil && c.Kind == current.Kind && c.Unit == current.Unit && c.Kind != aggregate.State:
		case c.Kind == r.kindOf(series.Kind, key.Measure, c):
			current = c
		default:
			all = append(all, interval{key, c.Start, true})
		}
	}
	return all
}

package archive

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
	"slices"
	"sync"

	"sluice/bridge/internal/correction"
	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/sorted"
)

// View is the history at one moment: the committed files and the buffered readings. Its reads hold no lock that
// ingestion needs. They skip damaged parts, and Missing then names them. Times are in milliseconds, and the end of a
// range is exclusive. A View is safe for concurrent use.
type View struct {
	Catalog
	a        *Archive
	snapshot *iceberg.Snapshot
	state    *state
	buffers  []sorted.Snapshot
	batch    *iceberg.Batch // nil unless it is from writing
	// planned has the partitions that the batch has written to, which the snapshot may lack.
	planned map[Table][]iceberg.Partition

	mu      sync.Mutex
	skipped []Missing

	corrections *correction.Set
	record      record // may be older than the snapshot, unless the view is from writing
}

// View does not access the store. Close the result, so that the files that are replaced meanwhile can be deleted.
func (a *Archive) View() (*View, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	snapshot, err := a.snapshotLocked()
	if err != nil {
		return nil, err
	}
	v := &View{Catalog: Catalog{a.mu.intake.series, a.o.Registry}, a: a, snapshot: snapshot, state: a.mu.state}
	v.corrections, v.record = a.mu.corrections, a.mu.record
	a.reader.SetCacheBytes(max(cacheBytes, v.table.devices()*cacheBytesPerDevice))
	for _, p := range slices.SortedFunc(maps.Keys(a.mu.sources), partition.compare) {
		for _, l := range a.mu.sources[p].logs {
			if l.rows.Len() > 0 {
				v.buffers = append(v.buffers, l.rows.Snapshot(l.from))
			}
		}
	}
	return v, nil
}

// Close ends the use of the view.
func (v *View) Close() { v.snapshot.Close() }

// Readings yields the readings of some measures and of some devices' own ids; nil selects all. They come in the order
// of measure, device and time, as for sorted.Reader.Scan, so the times in a run are in microseconds. columns are those
// of sorted.Readings to read; nil reads all. They have been through resolve, and the replaced ones are left out.
func (v *View) Readings(
	ctx context.Context, measures, devices []string, from, to int64, columns []int,
) iter.Seq2[*sorted.Run, error] {
	return v.readings(ctx, measures, devices, from, to, columns, true)
}

// UncorrectedReadings is Readings with all columns, but without the effect of valid ranges and corrections.
func (v *View) UncorrectedReadings(
	ctx context.Context, measures, devices []string, from, to int64,
) iter.Seq2[*sorted.Run, error] {
	return v.readings(ctx, measures, devices, from, to, nil, false)
}

func (v *View) readings(
	ctx context.Context, measures, devices []string, from, to int64, columns []int, corrected bool,
) iter.Seq2[*sorted.Run, error] {
	return func(yield func(*sorted.Run, error) bool) {
		files, err := v.files(ctx, Readings, from, to)
		if err != nil {
			yield(nil, err)
		} else if q := v.query(Readings, files, from, to); q.From < q.To {
			q.Buffers, q.Measures, q.Devices, q.Columns = v.buffers, measures, devices, withResolved(columns)
			resolve := markReplaced
			if corrected {
				r := v.cellReader(false)
				resolve = r.resolve
			}
			for run, err := range v.a.reader.Scan(ctx, q) {
				if err == nil {
					resolve(run)
					removeReplaced(run)
				}
				if !yield(run, err) {
					return
				}
			}
		}
	}
}

// forever is a time in milliseconds after all readings.
const forever = math.MaxInt64 / 1000

// query returns a query of some files of a table that skips and reports damage.
func (v *View) query(t Table, files []file, from, to int64) sorted.Query {
	from, to = min(max(from, 0), forever), min(max(to, 0), forever)
	q := sorted.Query{Schema: t.schema(), Files: sortedFiles(files), From: from * 1000, To: to * 1000}
	q.Filter = withoutErased(v.corrections, t)
	q.Damaged = func(d *sorted.Damage) {
		if i := slices.IndexFunc(files, func(f file) bool { return f.Name == d.File }); i >= 0 {
			v.a.suspect(t, files[i].partition, d.File, d)
		}
		v.skip(missingOf(t, d))
	}
	return q
}

func (v *View) skip(m Missing) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.skipped = addMissing(v.skipped, m)
}

func (v *View) partitions(ctx context.Context, t Table) ([]iceberg.Summary, error) {
	return v.snapshot.Partitions(ctx, string(t))
}

// files returns the files of a table that may have rows in a range, by partition and then by Sequence.
func (v *View) files(ctx context.Context, t Table, from, to int64) (all []file, err error) {
	partitions, err := v.partitions(ctx, t)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if start, end := t.bounds(p.Partition); start >= to || end <= from {
			continue
		}
		files, err := v.filesOf(ctx, t, p.Partition)
		if err != nil {
			return nil, err
		}
		all = append(all, slices.DeleteFunc(files, func(f file) bool {
			return f.MinTime/1000 >= to || f.MaxTime/1000 < from
		})...)
	}
	return all, nil
}

// filesOf returns the files of a partition by Sequence.
func (v *View) filesOf(ctx context.Context, t Table, p iceberg.Partition) (files []file, err error) {
	stored, err := v.snapshot.Files(ctx, string(t), p)
	if errors.Is(err, iceberg.ErrDamaged) {
		from, to := t.bounds(p)
		v.skip(Missing{Table: t, From: from, To: to, Cause: err.Error()})
		return nil, nil
	}
	for _, f := range stored {
		one := fileOf(t, f)
		one.spans = v.state.currentSpans(one.spans)
		files = append(files, one)
	}
	slices.SortStableFunc(files, func(a, b file) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return files, err
}

// Expired returns the time before which a table's rows were deleted, or 0.
func (v *View) Expired(t Table) int64 { return v.state.Expired[t] }

// Missing returns the parts of a table in a range that damage has destroyed, and those that the view's reads have
// skipped so far.
func (v *View) Missing(t Table, from, to int64) []Missing {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.DeleteFunc(slices.Concat(v.state.Missing, v.skipped), func(m Missing) bool {
		return m.Table != t || m.From >= to || m.To <= from
	})
}

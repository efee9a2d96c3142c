package archive

import (
	"cmp"
	"context"
	"slices"
	"time"

	"sluice/bridge/internal/iceberg"
)

// The span of a partition follows the amount of data. A partition is a day, or a month of Days, until that has ended.
// Many small ones then become one range, and a backfill of sparse readings is written as ranges at once.

const (
	// rangePartitionsMin is how many partitions a range must save. It is also how often a small site rewrites its last.
	rangePartitionsMin = 12
	// rangeLengthMax limits what a damaged row group can destroy, and what the retention rewrites each day.
	rangeLengthMax = 366 * dayLength
	// Partitions are joined up to joinRowsMax, which is about a megabyte, and a range is halved above splitRowsMin.
	joinRowsMax  = 250_000
	splitRowsMin = 8 * joinRowsMax
	// rangeAge is how long ago a day must have ended to be in a range. Later ones may still get a city's readings.
	rangeAge = 2 * dayLength
)

// mayJoin reports whether a range may reach from the start of one partition to the end of another.
func (t Table) mayJoin(first, last iceberg.Partition) bool {
	from, to := t.bounds(iceberg.Range(first.First(), last.Last()))
	return to-from <= rangeLengthMax.Milliseconds() && to <= time.Now().Add(-rangeAge).UnixMilli()
}

// locate returns the partition of a table that has a day or month. If there is none, it returns the range from there
// to the next partition.
func (v *View) locate(ctx context.Context, t Table, at iceberg.Partition) (_ iceberg.Partition, exists bool, _ error) {
	stored, err := v.partitions(ctx, t)
	all := slices.Clone(v.planned[t])
	for _, p := range stored {
		all = append(all, p.Partition)
	}
	last := at + iceberg.Partition(rangeLengthMax/dayLength)
	for _, p := range all {
		if p.First() > at {
			last = min(last, p.First()-1)
		} else if p.Last() >= at {
			return p, true, err
		}
	}
	return iceberg.Range(at, last), false, err
}

// reserve makes later files of the batch use a new partition too.
func (v *View) reserve(t Table, p iceberg.Partition) {
	if v.planned == nil {
		v.planned = map[Table][]iceberg.Partition{}
	}
	v.planned[t] = append(v.planned[t], p)
}

// partitionsOfReadings returns the partitions for the readings of some ascending days. They are from one buffer, so
// many days mean few readings on each.
func (v *View) partitionsOfReadings(ctx context.Context, days []iceberg.Partition) ([]iceberg.Partition, error) {
	var all []iceberg.Partition
	for len(days) > 0 {
		p, exists, err := v.locate(ctx, Readings, days[0])
		if err != nil {
			return nil, err
		}
		n := 1
		for n < len(days) && days[n] <= p.Last() && (exists || Readings.mayJoin(days[0], days[n])) {
			n++
		}
		if !exists {
			if n < rangePartitionsMin {
				n = 1
			}
			p = iceberg.Range(days[0], days[n-1])
			v.reserve(Readings, p)
		}
		all, days = append(all, p), days[n:]
	}
	return all, nil
}

// partitionOfCells returns the partition for the cells at a time. A new one reaches as far as that of their readings.
func (r *cellReader) partitionOfCells(ctx context.Context, t Table, at int64) (iceberg.Partition, error) {
	first := t.partitionOf(at)
	if t == Days {
		first = t.partitionOf(r.dateOf(at))
	}
	free, exists, err := r.locate(ctx, t, first)
	if exists || err != nil {
		return free, err
	}
	readings, exists, err := r.locate(ctx, Readings, Readings.partitionOf(at))
	p := first
	if exists && readings.IsRange() {
		_, end := Readings.bounds(readings)
		last := min(free.Last(), t.partitionOf(end-1))
		for last > first && !t.mayJoin(first, last) {
			last--
		}
		p = iceberg.Range(first, max(first, last))
	}
	r.reserve(t, p)
	return p, err
}

// join replaces the oldest run of small partitions by a range.
func (a *Archive) join(ctx context.Context, v *View) (bool, error) {
	room := min(a.usable()-a.used(), a.diskFree()/2)
	for _, t := range sortedTables {
		partitions, err := v.partitions(ctx, t)
		if err != nil {
			return false, err
		}
		for i := range partitions {
			run, bytes := v.joinable(t, partitions[i:])
			if len(run) >= rangePartitionsMin && bytes < room {
				return true, a.joinPartitions(ctx, v, t, run)
			}
		}
	}
	return false, nil
}

// joinable returns as many of the first partitions as fit into a range, and their size.
func (v *View) joinable(t Table, partitions []iceberg.Summary) (_ []iceberg.Summary, bytes int64) {
	if from, _ := t.bounds(partitions[0].Partition); from+dayMs <= v.keptFrom(t) { // split would undo it
		return nil, 0
	}
	var rows int64
	for i, p := range partitions {
		rows += p.Rows
		settled := p.Flags&flagFresh == 0 && !v.a.damage.pendingIn(t, p.Partition)
		if !settled || rows > joinRowsMax || !t.mayJoin(partitions[0].Partition, p.Partition) {
			return partitions[:i], bytes
		}
		bytes += p.Bytes
	}
	return partitions, bytes
}

func (a *Archive) joinPartitions(ctx context.Context, v *View, t Table, run []iceberg.Summary) error {
	var inputs []file
	for _, p := range run {
		files, err := v.filesOf(ctx, t, p.Partition)
		if err != nil || len(files) == 0 { // the repair of its manifest comes first
			return cmp.Or(err, errOutdated)
		}
		inputs = append(inputs, files...)
	}
	slices.SortStableFunc(inputs, func(a, b file) int { return cmp.Compare(a.Sequence, b.Sequence) })
	like := inputs[len(inputs)-1]
	like.partition = iceberg.Range(run[0].Partition.First(), run[len(run)-1].Partition.Last())
	like.spans = spansOf(inputs).encode()
	joined, err := v.rewrite(ctx, like, inputs, 0, forever)
	if err != nil {
		return err
	}
	return a.commit(ctx, v, change{add: joined, remove: inputs, sameRows: true})
}

// split divides a range in which the retention ends, or that has become large.
func (a *Archive) split(ctx context.Context, v *View) (bool, error) {
	for _, t := range sortedTables {
		partitions, err := v.partitions(ctx, t)
		if err != nil {
			return false, err
		}
		kept := t.partitionOf(v.keptFrom(t))
		for _, p := range partitions {
			first, last := p.Partition.First(), p.Partition.Last()
			switch {
			case first == last || last < kept || a.damage.pendingIn(t, p.Partition):
			case first < kept:
				return true, a.splitRange(ctx, v, t, p.Partition, kept)
			case p.Rows > splitRowsMin && p.Bytes < min(a.usable()-a.used(), a.diskFree()/2):
				return true, a.splitRange(ctx, v, t, p.Partition, (first+last+1)/2)
			}
		}
	}
	return false, nil
}

// splitRange replaces each file of a range by one with its rows before a day or month, and one with the others.
func (a *Archive) splitRange(ctx context.Context, v *View, t Table, p, at iceberg.Partition) error {
	files, err := v.filesOf(ctx, t, p)
	if err != nil || len(files) == 0 {
		return cmp.Or(err, errOutdated)
	}
	c := change{remove: files, sameRows: true}
	for _, f := range files {
		for _, part := range []iceberg.Partition{iceberg.Range(p.First(), at-1), iceberg.Range(at, p.Last())} {
			like := f
			like.partition = part
			from, to := t.bounds(part)
			written, err := v.rewrite(ctx, like, []file{f}, from, to)
			if err != nil {
				return err
			}
			c.add = append(c.add, written...)
		}
	}
	return a.commit(ctx, v, c)
}

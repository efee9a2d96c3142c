package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/sorted"
)

const (
	// A flush is due when the buffer has room for about five messages of each device, and at least bufferBytesMin. Each
	// flush writes a checkpoint, and a file is small only with several readings of each series.
	bufferBytesMin       = 6 << 20
	bufferBytesPerDevice = 80
	bufferBytesPerSeries = 16
	// At takeOverFactor times that size, a bridge also commits others' partitions. At fullFactor it stops reading.
	takeOverFactor = 2
	fullFactor     = 3
	// passedMax is how many flushes wait for a partition's owner. It may reach the bucket, but not the cluster.
	passedMax = 3

	// flushTick is the time between retries, and between reads of other bridges' commits.
	flushTick = 10 * time.Second
	// flushSlow is the duration from which a flush is reported, and flushTimeout that after which it starts again.
	flushSlow    = 2 * time.Minute
	flushTimeout = 15 * time.Minute
)

// errOutdated means that another commit came first. The work is done again on the new state.
var errOutdated = errors.New("another commit has changed the history")

// bufferedLocked returns the bytes buffered for this bridge's partitions and for all, and the size of a flush.
func (a *Archive) bufferedLocked() (own, all, limit int64) {
	members := a.members(a.mu.state)
	for p, s := range a.mu.sources {
		var n int64
		for _, l := range s.logs {
			n += int64(l.rows.Bytes() + len(l.marks)*markBytes)
		}
		if all += n; a.owns(members, p) {
			own += n
		}
	}
	return own, all, flushBytes(a.mu.intake.series)
}

func flushBytes(t *seriesTable) int64 {
	series, _ := t.size()
	return max(bufferBytesMin, int64(t.devices())*bufferBytesPerDevice+int64(series)*bufferBytesPerSeries)
}

func (a *Archive) full() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, all, limit := a.bufferedLocked()
	return all >= fullFactor*limit
}

func (a *Archive) runFlushes(ctx context.Context) {
	for flushed := time.Now(); await(ctx, a.flushDue, min(flushTick, a.o.CommitInterval)); {
		if a.restarting() {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, flushTimeout)
		a.noteFlush(time.Now())
		err := a.heartbeat(attempt)
		a.mu.Lock()
		own, all, limit := a.bufferedLocked()
		a.mu.Unlock()
		takeOver := all >= takeOverFactor*limit
		if due := takeOver || own >= limit || time.Since(flushed) >= a.o.CommitInterval; due && err == nil {
			if err = a.checkRoom(); err == nil {
				err = a.flush(attempt, takeOver)
			}
			if err == nil {
				flushed = time.Now()
			}
		}
		a.noteFlush(time.Time{})
		cancel()
		if ctx.Err() != nil || errors.Is(err, errOutdated) {
			continue
		}
		if a.disk.Set(err); err != nil {
			await(ctx, nil, min(flushTick, a.o.CommitInterval))
		}
	}
}

func (a *Archive) noteFlush(start time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.flushStart = start
}

// batch is what one flush commits.
type batch struct {
	rows     []sorted.Snapshot
	from, to map[partition]cursor
	spans    spans
	intake   *intake
	head     checkpointHead
	// unchanged has the offset below which a partition still has the records of the generation in from.
	unchanged map[partition]int64
}

// seal returns the uncommitted readings of this bridge's partitions, or of all.
func (a *Archive) seal(ctx context.Context, all bool) (*batch, error) {
	if err := acquire(ctx, a.delivering); err != nil {
		return nil, err
	}
	defer func() { <-a.delivering }()
	a.mu.Lock()
	defer a.mu.Unlock()
	b := &batch{from: map[partition]cursor{}, to: map[partition]cursor{}, spans: spans{}, intake: a.mu.intake}
	b.unchanged = map[partition]int64{}
	members := a.members(a.mu.state)
	for _, p := range slices.SortedFunc(maps.Keys(a.mu.sources), partition.compare) {
		s := a.mu.sources[p]
		last := s.current()
		to := cursor{s.read, last.generation}
		if to.Next < last.from || to.TopicID == "" || to.equal(s.committed) {
			continue
		}
		if !all && !a.owns(members, p) && s.passed < passedMax {
			s.passed++
			continue
		}
		b.from[p], b.to[p], b.unchanged[p] = s.committed, to, s.unchanged()
		if from := max(last.from, last.first); last.first >= 0 && from < to.Next {
			b.spans[p] = span{int64(to.Generation), from, to.Next}
		}
		for _, l := range s.logs {
			l.rows.Seal()
			b.rows = append(b.rows, l.rows.Snapshot(l.from))
		}
	}
	b.head = checkpointHead{maps.Clone(b.intake.counted), b.intake.ledger.fold(time.UnixMilli(a.mu.clock.ms))}
	return b, nil
}

func (p partition) compare(other partition) int {
	return cmp.Or(cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.ID, other.ID))
}

func (c cursor) equal(other cursor) bool {
	return c.Generation == other.Generation && c.TopicID == other.TopicID && c.Next == other.Next
}

// flush commits the buffered readings of this bridge's partitions, or of all, together with their positions.
func (a *Archive) flush(ctx context.Context, all bool) error {
	if err := acquire(ctx, a.flushing); err != nil {
		return err
	}
	defer func() { <-a.flushing }()
	b, err := a.seal(ctx, all)
	if err != nil || len(b.to) == 0 {
		return err
	}
	// Whatever the result, the pointer decides which readings leave the buffer.
	err = a.writing(ctx, func(v *View) error { return a.commitBatch(ctx, v, b) })
	if err := cmp.Or(err, a.sync()); err != nil {
		return fmt.Errorf("save the history in %s; the readings stay in the topics meanwhile: %w", a.store, err)
	}
	signal(a.upkeepDue)
	return nil
}

func (a *Archive) commitBatch(ctx context.Context, v *View, b *batch) error {
	files, err := v.writeBuffers(ctx, b.rows, b.spans)
	if err != nil {
		return err
	}
	_, shape := b.intake.series.size()
	checkpoint, err := encodeCheckpoint(b.head, b.intake.series)
	if err != nil {
		return err
	}
	var committed *state
	var sequence int64
	err = a.update(ctx, func(tx *iceberg.Tx, s *state) error {
		if s.Rebuilds != b.intake.rebuilds || s.Version == 0 {
			return errOutdated
		}
		if err := a.checkErasures(ctx, tx, v); err != nil {
			return err
		}
		if err := a.removeCheckpoints(ctx, tx.Sequence(), s); err != nil { // those of failed attempts
			return err
		}
		for p, from := range b.from {
			if !s.Positions[p].equal(from) {
				return errOutdated
			}
			s.Positions[p] = b.to[p]
			s.noteRollback(p, from, b.unchanged[p])
		}
		tx.Add(string(Readings), entries(files)...)
		a.noteClock(s)
		committed, sequence = s, tx.Sequence()+1
		return a.putCheckpoint(ctx, tx.Sequence(), s, checkpoint, shape != b.intake.copied)
	})
	if errors.Is(err, iceberg.ErrGone) { // partitions were joined or split meanwhile
		signal(a.flushDue)
		return errors.Join(errOutdated, err)
	}
	if err != nil {
		return err
	}
	b.intake.copied = shape
	_ = a.removeCheckpoints(ctx, sequence, committed) // the next flush reports a failure
	return nil
}

// writeBuffers writes a file of readings for each partition.
func (v *View) writeBuffers(ctx context.Context, rows []sorted.Snapshot, covered spans) (files []file, err error) {
	var days []iceberg.Partition
	for _, s := range rows {
		for _, start := range s.Days() {
			days = append(days, Readings.partitionOf(start/1000))
		}
	}
	slices.Sort(days)
	partitions, err := v.partitionsOfReadings(ctx, slices.Compact(days))
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		from, to := Readings.bounds(p)
		q := sorted.Query{Schema: sorted.Readings, Buffers: rows, From: from * 1000, To: to * 1000}
		like := file{table: Readings, partition: p, fresh: true, spans: covered.encode()}
		q.Filter = withoutErased(v.corrections, Readings)
		written, err := v.write(ctx, like, v.a.reader.Scan(ctx, q))
		if err != nil {
			return nil, err
		}
		files = append(files, written...)
	}
	return files, nil
}

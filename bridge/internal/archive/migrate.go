package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"path/filepath"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"sluice/bridge/internal/aggregate"
	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/sorted"
)

const (
	// A step of the migration ends after migratePartitions, or after the partition that brings it to migrateRows.
	migratePartitions = 32
	migrateRows       = 100_000
	// migrateTakeOver is after how long without progress another bridge continues with its own history.db, and
	// migrateAbandon after how long one without such a file gives up, because no rollup runs meanwhile.
	migrateTakeOver = 10 * time.Minute
	migrateAbandon  = dayLength
)

// migrated lists the tables in the order of their migration: the smallest first, which serves the most charts.
var migrated = []Table{Days, Hours, Minutes}

// migration is the progress of copying the points of a history.db. The file's positions became the history's when it
// began, so the points have the records before those, and the table of readings has the others.
type migration struct {
	Member  string    `json:"member"`
	Began   time.Time `json:"began"`
	Changed time.Time `json:"changed"`
	// Table and Next are where the next step begins. Table is "" once all is copied and verified.
	Table Table `json:"table"`
	Next  int64 `json:"next"`
	Rows  int64 `json:"rows"`
	// Reread is set if the positions were corrupt. The topics are then read from their start, and the points that
	// their readings replace are not copied.
	Reread  bool `json:"reread,omitempty"`
	Damaged bool `json:"damaged,omitempty"`
}

func (a *Archive) oldPath() string { return filepath.Join(a.o.Dir, oldName) }

// beginMigration gives a new history the positions, the ledger and the series of a history.db, if there is one.
func (a *Archive) beginMigration(s *state, in *intake) (err error) {
	if _, err := a.o.FS.Stat(a.oldPath()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	now := time.Now().UTC()
	m := &migration{Member: a.o.Member, Began: now, Changed: now, Table: migrated[0]}
	lost := func(t Table, cause error) {
		m.Damaged, s.Missing = true, addMissing(s.Missing, oldMissing(t, 0, now.UnixMilli(), cause))
	}
	f, err := openOld(a.oldPath())
	if errors.Is(err, errOldDamaged) {
		for _, t := range migrated {
			lost(t, errOldDamaged)
		}
		s.Migration, m.Table = m, ""
		return nil
	} else if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.db.Close()) }()

	series, damage := f.series()
	for _, t := range migrated {
		if damage != nil {
			lost(t, fmt.Errorf("%w: the names of some series are unreadable", errOldDamaged))
		}
	}
	first := f.firstPoints()
	s.Migrated = f.lastBlock()
	// The current names of a device are those of the series that is restored first.
	slices.SortStableFunc(series, func(a, b oldSeries) int { return cmp.Compare(b.Pace.Last, a.Pace.Last) })
	former := map[string][]name{}
	for _, one := range series {
		l, named := one.latest(), name{one.Zone, one.Device}
		to := min(max(l.Time, l.Received), max(l.Received, now.UnixMilli())+aheadMax.Milliseconds()) + 1
		if !slices.Contains(former[one.DeviceID], named) && len(former[one.DeviceID]) <= formerMax {
			former[one.DeviceID] = append(former[one.DeviceID], named)
		}
		in.series.restore(Series{
			DeviceID: one.DeviceID, Measure: one.Measure, Zone: one.Zone, Device: one.Device, Latest: l,
			From: max(0, min(first[Days]-dayMs, to-1)), To: to, Retired: one.Retired,
		}, former[one.DeviceID][1:]...)
		s.Migrated = max(s.Migrated, to)
	}
	// A table whose points begin more than a day after those of the days has expired up to there.
	for _, t := range migrated[1:] {
		if first[t] > first[Days]+2*dayMs {
			s.Expired[t] = min(first[t], s.Migrated) / dayMs * dayMs
		}
	}

	positions, damage := f.positions()
	if m.Reread = damage != nil; m.Reread {
		positions = nil
	}
	for p, at := range positions {
		s.Positions[p] = cursor{Position: at}
	}
	found, damage := f.readLedger(&in.ledger)
	if !found && damage == nil {
		in.ledger.Legacy, damage = positions, f.countReadings(series, &in.ledger)
	}
	if damage != nil || m.Reread { // a rebuild must keep all points
		in.ledger.Unknown = s.Migrated
	}
	s.Migration = m
	return nil
}

func oldMissing(t Table, from, to int64, cause error) Missing {
	return Missing{Table: t, From: from, To: to, Cause: cause.Error(), Found: time.Now().UTC(), Final: true}
}

// firstPoints returns the key of the first point of each table, or forever.
func (f oldFile) firstPoints() map[Table]int64 {
	all := map[Table]int64{}
	for t, l := range oldLayouts {
		block, found := f.seek(t, 0)
		if all[t] = forever; !found {
			continue
		}
		if f.view(string(t), func(b *bolt.Bucket) {
			c, end := b.Cursor(), string(oldKey(block+1, 0))
			for key, value := c.First(); key != nil && string(key) < end; key, value = c.Next() {
				all[t] = min(all[t], l.start(block)+min(int64(value[4]), l.slots-1)*l.length) // after the checksum
			}
		}) != nil {
			all[t] = l.start(block)
		}
	}
	return all
}

// lastBlock returns the start of the latest block of any table. Unlike the series' times, it depends on no clock.
func (f oldFile) lastBlock() (start int64) {
	for t, l := range oldLayouts {
		_ = f.view(string(t), func(b *bolt.Bucket) { // copying the table reports the damage
			if key, _ := b.Cursor().Last(); key != nil && l.start(blockOf(key)) < ledgerHourMax*hourMs {
				start = max(start, l.start(blockOf(key)))
			}
		})
	}
	return start
}

// countReadings fills the ledger of a file without one. Its release gave each reading the timestamp of its record, so
// the readings of an hour stand in for the records.
func (f oldFile) countReadings(series []oldSeries, l *ledger) error {
	first, onlyInDays := uint32(math.MaxUint32), int64(0)
	count := func(hour uint32, readings int64) {
		l.add(hour, ledgerEntry{readings, int64(hour) * hourMs, int64(hour) * hourMs})
	}
	devices := map[string]uint32{}
	for _, s := range series {
		devices[string(oldKey(0, s.number)[4:])] = s.number
	}
	var points []oldPoint
	for _, t := range []Table{Hours, Days} {
		var damage error
		err := f.view(string(t), func(b *bolt.Bucket) {
			c := b.Cursor()
			for key, _ := c.First(); key != nil && damage == nil; key, _ = c.Next() {
				number, ok := devices[string(key[4:])]
				if !ok {
					continue
				}
				points, damage = appendBlock(points[:0], b, oldLayouts[t], blockOf(key), number)
				for _, p := range points {
					if hour := uint32(p.key / hourMs); t == Hours {
						count(hour, p.count)
						first, onlyInDays = min(first, hour), onlyInDays-p.count
					} else {
						onlyInDays += p.count
					}
				}
			}
		})
		if err = cmp.Or(err, damage); err != nil {
			return err
		}
	}
	if onlyInDays > 0 { // their hours have expired
		count(min(first, uint32(time.Now().UnixMilli()/hourMs)), onlyInDays)
	}
	return nil
}

// migrate takes the next step of a migration.
func (a *Archive) migrate(ctx context.Context, v *View) (bool, error) {
	if v.state.Migration == nil {
		return false, nil
	}
	m := *v.state.Migration
	_, err := a.o.FS.Stat(a.oldPath())
	gone, idle := errors.Is(err, fs.ErrNotExist), time.Since(m.Changed)
	switch other := a.shared() && m.Member != a.o.Member; {
	case other && (idle < migrateTakeOver || gone && idle < migrateAbandon), m.Reread && !a.caughtUp(&m):
		return false, nil
	case m.Table == "" || gone:
		return true, a.endMigration(ctx, v, &m, gone)
	}
	f, err := openOld(a.oldPath())
	if errors.Is(err, errOldDamaged) {
		m.Damaged = true
		return true, a.endMigration(ctx, v, &m, false)
	} else if err != nil {
		return false, err
	}
	step := &migrationStep{cellReader: v.cellReader(true), file: f, m: &m}
	c, err := step.run(ctx)
	if err = errors.Join(err, f.db.Close()); err != nil {
		return false, err
	}
	m.Member, m.Changed = a.o.Member, time.Now().UTC()
	c.edit = func(_ *iceberg.Tx, s *state) error {
		if s.Migration = &m; len(c.remove) > 0 { // it begins again
			s.Missing = slices.DeleteFunc(s.Missing, func(m Missing) bool { return m.Table != Readings && !m.Final })
		}
		for _, lost := range step.lost {
			s.Missing = addMissing(s.Missing, lost)
		}
		return nil
	}
	return true, a.commit(ctx, v, c)
}

// caughtUp reports whether the topics have been read to their end since a migration began.
func (a *Archive) caughtUp(m *migration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return time.Since(m.Began) > upkeepInterval && a.mu.backlog == 0 && a.source.Err() == nil
}

// endMigration deletes history.db, or puts a damaged one aside. What has not been copied by then is missing.
func (a *Archive) endMigration(ctx context.Context, v *View, m *migration, gone bool) (err error) {
	if m.Damaged && !gone {
		a.o.Logger.Error("parts of the previous release's history are corrupt", "file", a.oldPath()+".damaged")
		err = a.o.FS.Rename(a.oldPath(), a.oldPath()+".damaged")
	} else if !gone {
		err = a.o.FS.Remove(a.oldPath())
	}
	if err = cmp.Or(err, a.o.FS.SyncDir(a.o.Dir)); err != nil {
		return err
	}
	a.oldBytes.Store(0)
	err = a.commit(ctx, v, change{edit: func(_ *iceberg.Tx, s *state) error {
		for i := slices.Index(migrated, m.Table); i >= 0 && i < len(migrated); i++ {
			cause := errors.New(oldName + " was deleted or destroyed before its migration had ended")
			s.Missing = addMissing(s.Missing, oldMissing(migrated[i], 0, s.Migrated, cause))
		}
		s.Migration = nil
		return nil
	}})
	if err == nil {
		a.o.Logger.Info("history migrated", "file", a.oldPath(), "points", m.Rows, "took", time.Since(m.Began))
	}
	return err
}

// migrationStep copies some partitions.
type migrationStep struct {
	*cellReader
	file   oldFile
	m      *migration
	series []oldSeries // by measure and id
	lost   []Missing
}

func (s *migrationStep) run(ctx context.Context) (c change, err error) {
	m, before := s.m, s.m.Rows
	s.series, _ = s.file.series() // beginMigration has reported the damage
	slices.SortStableFunc(s.series, func(a, b oldSeries) int { return compareKeys(a.key(), b.key()) })
	for n := 0; n < migratePartitions && m.Rows-before < migrateRows; n++ {
		t, l := m.Table, oldLayouts[m.Table]
		block, found := s.file.seek(t, l.block(m.Next))
		// The limit ends the search in a damaged file, and leaves out what a rollback has added to it.
		if m.Next = max(m.Next, l.start(block)); !found || m.Next > s.state.Migrated+dayMs {
			if i := slices.Index(migrated, t) + 1; i < len(migrated) {
				m.Table, m.Next = migrated[i], 0
				continue
			} else if len(c.add) > 0 {
				return c, nil
			}
			return s.verify(ctx)
		}
		if block == 0 { // damage hides the first block
			m.Next = max(m.Next, time.Now().Add(-s.a.o.Limits.retention(t)).UnixMilli()-dayMs)
		}
		p := t.partitionOf(m.Next)
		files, err := s.copy(ctx, t, p)
		if err != nil {
			return c, err
		}
		rows, _ := totals(files)
		_, m.Next = t.bounds(p)
		c.add, m.Rows = append(c.add, files...), m.Rows+rows
	}
	return c, nil
}

func (s *oldSeries) key() sorted.Key { return sorted.Key{Measure: s.Measure, Device: s.DeviceID} }

// tally identifies some cells whatever their order.
type tally struct {
	rows, readings int64
	bits           uint64
}

func (t *tally) add(cells []aggregate.Cell) {
	for i := range cells {
		c := &cells[i]
		t.rows, t.readings = t.rows+1, t.readings+c.Count
		t.bits += uint64(c.Start) ^ math.Float64bits(c.Min) ^ math.Float64bits(c.Max)<<1
	}
}

// copy writes the points of a partition, and reads them back.
func (s *migrationStep) copy(ctx context.Context, t Table, p iceberg.Partition) ([]file, error) {
	var want, got tally
	from, to := t.bounds(p)
	files, err := s.write(ctx, file{table: t, partition: p}, runsOf(mapSets(s.points(t, from, to),
		func(set cellSet) (_ cellSet, err error) {
			if s.m.Reread {
				err = s.dropReread(ctx, t, set, from, to)
			}
			for _, cells := range set {
				want.add(cells)
			}
			return set, err
		})))
	if err != nil {
		return nil, err
	}
	var cells []aggregate.Cell
	for run, err := range s.scan(ctx, t, readingSet{files: files}, nil, from, to) {
		if err != nil {
			return nil, err
		}
		cells = appendCells(cells[:0], run)
		got.add(cells)
	}
	if got != want {
		return nil, fmt.Errorf("the copy of the %s from %s differs from the original; %s is kept", t,
			time.UnixMilli(from).UTC().Format(time.DateOnly), oldName)
	}
	return files, nil
}

// points yields the points in a range of keys.
func (s *migrationStep) points(t Table, from, to int64) iter.Seq2[cellSet, error] {
	return func(yield func(cellSet, error) bool) {
		var damage error
		var points []oldPoint
		l := oldLayouts[t]
		for rest := s.series; len(rest) > 0; {
			set, size := cellSet{}, 0
			err := s.file.view(string(t), func(b *bolt.Bucket) {
				for ; len(rest) > 0 && (size < cellsMax || set[rest[0].key()] != nil); rest = rest[1:] {
					one := &rest[0]
					points = points[:0]
					for block := l.block(from); block <= l.block(to-1); block++ {
						var err error
						points, err = appendBlock(points, b, l, block, one.number)
						damage = cmp.Or(damage, err)
					}
					for _, p := range points {
						if start := s.timeOf(t, p.key); p.key >= from && p.key < to && start < s.state.Migrated+hourMs {
							set[one.key()], size = insertCell(set[one.key()], s.cellOf(t, one, p, start)), size+1
						}
					}
				}
			})
			if damage = cmp.Or(damage, err); size == 0 { // there is no bucket, or no more points
				break
			}
			if !yield(set, nil) {
				return
			}
		}
		if damage != nil {
			s.m.Damaged, s.lost = true, append(s.lost, oldMissing(t, from, to, damage))
		}
	}
}

// cellOf returns a point as a cell that covers its interval, or up to the series' last reading.
func (s *migrationStep) cellOf(t Table, one *oldSeries, p oldPoint, start int64) aggregate.Cell {
	end := start + oldLayouts[t].length
	if t == Days {
		_, end = s.days.Interval(start)
	}
	if last := cmp.Or(one.Time, one.Pace.Last); last >= start {
		end = min(end, last+1)
	}
	c := aggregate.Summary(start, end-1, one.Unit, p.count, p.sum, p.min, p.max)
	c.Start = p.key
	return c
}

// insertCell keeps cells in order. A device has had a series for each of its names, so they may come in any.
func insertCell(cells []aggregate.Cell, c aggregate.Cell) []aggregate.Cell {
	_, at := group(cells, c.Start)
	return slices.Insert(cells, at, c)
}

// dropReread removes the points whose intervals have at least as many readings in the new history.
func (s *migrationStep) dropReread(ctx context.Context, t Table, set cellSet, from, to int64) error {
	from, to = s.timeOf(t, from), s.timeOf(t, to)
	files, err := s.files(ctx, Readings, from, to)
	if err != nil {
		return err
	}
	read, err := s.summarise(t, s.scan(ctx, Readings, readingSet{files, s.buffers}, set.keys(), from, to))
	for key, cells := range set {
		set[key] = slices.DeleteFunc(cells, func(c aggregate.Cell) bool {
			from, to := group(read[key], c.Start)
			for _, other := range read[key][from:to] {
				c.Count -= other.Count
			}
			return c.Count <= 0
		})
	}
	return err
}

// verify checks that the tables still have every copied row intact. If not, the migration begins again.
func (s *migrationStep) verify(ctx context.Context) (c change, err error) {
	var all []file
	for _, t := range migrated {
		files, err := s.files(ctx, t, 0, forever)
		if all = append(all, files...); err != nil {
			return c, err
		}
	}
	rows, _ := totals(all)
	for _, f := range all {
		if err := s.a.tables.Load().Copy(ctx, io.Discard, f.entry()); errors.Is(err, iceberg.ErrDamaged) {
			rows = -1
		} else if err != nil {
			return c, err
		}
	}
	if s.m.Table = ""; rows != s.m.Rows {
		s.a.o.Logger.Warn("migrated history is corrupt; migrating it again", "file", s.a.oldPath())
		s.m.Table, s.m.Next, s.m.Rows, c.remove = migrated[0], 0, 0, all
	}
	return c, nil
}

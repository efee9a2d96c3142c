package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/iceberg"
	"sluice/bridge/internal/idle"
	"sluice/bridge/internal/sorted"
	"sluice/bridge/position"
	"sluice/core/topiclog"
)

const (
	clientID = "sluice-history"
	// pollTime is how long the backlog and the health may be out of date on quiet topics.
	pollTime = time.Second
	// beyondMax is how long a committed position may lie beyond the end of its partition, before it is taken for one in
	// a log that was rolled back. It covers a leader election.
	beyondMax = 30 * time.Second
	// markBytes is the size of a mark.
	markBytes = 16
)

// source is the uncommitted readings of a partition.
type source struct {
	committed cursor
	read      position.Position // after the last poll
	passed    int               // flushes that have left its records to another bridge, since its last commit
	// logs has one element for each generation since the committed one.
	logs []*log
	// beyond is since when committed lies beyond the end of the partition, or zero.
	beyond time.Time
}

// log is the buffered readings of one generation of a partition.
type log struct {
	generation uint32
	rows       *sorted.Buffer
	from       int64 // the rows below this offset are committed
	first      int64 // the offset of the first record that was taken, or -1
	end        int64 // where reading stopped, once there is a later generation
	// marks identify the uncommitted records, if other bridges commit too. After a rollback, one of them may have read
	// other records at the same offsets.
	marks []mark
}

type mark struct {
	next int64 // the record's offset plus one
	sum  uint32
}

// search returns the index of the first mark that does not end before an offset.
func (l *log) search(next int64) int {
	return sort.Search(len(l.marks), func(i int) bool { return l.marks[i].next >= next })
}

// contradicts reports whether this bridge has read another record than the last of a position, or none there.
func (l *log) contradicts(c cursor) bool {
	next, sum := c.Trail.Last()
	i := l.search(next)
	return next > max(l.from, l.first) && i < len(l.marks) && l.marks[i] != mark{next, sum}
}

func newLog(generation uint32, from int64) *log {
	return &log{generation: generation, rows: sorted.NewBuffer(sorted.Readings), from: from, first: -1}
}

func (s *source) current() *log { return s.logs[len(s.logs)-1] }

// adopt drops the readings that a committed position covers. It reports false if that position does not lie on the
// path that this bridge has read, as when only one of them has seen the topic being recreated or rolled back.
func (s *source) adopt(c cursor) bool {
	i := slices.IndexFunc(s.logs, func(l *log) bool { return l.generation == c.Generation })
	switch {
	case c == s.committed:
		return true
	case i < 0 || c.Next < s.logs[i].from || s.logs[i].contradicts(c):
		return false
	case i < len(s.logs)-1 && c.Next > s.logs[i].end:
		return false
	case i == len(s.logs)-1 && s.read.TopicID != "" && s.read.TopicID != c.TopicID:
		return false
	}
	s.committed, s.passed, s.logs = c, 0, slices.Delete(s.logs, 0, i)
	l := s.logs[0]
	l.from, l.marks = c.Next, slices.Clone(l.marks[l.search(c.Next+1):])
	l.rows.Drop(c.Next)
	return true
}

// note marks a record that was read. It reports false if the committed position ends with another at that offset.
func (s *source) note(r *kgo.Record) bool {
	l, own := s.current(), mark{r.Offset + 1, topiclog.MarkOf(r).Sum}
	if r.Offset >= l.from {
		l.marks = append(l.marks, own)
		return true
	}
	next, sum := s.committed.Trail.Last()
	return own.next != next || own.sum == sum
}

func (a *Archive) sourceLocked(p partition) *source {
	if a.mu.sources[p] == nil {
		a.mu.sources[p] = &source{logs: []*log{newLog(0, 0)}}
	}
	return a.mu.sources[p]
}

// snapshotLocked returns the latest commit that this process knows, and brings the buffers in line with it.
func (a *Archive) snapshotLocked() (*iceberg.Snapshot, error) {
	if a.mu.state == nil {
		return nil, errNotLoaded
	}
	snapshot := a.tables.Load().Snapshot()
	if bytes.Equal(snapshot.State(), a.mu.encoded) {
		return snapshot, nil
	}
	s, err := decodeState(snapshot.State())
	if err != nil {
		snapshot.Close()
		return nil, err
	}
	a.mu.state, a.mu.encoded = s, snapshot.State()
	a.mu.clock.observe(s.Clock, time.Now())
	for p := range s.Positions {
		a.sourceLocked(p)
	}
	consistent := s.Version > 0 && s.Rebuilds == a.mu.intake.rebuilds
	for p, source := range a.mu.sources {
		consistent = consistent && source.adopt(s.Positions[p])
	}
	if !consistent {
		a.restartLocked()
	}
	a.changed.Notify()
	return snapshot, nil
}

// restartLocked discards all uncommitted readings. The reader fetches them again.
func (a *Archive) restartLocked() {
	a.mu.restart = true
	clear(a.mu.sources)
}

// sync adopts the latest commit that this process knows.
func (a *Archive) sync() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	snapshot, err := a.snapshotLocked()
	if err == nil {
		snapshot.Close()
	}
	return err
}

func (a *Archive) runReader(ctx context.Context) {
	for ctx.Err() == nil {
		if a.restarting() {
			err := a.load(ctx)
			if a.disk.Set(err); err != nil {
				a.disk.Wait(ctx)
				continue
			}
		}
		reader := a.o.Feed.Open(feed.ReaderOptions{
			ClientID: clientID, Topics: a.o.Topics, Log: a.events, Health: &a.source, Stored: a.positions(),
			Reset: a.reset,
		})
		for ctx.Err() == nil && !a.restarting() {
			if changed := a.changed.Wait(); a.full() {
				await(ctx, changed, pollTime)
				continue
			}
			reader.Poll(ctx, idle.Align(pollTime), a.take)
			a.polled(reader.Positions(), reader.Backlog())
		}
		reader.Close()
	}
}

func (a *Archive) restarting() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.restart
}

// positions returns where the reader starts.
func (a *Archive) positions() map[position.Partition]position.Position {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := map[position.Partition]position.Position{}
	for p, s := range a.mu.sources {
		all[position.Partition(p)] = s.read
	}
	return all
}

// load prepares the reader to start from the committed positions. It creates the history in an empty location.
func (a *Archive) load(ctx context.Context) error {
	encoded, err := a.prepare(ctx)
	if err == nil {
		err = a.loadCorrections(ctx)
	}
	if err != nil {
		return fmt.Errorf("open the history in %s: %w", a.store, err)
	}
	s, err := decodeState(encoded)
	if err != nil {
		return err
	}
	a.mu.Lock()
	in, fresh := a.mu.intake, a.mu.state == nil || a.mu.intake.rebuilds != s.Rebuilds
	a.mu.Unlock()
	if fresh {
		in, err = a.loadIntake(ctx, s)
	} else if a.shared() {
		err = a.learnSeries(ctx, s, in)
	}
	if err != nil {
		return fmt.Errorf("open the history in %s: %w", a.store, err)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	in.series.erase(a.mu.corrections)
	a.mu.sources = map[partition]*source{}
	for p, c := range s.Positions {
		source := &source{committed: c, read: c.Position, logs: []*log{newLog(c.Generation, c.Next)}}
		switch counted := in.counted[p]; {
		case counted.Generation == c.Generation && counted.Next >= c.Next:
		case counted.Generation == c.Generation && fresh:
			source.read = counted.Position // the checkpoint's writer was behind another bridge
		default:
			in.counted[p], in.ledger.Unknown = c, time.Now().UnixMilli()
		}
		a.mu.sources[p] = source
	}
	if fresh {
		a.mu.loads++
		for _, e := range in.ledger.Hours {
			a.mu.newest.observe(e.Newest, time.Now())
		}
	}
	a.mu.state, a.mu.encoded, a.mu.intake, a.mu.restart = s, encoded, in, false
	a.mu.clock.observe(s.Clock, time.Now())
	a.changed.Notify()
	signal(a.upkeepDue)
	return nil
}

// learnSeries adds the series of a state's checkpoint, because the reader skips what other bridges have committed.
func (a *Archive) learnSeries(ctx context.Context, s *state, in *intake) error {
	stored, err := a.loadIntake(ctx, s)
	if err != nil {
		return err
	}
	stored.series.data.each(func(s Series, former []name) { in.series.restore(s, former...) })
	return nil
}

// prepare defines the tables and the first state unless they exist, and returns the state.
func (a *Archive) prepare(ctx context.Context) ([]byte, error) {
	w := a.tables.Load()
	if w == nil {
		var err error
		if w, err = iceberg.Open(ctx, a.store, iceberg.Options{Repaired: a.damage.noteRepaired}); err != nil {
			return nil, err
		}
		a.tables.Store(w)
	}
	err := a.update(ctx, func(tx *iceberg.Tx, s *state) error {
		defineTables(tx)
		if s.Version > 0 {
			return nil
		}
		in := newIntake(a.o.Limits)
		if err := a.beginMigration(s, in); err != nil {
			return err
		}
		s.Version = stateVersion
		data, err := encodeCheckpoint(checkpointHead{s.Positions, in.ledger}, in.series)
		if err != nil {
			return err
		}
		return a.putCheckpoint(ctx, tx.Sequence(), s, data, true)
	})
	snapshot := w.Snapshot()
	defer snapshot.Close()
	if len(snapshot.State()) > 0 && !errors.Is(err, iceberg.ErrNewer) {
		err = nil // a history that cannot be written can still be queried
	}
	return snapshot.State(), err
}

// loadIntake reads a checkpoint, or else recovers the series from the tables.
func (a *Archive) loadIntake(ctx context.Context, s *state) (*intake, error) {
	in, err := a.readCheckpoint(ctx, s)
	if in != nil || err != nil {
		return in, err
	}
	w := a.tables.Load()
	if err := w.Refresh(ctx); err != nil {
		return nil, err
	}
	snapshot := w.Snapshot()
	defer snapshot.Close()
	if now, err := decodeState(snapshot.State()); err != nil || !slices.Equal(now.Checkpoints, s.Checkpoints) {
		return nil, errors.Join(errOutdated, err) // another bridge has replaced them
	}
	in = newIntake(a.o.Limits)
	in.counted, in.rebuilds, in.ledger.Unknown = maps.Clone(s.Positions), s.Rebuilds, time.Now().UnixMilli()
	return in, a.recoverSeries(ctx, &View{a: a, snapshot: snapshot, state: s}, in.series)
}

// update commits what change does to the transaction and to the state, which it may be called with several times.
func (a *Archive) update(ctx context.Context, change func(*iceberg.Tx, *state) error) error {
	return a.tables.Load().Commit(ctx, func(tx *iceberg.Tx) error {
		s, err := decodeState(tx.State())
		if err != nil {
			return err
		}
		if s.Version > 0 { // an earlier release would misread the checkpoints, and ignore the erasures
			s.Version = stateVersion
		}
		if err := change(tx, s); err != nil {
			return err
		}
		tx.SetState(mustJSON(s))
		return nil
	})
}

// enterPoll keeps flushes out until polled, because until then the buffers are ahead of the positions.
func (a *Archive) enterPoll() {
	if !a.inPoll {
		a.delivering <- struct{}{}
		a.inPoll = true
	}
}

// reset begins a new generation of a partition whose offsets now mean other records.
func (a *Archive) reset(p position.Partition) {
	a.enterPoll()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.restart {
		return
	}
	s := a.sourceLocked(partition(p))
	if s.read.Next < s.current().from { // only the committed position's trail shows what is new
		a.restartLocked()
		return
	}
	s.current().end = s.read.Next
	s.logs = append(s.logs, newLog(1+rand.Uint32N(math.MaxUint32), 0))
}

func (a *Archive) take(r *feed.Record) {
	a.enterPoll()
	if r.Mappings != a.mappings {
		a.mappings = r.Mappings
		a.omissions.Reset()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.restart {
		return
	}
	p := partition{r.Topic, r.Partition}
	in, s := a.mu.intake, a.sourceLocked(p)
	l := s.current()
	if a.shared() && !s.note(r.Record) {
		a.restartLocked()
		return
	}
	if l.first < 0 {
		l.first = r.Offset
	}
	into := l.rows
	if r.Offset < l.from {
		into = nil
	}
	entry, omitted := in.take(r, math.MinInt64, a.skewLocked(r.Now), into, &a.mu.counts)
	if counted := in.counted[p]; counted.Generation != l.generation || r.Offset >= counted.Next {
		in.ledger.add(in.ledger.hourOf(r.Record), entry)
	}
	a.mu.newest.observe(entry.Newest, r.Now)
	if omitted != nil {
		a.omissions.Add(r.Message, r.Result, omitted.Error(), r.Now)
	}
}

// polled takes the positions after the records of a poll.
func (a *Archive) polled(positions map[position.Partition]position.Position, backlog int64) {
	a.enterPoll()
	defer func() { a.inPoll = false; <-a.delivering }()
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.backlog = backlog; a.mu.restart {
		return
	}
	for name, at := range positions {
		p := partition(name)
		s := a.sourceLocked(p)
		s.read = at
		now := cursor{at, s.current().generation}
		c := s.committed
		if c.Generation == now.Generation && c.TopicID != "" && at.TopicID != "" && c.TopicID != at.TopicID {
			a.restartLocked() // another bridge has committed the partition's first position, in another topic
			return
		}
		if at.Next >= s.current().from || backlog > 0 || a.source.Err() != nil {
			s.beyond = time.Time{}
		} else if s.beyond = cmp.Or(s.beyond, time.Now()); time.Since(s.beyond) > beyondMax {
			a.restartLocked() // the reader then verifies that position
			return
		}
		if counted := a.mu.intake.counted[p]; counted.Generation != now.Generation || counted.Next <= at.Next {
			a.mu.intake.counted[p] = now
		}
	}
	if own, all, limit := a.bufferedLocked(); own >= limit || all >= takeOverFactor*limit {
		signal(a.flushDue)
	}
}

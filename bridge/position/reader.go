package position

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/health"
	"sluice/bridge/internal/idle"
	"sluice/core/systopic"
	"sluice/core/wait"
)

const (
	// missingInterval replaces probeInterval as the time between searches for partitions while a topic does not exist,
	// is being restored or elects a leader, so that its first records are read soon.
	missingInterval = time.Second
	// deniedInterval keeps an optional topic from filling the core's audit log with denials.
	deniedInterval = time.Minute
	// changePause keeps a change that recurs from becoming a busy loop.
	changePause = 100 * time.Millisecond
)

// ReaderOptions configure a Reader.
type ReaderOptions struct {
	Brokers    []string
	ClientID   string
	KgoOptions []kgo.Opt   // TLS and SASL
	Options    []kgo.Opt   // of the consuming client, such as fetch sizes
	Inspector  *kgo.Client // see NewTrackerWith
	Topics     []string    // need not exist
	Log        *Log
	Health     *health.Monitor
	Stored     map[Partition]Position
	// Since returns the time at which to begin in partitions without a stored position. If nil, they are read entirely.
	Since func() time.Time
	// Reset, if not nil, is called by Poll when offsets that it has returned before now belong to other records.
	Reset func(Partition)
	// Prepare, if not nil, is called before Poll returns records. After an error they are read again.
	Prepare func(context.Context, kgo.Fetches) error
}

// Reader reads the committed records of all partitions of some topics, without a consumer group. It reconnects after
// any failure. A Reader is used by one goroutine.
type Reader struct {
	o         ReaderOptions
	positions map[Partition]*Position
	backlog   int64
	caughtUp  bool
	session   *session // nil between failures
}

// session is the life of one client.
type session struct {
	*Tracker
	consumer  *kgo.Client
	reading   map[Partition]bool
	discovery time.Time // when the next one is due
	denied    time.Time // when the topic of imports last was
	omitted   error     // why a partition is not being read
}

// NewReader opens no connection yet.
func NewReader(o ReaderOptions) *Reader {
	r := &Reader{o: o, positions: map[Partition]*Position{}}
	for name, p := range o.Stored {
		r.positions[name] = &p
	}
	return r
}

// Positions returns the positions after the records that Poll has returned.
func (r *Reader) Positions() map[Partition]Position {
	positions := make(map[Partition]Position, len(r.positions))
	for name, p := range r.positions {
		positions[name] = *p
	}
	return positions
}

// Backlog returns the number of committed offsets that remain to be read.
func (r *Reader) Backlog() int64 { return r.backlog }

// CaughtUp reports whether the latest Poll reached the end of all partitions.
func (r *Reader) CaughtUp() bool { return r.caughtUp }

// Rewind makes Poll return the records from these offsets on again.
func (r *Reader) Rewind(offsets map[Partition]int64) {
	r.Close()
	for name, offset := range offsets {
		if p := r.positions[name]; p != nil && offset < p.Next {
			p.rewind(offset)
		}
	}
}

// Close closes the connections. Poll would open new ones.
func (r *Reader) Close() {
	if s := r.session; s != nil {
		s.consumer.Close()
		s.Close()
		r.session = nil
	}
}

// Poll waits up to timeout for at most limit records, or any number if limit is 0. It returns no control records and
// no restored copies of records that it has returned before. It reports a failure to Health and backs off, which may
// take longer than timeout.
func (r *Reader) Poll(ctx context.Context, timeout time.Duration, limit int) []*kgo.Record {
	r.caughtUp = false
	records, err := r.poll(ctx, timeout, limit)
	if err == nil {
		return records
	}
	r.Close()
	if errors.Is(err, ErrChanged) || ctx.Err() != nil {
		wait.Sleep(ctx, changePause)
	} else {
		r.o.Health.Set(err)
		r.o.Health.Wait(ctx)
	}
	return nil
}

func (r *Reader) poll(ctx context.Context, timeout time.Duration, limit int) (records []*kgo.Record, err error) {
	if err := r.connect(); err != nil {
		return nil, err
	}
	s := r.session
	if !time.Now().Before(s.discovery) {
		if r.discover(ctx); len(s.reading) == 0 && s.omitted != nil && !errors.Is(s.omitted, ErrRestoring) {
			return nil, s.omitted
		}
	}
	polling, cancel := context.WithTimeout(ctx, min(timeout, time.Until(s.discovery)))
	fetches := s.consumer.PollRecords(polling, limit)
	cancel()
	if err := cmp.Or(s.Check(ctx, fetches), ctx.Err()); err != nil {
		return nil, err
	}
	if r.o.Prepare != nil {
		if err := r.o.Prepare(ctx, fetches); err != nil {
			return nil, err
		}
	}
	records = slices.Grow(records, fetches.NumRecords())
	for record := range fetches.RecordsAll() {
		p := r.positions[Partition{record.Topic, record.Partition}]
		if record.Offset >= p.Next && !record.Attrs.IsControl() && !s.Duplicate(record) {
			records = append(records, record)
		}
		p.Advance(record)
	}
	r.backlog = s.Backlog()
	problem := cmp.Or(s.omitted, s.Unavailable())
	if problem != nil || r.backlog == 0 || fetches.NumRecords() > 0 { // a new connection alone is no progress
		r.o.Health.Set(problem)
	}
	r.caughtUp = problem == nil && r.backlog == 0
	return records, nil
}

func (r *Reader) connect() error {
	if r.session != nil {
		return nil
	}
	tracker, err := NewTrackerWith(r.o.Inspector, r.o.Brokers, r.o.KgoOptions, r.o.Log)
	if err != nil {
		return err
	}
	consumer, err := client.New(r.o.Brokers, r.o.ClientID, r.o.KgoOptions, slices.Concat(
		[]kgo.Opt{kgo.MetadataMinAge(250 * time.Millisecond)}, r.o.Options, tracker.Options())...)
	if err != nil {
		tracker.Close()
		return err
	}
	r.session = &session{Tracker: tracker, consumer: consumer, reading: map[Partition]bool{}}
	return nil
}

// discover begins to read the partitions that are not being read. One that fails does not hold up the others.
func (r *Reader) discover(ctx context.Context) {
	s, interval := r.session, probeInterval
	s.omitted = nil
	for _, topic := range r.o.Topics {
		optional := topic == systopic.Imports // most sites never import, and the ACLs of earlier releases lack it
		if optional && time.Since(s.denied) < deniedInterval {
			continue
		}
		logs, err := s.describe(ctx, topic)
		if optional && errors.Is(err, kerr.TopicAuthorizationFailed) {
			s.denied = time.Now()
			continue
		} else if optional && logs == nil && err == nil {
			continue
		}
		if err == nil {
			err = r.begin(ctx, topic, logs)
		}
		if logs == nil && err == nil || errors.Is(err, ErrRestoring) || kerr.IsRetriable(err) {
			interval = idle.Align(missingInterval)
		}
		s.omitted = cmp.Or(s.omitted, err)
	}
	s.discovery = time.Now().Add(interval)
}

func (r *Reader) begin(ctx context.Context, topic string, logs map[int32]*partitionLog) error {
	s, stored := r.session, map[int32]Position{}
	maps.DeleteFunc(logs, func(id int32, _ *partitionLog) bool {
		name := Partition{topic, id}
		if p := r.positions[name]; p != nil && !s.reading[name] {
			stored[id] = *p
		}
		return r.positions[name] != nil
	})
	starts, failed := r.starts(ctx, logs)
	if maps.Copy(stored, starts); len(stored) == 0 {
		return failed
	}
	resumed, err := s.Resume(ctx, topic, stored)
	offsets := map[int32]kgo.Offset{}
	for id, p := range resumed {
		name := Partition{topic, id}
		if was := r.positions[name]; was != nil && r.o.Reset != nil && (was.TopicID != p.TopicID || was.Next > p.Next) {
			r.o.Reset(name)
		}
		r.positions[name], s.reading[name], offsets[id] = &p, true, kgo.NewOffset().At(p.Next)
	}
	if len(offsets) > 0 {
		s.consumer.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
	}
	return cmp.Or(err, failed)
}

// starts returns where to begin in partitions that have no position.
func (r *Reader) starts(ctx context.Context, logs map[int32]*partitionLog) (starts map[int32]Position, failed error) {
	starts = map[int32]Position{}
	if r.o.Since != nil {
		// The end comes first: a record that arrives between the two requests must not be skipped.
		set := func(l *partitionLog, offset int64) {
			if offset >= 0 {
				starts[l.ID] = Position{Next: offset}
			}
		}
		r.session.list(ctx, logs, latest, readCommitted, set)
		r.session.list(ctx, logs, max(0, r.o.Since().UnixMilli()), readCommitted, set)
	}
	for id, l := range logs {
		if starts[id] = (Position{Next: starts[id].Next}); l.err != nil {
			delete(starts, id)
			failed = cmp.Or(failed, l.wrap(l.err))
		}
	}
	return starts, failed
}

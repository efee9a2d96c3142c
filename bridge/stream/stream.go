// Package stream tells people what is wrong: it judges the readings of topics by rules, and writes each change of an alert to the topic sluice.alerts.
//
// Engine is a pure state machine. Stream feeds it from Kafka, keeps its state in a compacted topic, and shares the topics with other bridges.
// DESIGN.md says what holds when a bridge dies, FORMAT.md what the topics hold.
package stream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"sluice/bridge/client"
	"sluice/bridge/health"
	"sluice/bridge/internal/feed"
	"sluice/bridge/internal/idle"
	facts "sluice/bridge/internal/series"
	"sluice/bridge/internal/state"
	"sluice/bridge/position"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
)

// Group is the consumer group in which bridges share the work.
const Group = "sluice.alerts"

const (
	// sessionTimeout is how long a dead bridge keeps its topics: the shortest that Kafka allows by default.
	sessionTimeout = 6 * time.Second
	// commitTimeout limits the commit of the group's offsets, which are only informative.
	commitTimeout = time.Second
)

// Options of a stream.
type Options struct {
	Brokers    []string
	KgoOptions []kgo.Opt      // TLS, SASL
	Rules      []Rule         // checked
	Mappings   *decode.Source // nil: the built-in profiles
	Logger     *slog.Logger
	// Registry has the devices. Nil: the resolver of Mappings.
	Registry *inventory.Registry
	// Interval, if set, returns the interval that the history has learnt for a series, or 0.
	Interval func(deviceID, measure string) time.Duration
	// Facts, if set, returns what the history knows about the series. It replaces Interval.
	Facts func() facts.Source
	// Current, if set, visits the current value of each series in a topic, with its MQTT topic and its arrival as its
	// time. A new rule evaluates those that are older than the records that it reads.
	Current func(ctx context.Context, topic string, visit func(source string, r *payload.Reading))
	// Inspector, if not nil, is a client that others share for requests that do not wait.
	Inspector *kgo.Client
	// Feed, if not nil, shares its records and their readings with the rules.
	Feed *feed.Feed
	// GroupLimit limits the groups of each topic. 0 means 1,000,000.
	GroupLimit int
	// RefreshRules, if set, is called before rules are first evaluated. It brings SetRules and SetStoredRules up to date.
	RefreshRules func(context.Context)
	// Dir, if set, keeps the times at which Rules were edited across restarts.
	Dir string
	// FS is the file system of Dir. Nil means that of the operating system.
	FS vfs.FS
}

// Stream judges readings. Open it, then Run it.
type Stream struct {
	o       Options
	client  *kgo.Client // writes, and asks about topics
	book    *Book
	set     *metrics.Set
	changes *metrics.Counter
	events  *position.Log
	edits   *ruleEdits
	read    atomic.Bool // the book has reached the end of its topic
	pulse   pulse
	mu      struct {
		sync.Mutex
		topics   map[string]*TopicStatus
		monitors map[string]*health.Monitor
		logged   map[[2]string]bool // rules and reasons of skips
		finished Counts             // of workers that ended
		rules    []Rule             // of both evaluators
	}

	fromFiles, fromCluster *evaluator
	storedLoaded           atomic.Bool
}

// Open connects nowhere yet.
func Open(o Options) (*Stream, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Registry = cmp.Or(o.Registry, inventory.Of(o.Mappings.Decoder()))
	s := &Stream{o: o, book: NewBook(), set: metrics.NewSet(), edits: openRuleEdits(&o)}
	s.fromFiles = &evaluator{Stream: s, groupID: Group, rules: newRuleSet(o.Rules)}
	s.fromCluster = &evaluator{Stream: s, stored: true, groupID: StoredGroup, prefix: storedPrefix, rules: newRuleSet(nil)}
	s.mu.rules = o.Rules
	s.book.SetRegistry(o.Registry)
	s.mu.topics, s.mu.logged = map[string]*TopicStatus{}, map[[2]string]bool{}
	s.mu.monitors, s.events = map[string]*health.Monitor{}, position.NewLog("alerts", o.Logger, s.set)
	client, err := s.newProducer()
	if err != nil {
		return nil, err
	}
	s.client = client
	s.register()
	return s, nil
}

func (s *Stream) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return client.New(s.o.Brokers, "sluice-alerts", s.o.KgoOptions, options...)
}

// newProducer returns a client that writes to the alerts topic and the state topic.
func (s *Stream) newProducer(options ...kgo.Opt) (*kgo.Client, error) {
	return s.newClient(append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(250*time.Millisecond))...)
}

// Book has all alerts, those of other bridges included.
func (s *Stream) Book() *Book { return s.book }

// Rules returns the current rules, including the stored ones. The caller must not modify them.
func (s *Stream) Rules() []Rule {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.rules
}

// SetRules replaces the rules, which must have passed CheckRules. Groups keep their state as they do across a restart.
func (s *Stream) SetRules(rules []Rule) { s.setRules(s.fromFiles, rules) }

// Run judges until ctx ends. Without rules it only follows what other bridges find.
func (s *Stream) Run(ctx context.Context) error {
	defer s.client.Close()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { s.follow(ctx); return nil })
	g.Go(func() error { return s.fromFiles.evaluate(ctx) })
	g.Go(func() error { return s.fromCluster.evaluate(ctx) })
	g.Go(func() error { s.renewSilences(ctx); return nil })
	g.Go(func() error { s.edits.run(ctx, s.fromFiles.rules); return nil })
	g.Go(func() error { s.pulse.run(ctx); return nil })
	return g.Wait()
}

// evaluate joins the group as soon as there is a rule.
func (s *evaluator) evaluate(ctx context.Context) error {
	if !s.awaitWork(ctx) {
		return nil
	}
	for monitor := s.monitorOf("alerts group"); ; monitor.Wait(ctx) {
		err := state.Keep(ctx, s.client, s.share, AlertTopic, StateTopic)
		if ctx.Err() != nil {
			return nil
		}
		monitor.Set(err)
	}
}

// follow reads the topic of alerts into the book. When the log has changed, it replaces the book by a whole new one.
func (s *Stream) follow(ctx context.Context) {
	s.fill(ctx, s.book)
	for ctx.Err() == nil {
		book := NewBook()
		book.SetRegistry(s.book.registry)
		s.fill(ctx, book)
	}
}

// fill reads the topic from its start, until the records that it has read are no longer those of the log.
func (s *Stream) fill(ctx context.Context, book *Book) {
	changed := false
	reader := position.NewReader(position.ReaderOptions{
		Brokers: s.o.Brokers, ClientID: "sluice-alerts", KgoOptions: s.o.KgoOptions, Topics: []string{AlertTopic},
		Options: idle.FetchOptions(), Log: s.events, Health: s.monitor(bookMonitor), Inspector: s.o.Inspector,
		Reset: func(position.Partition) { changed = true },
	})
	defer reader.Close()
	for ctx.Err() == nil {
		records := reader.Poll(ctx, idle.Align(time.Second), 0)
		if changed {
			return
		}
		for _, r := range records {
			if s.awaitRegistry(ctx, r.Value); ctx.Err() != nil {
				return
			}
			book.Take(r.Offset, r.Timestamp, r.Value)
		}
		book.skipTo(reader.Positions()[position.Partition{Topic: AlertTopic}].Next)
		if !reader.CaughtUp() {
			continue
		}
		if book != s.book {
			s.book.replace(book)
			book = s.book
		}
		s.read.Store(true)
	}
}

// share takes part in the group, and judges the topics whose partition of StateTopic it is given. That topic is not read by the group: it only divides the work.
func (s *evaluator) share(ctx context.Context) error {
	s.refreshRules(ctx) // a stored rule may have the name of one from a file
	work := &shifts{s: s, ctx: ctx, stop: map[int32]func(error){}}
	monitor := s.monitorOf("alerts group")
	monitor.Set(nil)
	client, err := s.newClient(kgo.ConsumerGroup(s.groupID), kgo.ConsumeTopics(StateTopic),
		kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(time.Second), kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
			work.begin(p[StateTopic])
			s.joined.Store(true)
			monitor.Set(nil)
		}),
		kgo.OnPartitionsRevoked(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { work.end(p[StateTopic], nil) }),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, p map[string][]int32) {
			work.end(p[StateTopic], errLost)
		}))
	if err != nil {
		return err
	}
	client.PauseFetchTopics(StateTopic)
	s.group.Store(client)
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachError(func(_ string, _ int32, err error) {
			// The next assignment clears such an error. Those of the state topic surface where it is read.
			if _, ok := errors.AsType[*kgo.ErrGroupSession](err); ok && ctx.Err() == nil {
				monitor.Set(fmt.Errorf("join the group %s: %w", s.groupID, err))
			}
		})
	}
	work.end(work.all(), nil)
	client.Close() // leaves the group, so that another bridge goes on at once
	return nil
}

// shifts are the partitions of StateTopic that this bridge has, or has had.
type shifts struct {
	s    *evaluator
	ctx  context.Context // that of Run: callbacks of the group start what lives until then
	mu   sync.Mutex
	stop map[int32]func(error)
}

func (w *shifts) begin(partitions []int32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range partitions {
		ctx, cancel := context.WithCancelCause(w.ctx)
		done := make(chan struct{})
		w.stop[p] = func(why error) { cancel(why); <-done }
		w.s.loading.Add(1)
		go func() {
			defer close(done)
			w.s.judge(ctx, p)
		}()
	}
}

func (w *shifts) all() []int32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.stop))
}

// end returns when the state is saved, so that the next bridge finds it. A partition may be ended repeatedly. The lock
// is released before the wait, because simulated time stops while a second caller waits for a mutex.
func (w *shifts) end(partitions []int32, why error) {
	var ending sync.WaitGroup
	w.mu.Lock()
	for _, p := range partitions {
		if stop := w.stop[p]; stop != nil {
			ending.Go(func() { stop(why) })
		}
	}
	w.mu.Unlock()
	ending.Wait()
}

// judge judges the topics of a partition, and begins again from the kept state after each error.
func (s *evaluator) judge(ctx context.Context, partition int32) {
	monitor := s.monitorOf(fmt.Sprintf("alerts in partition %d of %s", partition, StateTopic))
	defer s.dropMonitor(monitor)
	loaded := sync.OnceFunc(func() { s.loading.Add(-1) })
	defer loaded()
	if s.stored {
		s.refreshRules(ctx) // the previous bridge may have evaluated a rule that this one has not read yet
	}
	for ctx.Err() == nil {
		current, rules, stop := s.rules.watch(ctx, func(topic string) bool { return partitionOf(topic) == partition })
		err := s.judgeOnce(current, partition, rules, monitor, loaded)
		ended := current.Err() != nil
		stop()
		if ended || errors.Is(err, errReadPastAgain) {
			continue
		}
		monitor.Set(err)
		monitor.Wait(ctx)
		if s.stored {
			s.refreshRules(ctx) // meanwhile, another bridge may have ended the alerts of a rule that was paused
		}
	}
}

func (s *evaluator) judgeOnce(
	ctx context.Context, partition int32, rules []Rule, m *health.Monitor, loaded func(),
) error {
	l := s.openLedger(ctx, partition)
	l.health = m
	defer l.close()
	found, err := l.load(ctx)
	if err != nil {
		return err
	}
	workers, err := s.loadWorkers(ctx, rules, l, found)
	if err != nil {
		return err
	}
	g, working := errgroup.WithContext(ctx)
	for _, w := range workers {
		g.Go(func() error {
			defer s.forget(w)
			return w.run(working)
		})
	}
	loaded() // only now, because the states of a city take many seconds to decode
	if err := g.Wait(); err != nil {
		return err
	}
	s.commit(ctx, l, map[string]map[int32]kgo.EpochOffset{})
	m.Set(nil)
	s.idle(ctx, l)
	return nil
}

// commit commits offsets of the group, and what the ledger has written. They are for people and their tools: the positions that count are in StateTopic.
func (s *evaluator) commit(ctx context.Context, l *ledger, at map[string]map[int32]kgo.EpochOffset) {
	group := s.group.Load()
	if group == nil {
		return
	}
	at[StateTopic] = map[int32]kgo.EpochOffset{l.partition: {Epoch: -1, Offset: l.written.Load()}}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	group.CommitOffsetsSync(ctx, at, nil)
}

// Publish writes what a person says of alerts.
func (s *Stream) Publish(ctx context.Context, changes ...Change) error {
	return Publish(ctx, s.client, changes...)
}

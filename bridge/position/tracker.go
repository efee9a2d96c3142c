package position

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/internal/inspector"
	"sluice/core/wait"
)

const (
	// probeInterval is how soon an unreachable core or a changed topic is noticed while no records arrive.
	probeInterval = 5 * time.Second
	// stallProbes is how many probes in a row may find unread records in a partition from which none arrive.
	stallProbes = 6
	// Polled records are held for approveTries pauses, about one leader election, while they cannot be verified.
	approveTries = 8
	approvePause = 500 * time.Millisecond
)

// ErrChanged is returned when the positions must be resumed again, with a new client. It is not a failure.
var ErrChanged = errors.New("a partition's log was recreated, restored or truncated")

var errStalled = errors.New("the partition has unread records, but fetches are returning none; reconnecting")

// Tracker verifies the positions of one consuming client. Its methods may be called from any goroutine.
type Tracker struct {
	cluster
	release  func()
	events   *Log
	consumer consumerHook

	mu          sync.Mutex
	mappings    mappings
	partitions  map[Partition]*tracked
	probed      time.Time
	unavailable error
	// A core that was rolled back is reached only over a new connection, so that begins a round in which each
	// partition is verified. Another round begins with the last record that was buffered from earlier connections.
	connections, buffered, round int64
}

// tracked is the state of a partition.
type tracked struct {
	at            Position // after the records that Check has accepted
	stable        int64    // the last stable offset
	copies        spans    // records that the reader has processed before a restore
	awaitsRestore bool     // a restore may yet bring such records
	restores      int      // into this partition, as far as known
	cleared       int64    // no unknown restore has written records below this offset
	verified      int64    // in which round
	stalls        int
}

// consumerHook observes the consuming client.
type consumerHook struct {
	client      atomic.Pointer[kgo.Client]
	connections atomic.Int64
}

func (h *consumerHook) OnNewClient(c *kgo.Client) { h.client.Store(c) }

func (h *consumerHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		h.connections.Add(1)
	}
}

// NewTracker opens no connection yet. Its client is not the consuming one, where it would queue behind long polls.
func NewTracker(brokers []string, connection []kgo.Opt, log *Log) (*Tracker, error) {
	return NewTrackerWith(nil, brokers, connection, log)
}

// NewTrackerWith is NewTracker with a client that others share for requests that do not wait, unless that is nil.
func NewTrackerWith(c *kgo.Client, brokers []string, connection []kgo.Opt, log *Log) (_ *Tracker, err error) {
	release := func() {}
	if c == nil {
		if c, err = inspector.New(brokers, connection); err != nil {
			return nil, err
		}
		release = sync.OnceFunc(c.Close)
	}
	return &Tracker{cluster: cluster{c, c}, release: release, events: log, mappings: mappings{cluster: cluster{c, c}},
		partitions: map[Partition]*tracked{}, probed: time.Now()}, nil
}

// Close does not close the consuming client.
func (t *Tracker) Close() { t.release() }

// Options returns the options that the consuming client must have.
func (t *Tracker) Options() []kgo.Opt {
	return []kgo.Opt{kgo.WithHooks(&t.consumer), kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()}
}

// Partitions returns the partitions of a topic in order, or nil if it does not exist.
func (t *Tracker) Partitions(ctx context.Context, topic string) ([]int32, error) {
	logs, err := t.describe(ctx, topic)
	return slices.Sorted(maps.Keys(logs)), err
}

// Forget stops tracking partitions.
func (t *Tracker) Forget(partitions map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, ids := range partitions {
		for _, id := range ids {
			delete(t.partitions, Partition{topic, id})
		}
	}
}

// Duplicate reports whether a record is a restored copy of one that the reader has processed.
func (t *Tracker) Duplicate(r *kgo.Record) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.partitions[Partition{r.Topic, r.Partition}]
	return p != nil && p.copies.skip(r.Offset) != r.Offset
}

// Unavailable returns why the latest probe could not reach the core or one of the partitions, or nil.
func (t *Tracker) Unavailable() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unavailable
}

// Backlog returns the number of committed offsets that have not been polled.
func (t *Tracker) Backlog() (n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.partitions {
		n += max(0, p.stable-p.at.Next)
	}
	return n
}

// Check must be called with the result of every poll, before its records are used. After an error, drop the records,
// close the client and the Tracker, and resume from the stored positions.
func (t *Tracker) Check(ctx context.Context, fetches kgo.Fetches) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.consumer.connections.Load(); n != t.connections {
		t.connections, t.buffered = n, t.consumer.client.Load().BufferedFetchRecords()
		t.round++
	} else if t.buffered > 0 {
		if t.buffered -= int64(fetches.NumRecords()); t.buffered <= 0 {
			t.round++
		}
	}
	c := &check{Tracker: t, topics: map[string]map[int32]*partitionLog{}}
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for i := range topic.Partitions {
				if err := c.accept(ctx, &topic, &topic.Partitions[i]); err != nil {
					return err
				}
			}
		}
	}
	if time.Since(t.probed) < probeInterval {
		return nil
	}
	err := c.probe(ctx)
	t.probed = time.Now()
	return err
}

// check is one call of Check. It inspects each topic, and the mappings, at most once.
type check struct {
	*Tracker
	topics    map[string]map[int32]*partitionLog
	refreshed bool
}

func (c *check) accept(ctx context.Context, topic *kgo.FetchTopic, f *kgo.FetchPartition) error {
	name := Partition{topic.Topic, f.Partition}
	if err := fetchError(name, f.Err); err != nil {
		return err
	}
	p := c.partitions[name]
	if p == nil || len(f.Records) == 0 {
		return nil
	}
	if topic.TopicID != [16]byte{} && FormatID(topic.TopicID) != p.at.TopicID {
		return name.wrap(ErrChanged)
	}
	after := p.at
	for _, r := range f.Records {
		after.Advance(r)
	}
	// The partition has just delivered these records, so a failure is probably an election. Starting over would cost
	// the other partitions their progress.
	err := c.approve(ctx, name, after)
	for try := 1; try < approveTries && kerr.IsRetriable(err) && !errors.Is(err, ErrChanged); try++ {
		wait.Sleep(ctx, approvePause)
		delete(c.topics, name.Topic)
		err = c.approve(ctx, name, after)
	}
	if err != nil {
		return err
	}
	if after.Next > p.cleared { // then approve has checked the restores
		p.cleared = f.HighWatermark
	}
	p.at, p.verified, p.stalls, p.stable = after, c.round, 0, max(p.stable, f.LastStableOffset)
	return nil
}

// approve returns nil if the records up to a position continue what the reader has processed.
func (c *check) approve(ctx context.Context, name Partition, after Position) error {
	p := c.partitions[name]
	if p.verified != c.round {
		if err := c.confirm(ctx, name, p.at, after); err != nil {
			return err
		}
	}
	if p.awaitsRestore && after.Next > p.cleared {
		return c.checkRestores(ctx, name, p)
	}
	return nil
}

func fetchError(name Partition, err error) error {
	_, dataLoss := errors.AsType[*kgo.ErrDataLoss](err)
	switch {
	case err == nil, name.Topic == "" && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)):
		return nil
	case name.Topic == "":
		return fmt.Errorf("read the topics: %w", err)
	case dataLoss || errors.Is(err, kerr.OffsetOutOfRange) || errors.Is(err, kerr.UnknownTopicID):
		return name.wrap(fmt.Errorf("%w: %w", ErrChanged, err))
	}
	return name.wrap(err)
}

func (c *check) logOf(ctx context.Context, name Partition) (*partitionLog, error) {
	logs, known := c.topics[name.Topic]
	if !known {
		var err error
		if logs, err = c.inspect(ctx, name.Topic); err != nil {
			return nil, err
		}
		c.topics[name.Topic] = logs
	}
	l := logs[name.ID]
	if l == nil || FormatID(l.topicID) != c.partitions[name].at.TopicID {
		return nil, name.wrap(ErrChanged)
	}
	return l, name.wrap(l.err)
}

// confirm returns ErrChanged unless the log still has what the positions cover, and everything after them.
func (c *check) confirm(ctx context.Context, name Partition, positions ...Position) error {
	l, err := c.logOf(ctx, name)
	if err != nil {
		return err
	}
	for _, p := range positions {
		v, err := verify(ctx, c.cluster, l, p)
		if err != nil {
			return name.wrap(err)
		}
		// Resume moves a position back over transaction markers in a later epoch, which is no reason to call it.
		if v.truncated || p.Next < l.start || p.Next > l.end {
			return name.wrap(ErrChanged)
		}
	}
	return nil
}

// checkRestores returns ErrChanged if a restore into the partition has begun. A restore announces itself before it
// writes a record, so the records that existed before this check are not from an unknown restore.
func (c *check) checkRestores(ctx context.Context, name Partition, p *tracked) error {
	if !c.refreshed {
		l, err := c.logOf(ctx, name)
		if err == nil {
			err = c.mappings.refresh(ctx, l.leader)
		}
		if err != nil {
			return err
		}
		c.refreshed = true
	}
	if len(c.mappings.copies[target{p.at.TopicID, name.ID}]) != p.restores {
		return name.wrap(ErrChanged)
	}
	return nil
}

// probe finds what a client hides by retrying: an unreachable core, a deleted topic, a log that went back.
func (c *check) probe(ctx context.Context) error {
	c.unavailable = nil
	failed := map[string]bool{}
	for _, name := range slices.SortedFunc(maps.Keys(c.partitions), Partition.compare) {
		if failed[name.Topic] {
			continue
		}
		err := c.probePartition(ctx, name, c.partitions[name])
		if errors.Is(err, ErrChanged) || errors.Is(err, errStalled) || health.Denied(err) {
			return err
		}
		_, inspected := c.topics[name.Topic]
		c.unavailable, failed[name.Topic] = cmp.Or(c.unavailable, err), !inspected
	}
	return nil
}

func (p Partition) compare(other Partition) int {
	return cmp.Or(cmp.Compare(p.Topic, other.Topic), cmp.Compare(p.ID, other.ID))
}

func (c *check) probePartition(ctx context.Context, name Partition, p *tracked) error {
	l, err := c.logOf(ctx, name)
	if err == nil && (p.verified != c.round || p.at.Next > l.end) {
		err = c.confirm(ctx, name, p.at)
	}
	if err != nil {
		return err
	}
	p.stable, p.verified = l.stable, c.round
	consumer := c.consumer.client.Load()
	if p.at.Next >= l.stable || consumer == nil || consumer.BufferedFetchRecords() > 0 ||
		slices.Contains(consumer.PauseFetchPartitions(nil)[name.Topic], name.ID) {
		return nil
	}
	if p.stalls++; p.stalls < stallProbes {
		return nil
	}
	records, next, err := c.fetch(ctx, l, max(p.at.Next, l.start), 1, readCommitted)
	if err != nil {
		return name.wrap(err)
	}
	if len(records) > 0 {
		return name.wrap(errStalled)
	}
	p.at.Next = next // compaction has left nothing to deliver here
	return nil
}

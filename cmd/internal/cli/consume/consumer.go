package consume

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/cli/registry"
	"sluice/core/admin"
	"sluice/core/payload/display"
	"sluice/core/topiclog"
)

// consumer is one run of the command. One goroutine prints records. Another monitors the topics (monitor.go): it starts
// partitions, and detects missing leaders and recreated topics.
type consumer struct {
	schemas *registry.Decoding // nil unless --decode may need the registry

	*options
	c          *cobra.Command
	names      []string
	from       admin.Position
	until      *admin.Position // nil: without end
	balancers  []kgo.GroupBalancer
	metadata   *kgo.Client // for all requests except Fetch and group membership
	client     *kgo.Client // for records
	out        *recordPrinter
	undecoded  bool // an undecodable value was reported
	monitoring sync.WaitGroup
	nodes      kadm.BrokerDetails // as advertised; only the monitor uses it
	recheck    chan struct{}      // triggers a refresh
	turn       chan struct{}      // held while printing, so that partitions are revoked between polls

	mu struct {
		sync.Mutex
		topics map[string]*topicState
		others bool      // the group's members together have read everything
		idle   time.Time // since when this member has an empty assignment
		member membership
		wake   context.CancelFunc // ends a poll, so that finished is evaluated again
		err    error              // a fatal error of the monitor
	}
	notes sync.Mutex
}

// topicState is a topic as of the last refresh.
type topicState struct {
	id           [16]byte // zero while it does not exist
	known        bool     // it was seen once
	missingCount int      // consecutive refreshes without it
	reported     bool     // that it is missing
	recreated    bool     // it was deleted and recreated
	stuck        bool     // the client has the previous topic id, from stale metadata
	rolledBack   bool     // a record that was printed is no longer in its log
	ahead        bool     // it was reported that --from is beyond the end
	past         [][16]byte
	rewind       map[int32]bool // partitions whose committed offsets may belong to the log before a rollback
	parts        map[int32]*partitionState
}

// partitionState is the progress in one partition.
type partitionState struct {
	late     bool // it was added after the start, so it is read from its beginning
	assigned bool // this process reads it
	listed   bool // its span is known
	span
	next        int64     // the offset to be read next, unknownOffset before the first
	lastChecked int64     // next+1 as of the last refresh; 0 before the first
	absent      time.Time // since when it has no leader
	reported    bool      // that it has none
	cause       *admin.PartitionError
	last        *kgo.Record     // that was read
	unverified  []topiclog.Mark // of the last record before each new connection
}

const unknownOffset = -1

// done reports whether the requested range was read.
func (p *partitionState) done() bool { return p.listed && max(p.next, p.start) >= p.until }

// span is the start of a partition and the requested range.
type span struct{ start, from, until int64 }

func (r *consumer) open() (err error) {
	r.mu.topics = make(map[string]*topicState)
	r.mu.wake = func() {}
	r.recheck, r.turn = make(chan struct{}, 1), make(chan struct{}, 1)
	for _, name := range r.names {
		r.mu.topics[name] = &topicState{parts: make(map[int32]*partitionState)}
	}
	if r.metadata, err = r.options.NewClient(r.c); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.c.Context(), r.Timeout)
	defer cancel()
	if err := r.Ping(ctx, r.metadata); err != nil {
		return err
	}
	begin, err := r.refresh(ctx)
	if err != nil {
		return err
	}
	if r.until != nil {
		r.WrapConn = func(conn net.Conn) net.Conn { return &fetchConn{Conn: conn, onFetch: r.onFetch} }
	}
	r.client, err = r.options.NewClient(r.c, r.clientOptions(begin)...)
	return err
}

func (r *consumer) clientOptions(begin starts) []kgo.Opt {
	isolation := kgo.ReadUncommitted()
	if r.committed {
		isolation = kgo.ReadCommitted()
	}
	// Control records carry nothing to print, but the last one of a partition is where --exit ends.
	clientOptions := []kgo.Opt{
		kgo.FetchIsolationLevel(isolation), kgo.FetchMaxWait(500 * time.Millisecond), kgo.KeepControlRecords(),
		kgo.WithHooks(r),
	}
	if r.group == "" {
		for _, name := range r.names {
			begin.of(name) // an entry, even an empty one, lets partitions be added later
		}
		return append(clientOptions, kgo.ConsumePartitions(begin))
	}
	return append(clientOptions, kgo.ConsumerGroup(r.group), kgo.ConsumeTopics(r.names...),
		kgo.Balancers(r.balancers...), kgo.AutoCommitMarks(),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(3*time.Second),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.OnPartitionsAssigned(r.joined),
		kgo.AdjustFetchOffsetsFn(r.onAssigned), kgo.OnPartitionsRevoked(r.revoked), kgo.OnPartitionsLost(r.lost))
}

func (r *consumer) close() {
	for _, client := range []*kgo.Client{r.client, r.metadata} {
		if client != nil {
			client.Close()
		}
	}
}

// run prints until --count or the end is reached, or the context is done.
func (r *consumer) run() error {
	ctx, cancel := context.WithCancel(r.c.Context())
	defer cancel()
	if f, ok := r.c.OutOrStdout().(*os.File); ok {
		signal.Ignore(syscall.SIGPIPE) // the write fails instead, and a group is left in order
		go cli.WhenClosed(ctx, f, cancel)
	}
	r.monitoring.Go(func() { r.monitor(ctx) })
	defer r.monitoring.Wait()
	defer cancel()
	var printed int64
	for {
		r.turn <- struct{}{}
		done, err := r.take(ctx, &printed)
		<-r.turn
		if done || err != nil {
			return err
		}
	}
}

// take waits for records and prints them.
func (r *consumer) take(ctx context.Context, printed *int64) (done bool, err error) {
	poll, wake := context.WithCancel(ctx)
	defer wake()
	r.wakeWith(wake)
	if done, err := r.finished(time.Now()); done {
		return true, err
	}
	fetches := r.client.PollRecords(poll, 10_000)
	if ctx.Err() != nil || fetches.IsClientClosed() {
		return true, nil
	}
	if err := r.problems(fetches.Errors()); err != nil {
		return true, err
	}
	return r.print(fetches, printed)
}

func (r *consumer) wakeWith(wake context.CancelFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.wake = wake
}

// print prints records, and marks them for commit once they are flushed.
func (r *consumer) print(fetches kgo.Fetches, printed *int64) (enough bool, err error) {
	var marked []*kgo.Record
	var unavailable error
	for record := range fetches.RecordsAll() {
		if r.past(record) {
			continue
		}
		if unavailable = r.awaitSchemas(record); unavailable != nil {
			break
		}
		marked = append(marked, record)
		if record.Attrs.IsControl() {
			continue
		}
		if r.sink != nil {
			r.sink(record)
		} else {
			r.out.print(record)
		}
		if *printed++; *printed == r.count {
			enough = true
			break
		}
	}
	if err := r.out.w.Flush(); errors.Is(err, syscall.EPIPE) {
		return true, nil
	} else if err != nil {
		return true, fmt.Errorf("print: %w", err)
	}
	r.client.MarkCommitRecords(marked...)
	if unavailable != nil && r.c.Context().Err() == nil {
		return true, unavailable
	}
	return enough || unavailable != nil, nil
}

// awaitSchemas waits until a record can be decoded. The records before it are printed first.
func (r *consumer) awaitSchemas(record *kgo.Record) error {
	if r.schemas == nil {
		return nil
	}
	return r.schemas.Await(record, func() { _ = r.out.w.Flush() }) // the error recurs at the next Flush
}

// past reports whether a record is beyond the requested range, and records the partition's progress.
func (r *consumer) past(record *kgo.Record) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.partLocked(record.Topic, record.Partition)
	if r.until != nil && p.listed && record.Offset >= p.until {
		p.next = p.until
		return true
	}
	p.next, p.last = max(p.next, record.Offset+1), record
	return false
}

// partLocked returns a partition, and adds it if the monitor has not seen it yet.
func (r *consumer) partLocked(topic string, partition int32) *partitionState {
	t := r.mu.topics[topic]
	p := t.parts[partition]
	if p == nil {
		p = &partitionState{late: t.known, next: unknownOffset}
		t.parts[partition] = p
	}
	return p
}

// problems handles fetch errors. It leaves recoverable ones to the client, and has the monitor check their cause.
func (r *consumer) problems(list []kgo.FetchError) error {
	for _, e := range list {
		var lost *kgo.ErrDataLoss
		switch {
		case errors.Is(e.Err, context.Canceled):
		case errors.As(e.Err, &lost):
			r.note("%s partition %d: the log was truncated; continuing at offset %d",
				e.Topic, e.Partition, lost.ResetTo)
		case recoverable(e.Err):
			r.sessionFailed(e.Err, time.Now())
			if errors.Is(e.Err, kerr.UnknownTopicID) {
				r.stuck(e.Topic)
			}
			r.refreshSoon()
		case e.Topic == "":
			return fmt.Errorf("consume: %w", e.Err)
		default:
			return fmt.Errorf("consume %s partition %d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

func (r *consumer) refreshSoon() {
	select {
	case r.recheck <- struct{}{}:
	default:
	}
}

func (r *consumer) stuck(topic string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t := r.mu.topics[topic]; t != nil {
		t.stuck = true
	}
}

// recoverable reports whether the client or the monitor recovers from an error.
func recoverable(err error) bool {
	if isRebalance(err) {
		return true
	}
	var session *kgo.ErrGroupSession
	var code *kerr.Error
	if errors.As(err, &session) && !errors.As(err, &code) {
		return true // no coordinator can be reached now
	}
	return kerr.IsRetriable(err)
}

// isRebalance reports whether an error only requires the member to rejoin.
func isRebalance(err error) bool {
	return errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.IllegalGeneration) ||
		errors.Is(err, kerr.RebalanceInProgress)
}

// notDecoded reports the first value that cannot be decoded. Such values are printed unchanged.
func (r *consumer) notDecoded(record *kgo.Record, err error) {
	if errors.Is(err, display.ErrPlain) || r.undecoded {
		return
	}
	r.undecoded = true
	r.note("%s partition %d offset %d: %v; values that cannot be decoded are printed unchanged",
		record.Topic, record.Partition, record.Offset, err)
}

// leave commits what was printed and leaves the group at once, so that the next member need not wait.
func (r *consumer) leave() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.c.Context()), r.Timeout)
	defer cancel()
	if err := r.client.CommitMarkedOffsets(ctx); err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	return r.client.LeaveGroupContext(ctx)
}

// note writes a notice to standard error.
func (r *consumer) note(format string, list ...any) {
	r.notes.Lock()
	defer r.notes.Unlock()
	fmt.Fprintf(r.c.ErrOrStderr(), "sluice: "+format+"\n", list...)
}

package produce

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client/rejection"
	"sluice/core/admin"
	"sluice/core/hint"
)

// sender is one run of the command. A record that fits the topic only when compressed is sent alone, in order.
type sender struct {
	*produce
	c          *cobra.Command
	headers    []kgo.RecordHeader
	options    []kgo.Opt
	limit      topicLimits
	client     *kgo.Client
	large      *kgo.Client // for records that go alone; nil until there is one
	acked      *ackTracker
	rejections rejection.Watcher
	stop       context.CancelCauseFunc // of the context that records are sent with
	sent       Produced
}

func (s *sender) open() (err error) {
	s.limit = topicLimits{bytes: batchBytesUnknown}
	s.acked = newAckTracker(s.Timeout, func(partition int32) { s.stop(stalledError{partition, s.Timeout}) })
	s.WrapConn = s.rejections.Watch
	s.options = append(s.options, kgo.WithHooks(s.acked))
	batches := kgo.ProducerBatchMaxBytesFn(func(string) int32 { return max(s.limit.bytes, batchBytesMin) })
	if s.client, err = s.produce.NewClient(s.c, append(s.options, batches)...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.c.Context(), s.Timeout)
	defer cancel()
	if err := s.Ping(ctx, s.client); err != nil {
		return err
	}
	if s.limit, err = limitsOf(ctx, s.client, s.sent.Topic); err != nil {
		return fmt.Errorf("produce to %s: %w", s.sent.Topic, err)
	}
	return nil
}

func (s *sender) close() {
	for _, client := range []*kgo.Client{s.client, s.large} {
		if client != nil {
			client.Close()
		}
	}
}

// errInterrupted is returned after Ctrl-C. Records that were already read are still sent.
var errInterrupted = errors.New("interrupted")

// all reads all input and waits until everything is acknowledged. It stops at the first failure.
func (s *sender) all(files []string) error {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(s.c.Context()))
	defer cancel(nil)
	s.stop = cancel
	err := s.each(ctx, s.input(ctx, files))
	if flushed := s.client.Flush(ctx); err == nil {
		err = flushed
	}
	if cause := context.Cause(ctx); cause != nil {
		err = s.diagnose(cause)
		s.settle()
	}
	s.sent.Records, s.sent.Bytes = s.acked.total()
	return err
}

// input is what was read: a record, or the error that ended reading.
type input struct {
	r   *kgo.Record
	at  inputPosition
	err error
}

// input reads in its own goroutine, which can outlive the command: a read from a terminal cannot be interrupted.
func (s *sender) input(ctx context.Context, files []string) <-chan input {
	const ahead = 256 // records, so that the goroutines need not take turns
	out := make(chan input, ahead)
	give := func(in input) error {
		select {
		case out <- in:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	go func() {
		defer close(out)
		err := s.read(s.c, files, func(r *kgo.Record, at inputPosition) error { return give(input{r: r, at: at}) })
		if err != nil {
			_ = give(input{err: err})
		}
	}()
	return out
}

// each sends what comes, until its end, an error, or an interruption.
func (s *sender) each(ctx context.Context, list <-chan input) error {
	for {
		select {
		case in, more := <-list:
			if !more {
				return nil
			}
			if in.err != nil {
				return in.err
			}
			if err := s.one(ctx, in.r, in.at); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.c.Context().Done():
			return errInterrupted
		}
	}
}

func (s *sender) one(ctx context.Context, r *kgo.Record, at inputPosition) error {
	r.Topic = s.sent.Topic
	r.Headers = append(r.Headers, s.headers...)
	if s.limit.partitions > 0 && int(r.Partition) >= s.limit.partitions {
		return fmt.Errorf("%v: partition %d does not exist: the topic has partitions 0 to %d",
			at, r.Partition, s.limit.partitions-1)
	}
	client, err := s.clientFor(ctx, r, at)
	if err != nil {
		return err
	}
	s.acked.begin(ctx, r)
	client.Produce(ctx, r, func(r *kgo.Record, err error) {
		if err != nil {
			s.stop(s.failed(r, at, err))
		}
		s.acked.done(r, err)
	})
	if client == s.large {
		return client.Flush(ctx)
	}
	return nil
}

// failed explains the error of a record.
func (s *sender) failed(r *kgo.Record, at inputPosition, err error) error {
	switch {
	case errors.Is(err, kerr.MessageTooLarge):
		return tooLarge(at, s.limit)
	case errors.Is(err, kerr.ClusterAuthorizationFailed): // InitProducerId requires WRITE on at least one topic
		return hint.With(err, "an administrator can grant the permission: `sluice acl add USER --allow write --topic "+
			s.sent.Topic+"`")
	case !r.Context.(*inFlight).partitioned || errors.Is(err, context.Canceled):
		return err
	}
	if reason, ok := s.rejections.Last(r.Partition); ok {
		err = admin.Explain(err, reason.Message)
	}
	return fmt.Errorf("partition %d: %w", r.Partition, err)
}

// stalledError reports that a partition has stopped acknowledging records.
type stalledError struct {
	partition int32
	after     time.Duration
}

func (e stalledError) Error() string { return fmt.Sprintf("no acknowledgement for %v", e.after) }

// diagnose explains a stalled partition from the node's last error message, or else from the metadata.
func (s *sender) diagnose(cause error) error {
	const checkStatus = "check the nodes with `sluice cluster status`"
	var stalled stalledError
	if !errors.As(cause, &stalled) {
		return cause
	}
	if stalled.partition == unknownPartition {
		return hint.With(fmt.Errorf("%w: the topic's metadata is unavailable", cause), checkStatus)
	}
	reason, rejected := s.rejections.Last(stalled.partition)
	if rejected && reason.Message != "" {
		return hint.With(fmt.Errorf("partition %d: %w: %s", stalled.partition, cause, reason.Message), checkStatus)
	}
	if rejected {
		cause = fmt.Errorf("%w (%s)", cause, admin.CodeName(reason.Code))
	}
	return admin.Diagnose(s.c.Context(), s.client, s.sent.Topic, stalled.partition, cause)
}

// settle waits for in-flight records, so that the reported count is right.
func (s *sender) settle() {
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.c.Context()), timeout)
	defer cancel()
	_ = s.client.Flush(ctx)
}

// clientFor returns the client that can send a record, and an error for one that its topic cannot take.
func (s *sender) clientFor(ctx context.Context, r *kgo.Record, at inputPosition) (*kgo.Client, error) {
	// The library counts some bytes around a batch as well.
	const around = 8
	size := BatchBytes(r)
	if size+around <= int(s.limit.bytes) && s.limit.bytes >= batchBytesMin {
		return s.client, nil
	}
	if s.limit.known && s.codec == "none" && size > int(s.limit.bytes) {
		return nil, tooLarge(at, s.limit)
	}
	if s.large == nil {
		client, err := s.produce.NewClient(s.c, append(s.options, kgo.ProducerBatchMaxBytes(lineBytesMax))...)
		if err != nil {
			return nil, err
		}
		s.large = client
	}
	return s.large, s.client.Flush(ctx)
}

// withCount adds the number of records that were stored before an error.
func (s *sender) withCount(err error) error {
	stored := "stored"
	if s.acks == "0" {
		stored = "sent"
	}
	switch s.sent.Records {
	case 0:
		return fmt.Errorf("%w; nothing was %s", err, stored)
	case 1:
		return fmt.Errorf("%w; 1 record was %s", err, stored)
	}
	return fmt.Errorf("%w; %d records were %s", err, s.sent.Records, stored)
}

// inFlight is the state of a sent record. It is stored as the record's context.
type inFlight struct {
	context.Context
	partitioned bool // guarded by acknowledged.mu
}

// ackTracker counts acknowledged records, and calls stalled if a partition acknowledges nothing for the timeout.
// kgo's own timeout is unsuitable: it counts from a record's timestamp, which may be in the past.
type ackTracker struct {
	timeout time.Duration
	stalled func(partition int32)

	mu struct {
		sync.Mutex
		waiting        map[int32]*waiting
		records, bytes int64
	}
}

const unknownPartition = -1

// waiting are the records of a partition that are not confirmed.
type waiting struct {
	records int64
	timer   *time.Timer
}

func newAckTracker(timeout time.Duration, stalled func(partition int32)) *ackTracker {
	a := &ackTracker{timeout: timeout, stalled: stalled}
	a.mu.waiting = make(map[int32]*waiting)
	return a
}

// begin is called before a record is given to the client.
func (a *ackTracker) begin(ctx context.Context, r *kgo.Record) {
	r.Context = &inFlight{Context: ctx}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.beginLocked(unknownPartition)
}

// OnProduceRecordPartitioned is called by the client when it knows where a record goes.
func (a *ackTracker) OnProduceRecordPartitioned(r *kgo.Record, _ int32) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r.Context.(*inFlight).partitioned = true
	a.endLocked(unknownPartition)
	a.beginLocked(r.Partition)
}

func (a *ackTracker) done(r *kgo.Record, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		a.mu.records++
		a.mu.bytes += int64(len(r.Key) + len(r.Value))
	}
	partition := int32(unknownPartition)
	if r.Context.(*inFlight).partitioned {
		partition = r.Partition
	}
	a.endLocked(partition)
}

func (a *ackTracker) beginLocked(partition int32) {
	w := a.mu.waiting[partition]
	if w == nil {
		w = &waiting{}
		a.mu.waiting[partition] = w
	}
	if w.records++; w.records == 1 {
		w.timer = time.AfterFunc(a.timeout, func() { a.stalled(partition) })
	}
}

func (a *ackTracker) endLocked(partition int32) {
	w := a.mu.waiting[partition]
	w.timer.Stop()
	if w.records--; w.records > 0 {
		w.timer.Reset(a.timeout)
	}
}

func (a *ackTracker) total() (records, size int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.records, a.mu.bytes
}

package readingtopic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/client"
	"sluice/bridge/position"
	"sluice/bridge/reading"
	"sluice/core/payload"
	"sluice/core/payload/canonical"
	"sluice/core/record"
	"sluice/core/serde"
)

const (
	// sessionTimeout is how long the partitions of a crashed process stay unread. It is the shortest that groups allow.
	sessionTimeout = 6 * time.Second
	// transactionTimeout is how long a transaction that a crash left open can hold back consumers. It is enough to
	// write the largest message.
	transactionTimeout = 30 * time.Second
	// A transaction takes no further record once it has readingsMax readings or is older than fillTime.
	readingsMax = 50_000
	fillTime    = 2 * time.Second
	// A fetch waits up to gatherTime for gatherBytes, because each transaction costs the cluster several syncs.
	gatherTime  = time.Second
	gatherBytes = 256 << 10
	// fetchBytesMax limits the input that is buffered for each node.
	fetchBytesMax = 8 << 20
	// settleTime is how long a session without records must run before an earlier failure counts as over.
	settleTime = 10 * time.Second
	// closeTimeout limits the abort and the leave request at the end of a session. The timeouts above cover for both.
	closeTimeout = 5 * time.Second
)

// session is one membership in the group. Any error ends it, and the next one resumes from the committed offsets.
type session struct {
	*Writer
	kafka   *kgo.GroupTransactSession
	topics  map[string]topicState // constant once kafka is set
	tracker *position.Tracker
	pending map[position.Partition]position.Position // after the records of the open transaction

	// Guarded by mu, because the client calls resume.
	positions map[position.Partition]position.Position // before the open transaction
	omitted   []omission

	decoder  reading.Decoder
	schemaID int32 // 0: the format is JSON
	value    []byte
	headers  []record.Header
}

func (s *session) run(ctx context.Context, instance string) error {
	inputs, err := s.prepare(ctx)
	if err != nil {
		return err
	}
	if err := s.registerSchema(ctx); err != nil {
		return err
	}
	s.decoder.Mappings, s.positions = s.o.Mappings, map[position.Partition]position.Position{}
	id := s.group() + "." + instance
	s.tracker, err = position.NewTrackerWith(s.o.Inspector, s.o.Brokers, s.o.KgoOptions, s.events)
	if err != nil {
		return err
	}
	defer s.tracker.Close()
	forget := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) { s.tracker.Forget(partitions) }
	s.kafka, err = client.NewTransactSession(s.o.Brokers, clientID, s.o.KgoOptions, append(s.tracker.Options(),
		kgo.ConsumerGroup(s.group()), kgo.SessionTimeout(sessionTimeout), kgo.HeartbeatInterval(sessionTimeout/4),
		kgo.AdjustFetchOffsetsFn(s.resume), kgo.OnPartitionsRevoked(forget), kgo.OnPartitionsLost(forget),
		kgo.FetchMinBytes(gatherBytes), kgo.FetchMaxWait(gatherTime), kgo.FetchMaxBytes(fetchBytesMax),
		kgo.TransactionalID(id), kgo.TransactionTimeout(transactionTimeout),
		kgo.ProducerBatchCompression(kgo.GzipCompression()), // the only codec that every client has built in
	)...)
	if err != nil {
		return err
	}
	defer s.close()
	// This aborts the transaction that the instance left open, which would otherwise block the group's offsets.
	if _, _, err := s.kafka.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("initialize transactional id %s: %w", id, err)
	}
	s.kafka.Client().AddConsumeTopics(inputs...)
	return s.serve(ctx)
}

func (s *session) serve(ctx context.Context) error {
	var omitted error
	for began, checked := time.Now(), time.Now(); ctx.Err() == nil; {
		committed, err := s.step(ctx)
		if err != nil {
			return err
		}
		if time.Since(checked) >= checkInterval {
			if omitted = s.checkOmitted(ctx); errors.Is(omitted, errTopicsChanged) {
				return omitted
			}
			checked = time.Now()
		}
		if committed || time.Since(began) > settleTime {
			s.health.Set(cmp.Or(omitted, s.tracker.Unavailable()))
		}
	}
	return nil
}

func (s *session) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_, _ = s.kafka.End(ctx, kgo.TryAbort)
	_ = s.kafka.Client().LeaveGroupContext(ctx)
	s.kafka.Close()
}

// step waits for records and writes them in one transaction.
func (s *session) step(ctx context.Context) (committed bool, err error) {
	waiting, cancel := context.WithTimeout(ctx, checkInterval)
	first, err := s.poll(ctx, waiting)
	cancel()
	// Writing to a deleted topic would fail only after many retries.
	if changed := s.checkTopics(ctx); changed != nil {
		return false, changed
	}
	if first == nil {
		return false, err
	}
	return s.transact(ctx, first)
}

// poll returns the next record, or nil if there is none when waiting ends. If waiting is nil, it does not wait.
//
// A transaction commits the offsets of all polled records, and one record can have 100,000 readings. Polling records
// one by one lets a transaction end after any of them.
func (s *session) poll(ctx, waiting context.Context) (*kgo.Record, error) {
	fetches := s.kafka.PollRecords(waiting, 1)
	if err := s.tracker.Check(ctx, fetches); err != nil {
		return nil, fmt.Errorf("fetch records for consumer group %s: %w", s.group(), err)
	}
	if err := reading.LoadSchemas(ctx, s.o.Mappings, fetches); err != nil {
		return nil, err
	}
	for r := range fetches.RecordsAll() {
		return r, nil
	}
	return nil, nil
}

// transact writes the readings of r and of the buffered records after it. After a rebalance the transaction is aborted
// without an error, and the records are polled again.
func (s *session) transact(ctx context.Context, r *kgo.Record) (committed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, transactionTimeout)
	defer cancel()
	if err := s.kafka.Begin(); err != nil {
		return false, fmt.Errorf("begin a transaction: %w", err)
	}
	s.pending = map[position.Partition]position.Position{}
	var counts Counts
	var produced kgo.FirstErrPromise
	for began := time.Now(); r != nil; {
		s.produce(ctx, r, &counts, &produced)
		if counts.Written >= readingsMax || time.Since(began) >= fillTime {
			break
		}
		//lint:ignore SA1012 franz-go defines a nil context as "do not wait"
		if r, err = s.poll(ctx, nil); err != nil {
			return false, err
		}
	}
	if err = s.kafka.Client().Flush(ctx); err == nil {
		err = produced.Err()
	}
	if err != nil {
		return false, fmt.Errorf("write to topic %s: %w", s.o.Topic, err)
	}
	// The offsets must carry the ids of the topics that were actually read and written.
	if err := s.checkTopics(ctx); err != nil {
		return false, err
	}
	if committed, err = s.kafka.End(kgo.PreTxnCommitFnContext(ctx, s.addMetadata), kgo.TryCommit); err != nil {
		return false, fmt.Errorf("commit a transaction: %w", err)
	}
	if committed {
		s.count(counts)
		for name, p := range s.pending {
			s.setCommitted(name, p)
		}
	}
	return committed, nil
}

// produce decodes a record and buffers a record for each of its readings.
func (s *session) produce(ctx context.Context, r *kgo.Record, counts *Counts, produced *kgo.FirstErrPromise) {
	if s.advance(r); r.Attrs.IsControl() || s.tracker.Duplicate(r) {
		return
	}
	now := time.Now()
	message, result := s.decoder.Decode(r)
	s.undecodedLog().Observe(message, result, now)
	result.Readings = append(result.Readings, result.Faults...)
	switch {
	case result.Ignored && len(result.Faults) == 0:
		counts.Ignored++
	case result.Err != nil:
		counts.Unrecognised++
	default:
		counts.Written += int64(len(result.Readings))
		counts.SkippedFields += int64(result.Skipped)
	}
	// A topic rejects timestamps in the future, so a reading's own time is only in its value.
	timestamp := r.Timestamp
	if timestamp.After(now) || timestamp.UnixMilli() <= 0 {
		timestamp = now
	}
	for i := range result.Readings {
		one := &result.Readings[i]
		s.kafka.Produce(ctx, &kgo.Record{Topic: s.o.Topic, Key: []byte(one.Device), Value: s.encode(one),
			Headers: s.headersOf(message, one), Timestamp: timestamp}, produced.Promise())
	}
}

func (s *session) encode(r *payload.Reading) []byte {
	if s.schemaID != 0 {
		s.value = appendAvro(s.value[:0], r)
		return serde.Frame(s.schemaID, s.value)
	}
	s.value = canonical.Append(s.value[:0], r)
	return bytes.Clone(s.value)
}

func (s *session) headersOf(m *payload.Message, r *payload.Reading) []kgo.RecordHeader {
	if s.headers = canonical.AppendHeaders(s.headers[:0], r); s.schemaID != 0 {
		s.headers = slices.DeleteFunc(s.headers, func(h record.Header) bool { return h.Key == payload.HeaderContentType })
	}
	for _, name := range [...]string{payload.HeaderGateway, payload.HeaderUser} {
		// A longer value is not from a gateway, and could make the record too large for the topic.
		if value := m.Header(name); value != nil && len(value) <= payload.NameBytesMax {
			s.headers = append(s.headers, record.Header{Key: name, Value: value})
		}
	}
	out := make([]kgo.RecordHeader, len(s.headers))
	for i, h := range s.headers {
		out[i] = kgo.RecordHeader(h)
	}
	return out
}

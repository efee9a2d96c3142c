package notify

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/bridge/stream"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

const (
	// pollMax is how many records are taken at once.
	pollMax = 1000
	// queuedMax limits the memory of a queue. Further changes stay in the topic until a message has been sent.
	// Limit: Alert changes queued in memory for a target. Further ones wait in their topic.
	queuedMax = 20_000
	// enrolMax is far longer than a bridge needs to notice a new stored target.
	enrolMax = time.Hour
)

// errReassigned ends a session whose partition another bridge may have.
var errReassigned = errors.New("the notification target may have been reassigned to another bridge")

// session sends a target's alerts while this bridge has the partition in the target's consumer group.
type session struct {
	courier
	book      *stream.Book
	watcher   Watcher
	client    *kgo.Client
	progress  progress
	committed checkpoint
	seen      recentIDs
	spared    recentIDs        // the alerts whose escalation was dropped
	held      map[string]entry // by alert
	reviewed  time.Time
	began     time.Time // when the partition was assigned
}

type checkpoint struct {
	offset   int64
	metadata string
}

func groupOf(t *Target) string { return stream.Group + "." + t.Name }

func (n *Notifier) newClient(options ...kgo.Opt) (*kgo.Client, error) {
	return client.New(n.o.Brokers, "sluice-notify", n.o.KgoOptions, options...)
}

func (n *Notifier) newSession(to *sender) *session {
	s := &session{book: n.o.Book, watcher: n.o.Watcher, held: map[string]entry{}}
	s.courier = courier{sender: to, queue: newQueue(to.target), finish: s.finishMessage, withhold: s.holdSilenced}
	return s
}

// serve joins the target's group, and sends alerts from when it is assigned the partition. It always returns an error.
func (n *Notifier) serve(ctx context.Context, to *sender) (err error) {
	if !to.enrolled {
		if err := n.enrol(ctx, to.target); err != nil {
			return err
		}
		to.enrolled = true
	}
	if n.o.Watcher != nil {
		select {
		case <-n.o.Watcher.Ready():
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := n.newSession(to)
	s.queue.refilled = to.refilled
	defer func() { to.refilled = s.queue.refilled }()
	assigned := make(chan checkpoint, 1)
	joined := func(context.Context, *kgo.Client, map[string][]int32) { to.readable() } // also as a standby
	revoked := func(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
		if len(partitions[stream.AlertTopic]) > 0 {
			cancel(errReassigned)
		}
	}
	s.client, err = n.newClient(
		kgo.ConsumerGroup(groupOf(to.target)), kgo.ConsumeTopics(stream.AlertTopic), kgo.DisableAutoCommit(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(tick),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(2*time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.OnPartitionsAssigned(joined),
		kgo.OnPartitionsRevoked(revoked), kgo.OnPartitionsLost(revoked), kgo.OnOffsetsFetched(sendCheckpoint(assigned)))
	if err != nil {
		return err
	}
	defer s.client.Close()
	defer s.update(func(s *Status) { s.Active, s.Queued, s.Held = false, 0, 0 })
	for err == nil && ctx.Err() == nil {
		err = s.step(ctx, assigned)
	}
	return cmp.Or(context.Cause(ctx), err)
}

// sendCheckpoint returns a callback that passes on the group's committed offset.
func sendCheckpoint(to chan<- checkpoint) func(context.Context, *kgo.Client, *kmsg.OffsetFetchResponse) error {
	return func(_ context.Context, _ *kgo.Client, response *kmsg.OffsetFetchResponse) error {
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if p.Partition != 0 || p.ErrorCode != 0 {
					continue
				}
				select {
				case to <- checkpoint{max(0, p.Offset), *cmp.Or(p.Metadata, new(""))}:
				default:
				}
			}
		}
		return nil
	}
}

// enrol lets a new target begin at the end of the topic. Its group must have no members yet; if another bridge was
// quicker, that one has done it.
func (n *Notifier) enrol(ctx context.Context, t *Target) error {
	client, err := n.newClient()
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := stream.EnsureTopics(ctx, admin); err != nil {
		return err
	}
	have, err := admin.FetchOffsets(ctx, groupOf(t))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("fetch the notification target's offset in the alerts topic: %w", err)
	}
	if _, known := have.Lookup(stream.AlertTopic, 0); known {
		return nil
	}
	ends, err := firstOffset(ctx, admin, t)
	if err = errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("list the end offset of the alerts topic: %w", err)
	}
	done, err := admin.CommitOffsets(ctx, groupOf(t), ends.Offsets())
	if err = errors.Join(err, done.Error()); err != nil && !errors.Is(err, kerr.UnknownMemberID) {
		return fmt.Errorf("commit the notification target's initial offset: %w", err)
	}
	return nil
}

// firstOffset returns where a new target begins. A stored one includes the alerts since it was saved, unless that is
// long ago, and its offset was therefore lost.
func firstOffset(ctx context.Context, admin *kadm.Client, t *Target) (kadm.ListedOffsets, error) {
	if t.Stored != nil && time.Since(t.Stored.Created) < enrolMax {
		return admin.ListOffsetsAfterMilli(ctx, t.Stored.Created.UnixMilli(), stream.AlertTopic)
	}
	return admin.ListEndOffsets(ctx, stream.AlertTopic)
}

// step takes the records that have arrived, and sends what is due.
func (s *session) step(ctx context.Context, assigned <-chan checkpoint) error {
	records, err := s.poll(ctx)
	if err != nil {
		return err
	}
	if !s.current().Active {
		select {
		case s.committed = <-assigned: // the client fetches the offset before any record
			s.progress.resume(s.committed.offset, s.committed.metadata)
			s.began = time.Now()
			s.update(func(s *Status) { s.Active = true })
		default:
			return nil
		}
	}
	for _, r := range records {
		if err := s.take(ctx, r); err != nil {
			return err
		}
	}
	if now := time.Now(); now.Sub(s.reviewed) >= tick {
		s.reviewed = now
		s.queue.waiting = slices.DeleteFunc(s.queue.waiting, s.holdSilenced)
		s.release(now)
		s.remind(now)
	}
	err = s.flush(ctx)
	s.update(func(status *Status) { status.Queued, status.Held = len(s.queue.waiting), len(s.held) })
	if err != nil {
		return err
	}
	return s.commit(ctx)
}

func (s *session) poll(ctx context.Context) ([]*kgo.Record, error) {
	polling, cancel := context.WithTimeout(ctx, tick)
	defer cancel()
	if len(s.queue.waiting) >= queuedMax {
		<-polling.Done()
		return nil, nil
	}
	fetches := s.client.PollRecords(polling, pollMax)
	for _, failure := range fetches.Errors() {
		if _, reset := errors.AsType[*kgo.ErrDataLoss](failure.Err); !reset && !errors.Is(failure.Err, polling.Err()) {
			return nil, fmt.Errorf("read %s: %w", stream.AlertTopic, failure.Err)
		}
	}
	return fetches.Records(), nil
}

// take holds or queues a record's change, or finishes the record if the target is not to get it.
func (s *session) take(ctx context.Context, r *kgo.Record) error {
	if r.Offset < s.progress.next { // the log was truncated, and the open offsets now name other records
		s.progress.resume(r.Offset, "")
	}
	if !s.progress.read(r.Offset) {
		return nil
	}
	// The copy does not keep the whole fetch in memory.
	e := entry{record: &kgo.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Offset: r.Offset}}
	e.record.Timestamp, e.leftover = r.Timestamp, r.Timestamp.Before(s.began)
	tooOld := s.target.Stored != nil && r.Timestamp.Before(s.target.Stored.Created)
	if tooOld || r.Attrs.IsControl() || json.Unmarshal(r.Value, &e.Change) != nil {
		s.progress.finish(r.Offset)
		return nil
	}
	if err := s.awaitBook(ctx, r.Offset); err != nil { // a silence may be just before the alert
		return err
	}
	e.Route = s.book.RouteOf(&e.Change)
	if s.endsUnescalated(&e.Change) || s.endsSuppressed(&e.Change) || !s.target.wants(&e.Change) ||
		s.answered(&e.Change) || !s.seen.add(e.ID) {
		s.progress.finish(r.Offset)
		return nil
	}
	if after := s.target.escalatesAfter(&e.Change); after > 0 && e.State == stream.Firing {
		e.ID += "-escalated" // a mailbox that has the alert must not take this for a duplicate
		e.escalates = r.Timestamp.Add(after)
	}
	_, again := s.held[e.Alert]
	switch hold, cause := s.hold(&e.Change); {
	case again:
		s.progress.finish(r.Offset)
	case s.holdSilenced(e):
	case hold || cause != nil || !e.escalates.IsZero():
		s.held[e.Alert] = e
	default:
		s.queue.add(e, time.Now())
	}
	return nil
}

// holdSilenced reports whether a silence prevents sending e. If so, e is held until the silence ends, or dropped.
func (s *session) holdSilenced(e entry) bool {
	earlier, held := s.held[e.Alert]
	ends := held && earlier.State == stream.Firing && e.State == stream.Resolved
	if ends { // the alert fired and resolved before either change was sent
		delete(s.held, e.Alert)
		s.progress.finish(earlier.record.Offset)
	}
	endsIncident := e.State == stream.Resolved && s.target.hasIncidents()
	switch {
	case endsIncident, !ends && !s.book.IsSilenced(&e.Change, time.Now()):
		return false
	case e.reminder:
	case held, s.book.WasSilenced(&e.Change, e.record.Timestamp):
		s.progress.finish(e.record.Offset)
	default: // a change from before a silence is not written again when that ends
		e.silenced = true
		s.held[e.Alert] = e
	}
	return true
}

func (s *session) awaitBook(ctx context.Context, offset int64) error {
	for {
		changed := s.book.Changed()
		if s.book.Read() > offset {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// hold is Watcher.Hold for this target. An outage that the target is not notified of replaces nothing.
func (s *session) hold(c *stream.Change) (hold bool, cause *stream.Change) {
	if s.watcher == nil || c.State != stream.Firing {
		return false, nil
	}
	if hold, cause = s.watcher.Hold(c); cause != nil && !s.target.wants(cause) {
		return false, nil
	}
	return hold, cause
}

// endsSuppressed reports whether c resolves a held alert that its gateway's alert has replaced. Neither change is then
// sent. A held alert that resolves without such a cause is queued, unless it is silenced.
func (s *session) endsSuppressed(c *stream.Change) bool {
	e, held := s.held[c.Alert]
	if !held || e.State != stream.Firing || c.State != stream.Resolved {
		return false
	}
	delete(s.held, c.Alert)
	if s.book.IsSilenced(c, time.Now()) {
		s.progress.finish(e.record.Offset)
		return !s.target.hasIncidents()
	}
	if _, cause := s.hold(&e.Change); cause == nil {
		s.queue.add(e, time.Now())
		return false
	}
	s.progress.finish(e.record.Offset)
	s.count("sluice_notify_suppressed_total", 1)
	s.update(func(s *Status) { s.Suppressed++ })
	return true
}

// release queues the held alerts whose gateway is online and that are not silenced. It waits for unread records, which
// may resolve them. An alert that was acknowledged or resolved by the end of its silence is not reported as firing.
func (s *session) release(now time.Time) {
	if s.progress.next < s.book.Read() {
		return
	}
	byOffset := func(a, b entry) int { return cmp.Compare(a.record.Offset, b.record.Offset) }
	for _, e := range slices.SortedFunc(maps.Values(s.held), byOffset) {
		if s.awaitsEscalation(e, now) {
			continue
		}
		if hold, _ := s.hold(&e.Change); !hold && !s.book.IsSilenced(&e.Change, now) {
			delete(s.held, e.Alert)
			if e.silenced && e.State == stream.Firing && e.Summary == nil && !s.book.NeedsAttention(e.Alert) {
				s.progress.finish(e.record.Offset)
			} else {
				s.queue.add(e, now)
			}
		}
	}
}

func (s *session) remind(now time.Time) {
	// A book that is behind may show alerts that have resolved.
	if s.queue.reminderInterval() == 0 || s.book.Read() < s.progress.next {
		return
	}
	s.queue.remind(s.target.unattended(slices.DeleteFunc(s.book.Alerts(now), func(a stream.Alert) bool {
		_, held := s.held[a.Alert]
		return held || a.Offset >= s.progress.next || s.answered(&a.Change)
	})), now)
}

// finishMessage commits the changes of a message. Those that the service rejected go to the dead-letter topic first.
func (s *session) finishMessage(ctx context.Context, entries []entry, rejection error) error {
	for _, e := range entries {
		if e.record == nil {
			continue
		}
		if rejection != nil {
			letter := &kgo.Record{
				Topic: systopic.DeadLetter, Key: e.record.Key, Value: e.record.Value, Headers: []kgo.RecordHeader{
					{Key: "sluice.target", Value: []byte(s.target.Name)},
					{Key: "sluice.error", Value: []byte(rejection.Error())},
				},
			}
			if err := topiclog.Append(ctx, s.client, letter).FirstErr(); err != nil {
				return err
			}
		}
		s.progress.finish(e.record.Offset)
	}
	return s.commit(ctx)
}

func (s *session) commit(ctx context.Context) error {
	var at checkpoint
	if at.offset, at.metadata = s.progress.checkpoint(); at == s.committed {
		return nil
	}
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		request.Topics[0].Partitions[0].Metadata = &at.metadata
		return nil
	})
	last := &kgo.Record{Topic: stream.AlertTopic, Offset: at.offset - 1, LeaderEpoch: -1}
	switch err := s.client.CommitRecords(ctx, last); {
	case errors.Is(err, kerr.RebalanceInProgress), errors.Is(err, kerr.IllegalGeneration):
		return nil // another bridge is joining; the next step commits, unless the partition is revoked
	case err != nil:
		return fmt.Errorf("commit the notification target's offset: %w", err)
	}
	s.committed = at
	return nil
}

package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

const (
	// crowdedEvery is the shortest time between two gap records for a queue that is too small.
	crowdedEvery = time.Minute
	// retryMissing is how often the points that the server has rejected are tried again.
	retryMissing = 30 * time.Second
	// overflowFlags mark a value next to which the server's queue has dropped others.
	overflowFlags = 0x0480
)

// errSubscriptionLost means that only a new subscription helps.
var errSubscriptionLost = errors.New("the server has lost the subscription")

// subscription is how far the messages of one are stored. The exported fields are saved.
type subscription struct {
	ID       uint32 `json:"id"`
	Sequence uint32 `json:"sequence"` // as in position
	Partial  uint32 `json:"partial"`

	complete int64         // as in position
	drained  bool          // the server had no more after its last message
	silence  time.Duration // for which Publish requests have been waiting since that message
	// backlog counts each monitored item's values from an interruption until the server has no more. Else it is nil.
	backlog map[uint32]uint32
}

// attach adds the saved subscriptions that the collector lacks.
func (c *collector) attach() {
	first := subscription{ID: c.memory.Subscription, Sequence: c.at.sequence, Partial: c.at.partial}
	for _, sub := range append([]subscription{first}, c.memory.More...)[len(c.subs):] {
		sub.complete = c.at.complete
		c.subs = append(c.subs, sub)
	}
}

// progress returns the notes of the position, with the marks of some points.
func (c *collector) progress(marks []byte) [][]byte {
	if len(c.subs) > 0 {
		c.at.sequence, c.at.partial = c.subs[0].Sequence, c.subs[0].Partial
	}
	notes := [][]byte{append(c.at.note(), marks...)}
	if len(c.subs) > 1 {
		next := c.memory.state
		next.More = c.subs[1:]
		notes = append(notes, next.note())
	}
	return notes
}

// follow runs the subscriptions. It returns nil when the point list has changed.
func (c *collector) follow(ctx context.Context) error {
	err := c.resume(ctx)
	if errors.Is(err, errSubscriptionLost) {
		err = c.subscribe(ctx)
	}
	if err == nil {
		err = c.publish(ctx)
	}
	if errors.Is(err, errSubscriptionLost) {
		return cmp.Or(c.abandon(ctx), err)
	}
	return err
}

// abandon keeps the subscription from being resumed.
func (c *collector) abandon(ctx context.Context) error {
	next := c.memory.state
	next.Items = 0
	return c.save(ctx, next.note())
}

// items returns the value of state.Items for a subscription that is created now.
func (c *collector) items() uint64 {
	s := &c.config
	h := hashText(hashSeed, fmt.Sprint(s.Interval, s.Sampling, s.QueueSize, " ", s.User))
	for _, p := range c.points.points {
		h = hashText(h, p.node)
	}
	return h
}

// isCurrent reports whether the saved subscriptions have the present points and settings.
func (c *collector) isCurrent() bool { return c.memory.Items == c.items()+uint64(len(c.memory.More)) }

// resume attaches the saved subscriptions to the session, and stores the messages that were sent but not received.
func (c *collector) resume(ctx context.Context) error {
	next := c.memory.state
	if !c.isCurrent() || c.config.outruns(next) && !next.Hurried {
		return errSubscriptionLost
	}
	if next.Detached {
		if err := c.transfer(ctx, next.ids()); err != nil {
			return err
		}
		next.Detached = false
		if err := c.save(ctx, next.note()); err != nil {
			return err
		}
	}
	c.attach()
	for i := 0; i < len(c.subs); {
		found, err := c.republish(ctx, &c.subs[i])
		if err != nil {
			return err
		}
		if !found {
			i++
		}
	}
	return nil
}

func (c *collector) transfer(ctx context.Context, ids []uint32) error {
	r, err := call[*ua.TransferSubscriptionsResponse](ctx, c.conn.channel,
		&ua.TransferSubscriptionsRequest{SubscriptionIDs: ids})
	if _, refused := rejected(err); err != nil && !refused {
		return err
	}
	failed := func(result *ua.TransferResult) bool { return isBad(result.StatusCode) }
	if err != nil || len(r.Results) != len(ids) || slices.ContainsFunc(r.Results, failed) {
		return errSubscriptionLost
	}
	return nil
}

// unsubscribe deletes the saved subscriptions, if there are any.
func (c *collector) unsubscribe(ctx context.Context) error {
	c.subs = nil
	if c.memory.Subscription == 0 {
		return nil
	}
	if !c.memory.Detached {
		if err := c.delete(ctx, c.memory.ids()...); err != nil {
			return err
		}
	}
	return c.save(ctx, state{ticket: c.memory.ticket, Server: c.memory.Server}.note())
}

// delete ignores a rejection, which means that the subscription is gone.
func (c *collector) delete(ctx context.Context, ids ...uint32) error {
	_, err := call[*ua.DeleteSubscriptionsResponse](ctx, c.conn.channel,
		&ua.DeleteSubscriptionsRequest{SubscriptionIDs: ids})
	if _, gone := rejected(err); gone {
		return nil
	}
	return err
}

// subscribe replaces the subscription. The gap record and the new id are stored together.
func (c *collector) subscribe(ctx context.Context) error {
	cause, next := causeSubscription, state{ticket: c.memory.ticket, Server: c.memory.Server}
	if c.memory.Items != 0 && !c.isCurrent() {
		cause = causeChanged
	}
	if err := c.unsubscribe(ctx); err != nil {
		return err
	}
	began, err := c.create(ctx, &next, c.config.Interval)
	if err == nil && c.config.outruns(next) { // it is created again, because some servers ignore a modification
		next.Hurried = true
		if err = c.delete(ctx, next.ids()...); err == nil {
			began, err = c.create(ctx, &next, max(intervalMin, c.config.Sampling*time.Duration(next.QueueSize)/2))
		}
	}
	if err != nil {
		return err
	}
	c.interrupted, c.crowded = "", false
	c.update(func(s *Status) { s.Subscriptions++ })
	if c.at.sequence, c.at.partial = 0, 0; c.at.complete == 0 {
		c.at.complete = began
		err = c.save(ctx, next.note(), c.at.note())
	} else {
		err = c.gap(cause, c.now.Add(next.lag()), next.note())
		c.at.complete = began
	}
	if err != nil {
		return err
	}
	c.attach()
	c.refreshSoon()
	return c.flush(ctx)
}

// publish is the loop that receives, stores and acknowledges messages. It has one request outstanding, and sends the
// next one, which carries the acknowledgements, after the sync.
func (c *collector) publish(ctx context.Context) error {
	var acks []*ua.SubscriptionAcknowledgement
	timeout := c.config.Timeout + time.Duration(c.memory.KeepAliveMs*float64(time.Millisecond))
	for retried, delivered := time.Now(), false; !c.reloaded(); {
		if err := c.pause(ctx); err != nil {
			return err
		}
		asked := time.Now()
		r, err := callWithin[*ua.PublishResponse](ctx, c.conn.channel,
			&ua.PublishRequest{SubscriptionAcknowledgements: acks}, timeout)
		if errors.Is(err, errDiscarded) { // the next response shows the gap, and the next heartbeat the point
			acks = nil
			continue
		}
		if err != nil {
			return c.diagnose(ctx, err, delivered)
		}
		acks = nil
		i := slices.IndexFunc(c.subs, func(sub subscription) bool { return sub.ID == r.SubscriptionID })
		if i < 0 { // a crash has left it behind
			if err := c.delete(ctx, r.SubscriptionID); err != nil {
				return err
			}
			continue
		}
		if c.longestSilence(i, time.Since(asked)) > timeout {
			return fmt.Errorf("%w: one of several sends no notifications", errSubscriptionLost)
		}
		c.online(c.conn)
		if err := c.receive(ctx, &c.subs[i], r); err != nil {
			return err
		}
		acks, delivered = c.acknowledgements(&c.subs[i], r), true
		if len(acks) > 0 {
			err = c.sync(ctx)
		}
		if err == nil && len(c.memory.Missing) > 0 && time.Since(retried) >= min(retryMissing, c.config.Heartbeat) {
			err, retried = c.retry(ctx), time.Now()
		}
		behind := slices.ContainsFunc(c.subs, func(sub subscription) bool { return !sub.drained })
		if err == nil && !behind { // a value that is read must not overtake its notifications
			err = c.heartbeats(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// longestSilence accounts for a Publish request to which one subscription has responded. The others' messages would
// otherwise hide one that has stopped.
func (c *collector) longestSilence(responded int, waited time.Duration) (longest time.Duration) {
	for i := range c.subs {
		sub := &c.subs[i]
		sub.silence += waited
		if i == responded {
			sub.silence = 0
		}
		longest = max(longest, sub.silence)
	}
	return longest
}

// diagnose decides whether a failed Publish request ends the subscription or only the connection. Some servers accept a
// resumed subscription and then never publish.
func (c *collector) diagnose(ctx context.Context, err error, delivered bool) error {
	code, _ := rejected(err)
	if code == ua.StatusBadNoSubscription || code == ua.StatusBadSubscriptionIDInvalid {
		return errSubscriptionLost
	}
	if !delivered && (errors.Is(err, errTimeout) || code == ua.StatusBadTimeout) {
		if _, err := c.conn.ping(ctx); err == nil {
			return fmt.Errorf("%w: it responds, but sends no notifications", errSubscriptionLost)
		}
	}
	return err
}

// receive stores the messages that are missing before a response, and then its own. A keep-alive has the number of the
// next message.
func (c *collector) receive(ctx context.Context, sub *subscription, r *ua.PublishResponse) error {
	m := r.NotificationMessage
	if ended(m) {
		return errSubscriptionLost
	}
	c.observe(r.ResponseHeader.Timestamp)
	for precedes(successor(sub.Sequence), m.SequenceNumber) {
		found, err := c.republish(ctx, sub)
		if err == nil && !found {
			err = c.lose(sub, r)
		}
		if err != nil {
			return err
		}
	}
	// A queue of one value overflows without a flag, and the gap record for a small one may have been pending.
	if c.interrupted != "" && (c.memory.QueueSize == 1 || c.config.outruns(c.memory.state)) {
		if err := c.gap(causeOverflow, c.now); err != nil {
			return err
		}
	}
	c.watchBacklog()
	c.interrupted = ""
	if len(m.NotificationData) > 0 && m.SequenceNumber != successor(sub.Sequence) {
		return nil // it has been republished
	}
	return c.store(ctx, sub, m, !r.MoreNotifications)
}

// lose records that the messages up to the next available one are gone.
func (c *collector) lose(sub *subscription, r *ua.PublishResponse) error {
	first, next := successor(sub.Sequence), r.NotificationMessage.SequenceNumber
	for _, n := range r.AvailableSequenceNumbers {
		if precedes(first, n) && precedes(n, next) {
			next = n
		}
	}
	sub.Sequence, sub.Partial = next-1, 0
	c.refreshSoon()
	return c.gap(causeMessage, c.now)
}

// republish stores the next message, which the server has sent before, and reports whether the server still had it.
func (c *collector) republish(ctx context.Context, sub *subscription) (found bool, err error) {
	sequence := successor(sub.Sequence)
	r, err := call[*ua.RepublishResponse](ctx, c.conn.channel,
		&ua.RepublishRequest{SubscriptionID: sub.ID, RetransmitSequenceNumber: sequence})
	switch code, _ := rejected(err); {
	case code == ua.StatusBadSubscriptionIDInvalid:
		return false, errSubscriptionLost
	case errors.Is(err, errTimeout), err != nil && (c.conn.alive.Err() != nil || ctx.Err() != nil),
		errors.Is(err, errClosed), code == ua.StatusBadSessionIDInvalid:
		return false, err
	case err != nil: // the server has dropped the message, or it cannot be decoded
		return false, nil
	}
	m := r.NotificationMessage
	if m.SequenceNumber != sequence || len(m.NotificationData) == 0 {
		return false, nil
	}
	c.observe(r.ResponseHeader.Timestamp)
	c.update(func(s *Status) { s.Republished++ })
	c.watchBacklog()
	return true, c.store(ctx, sub, m, false)
}

// store queues the values of the next message. drained is whether the server had no more to send.
func (c *collector) store(ctx context.Context, sub *subscription, m *ua.NotificationMessage, drained bool) error {
	items := dataChanges(m)
	if err := c.checkQueues(sub, m, items); err != nil {
		return err
	}
	for _, item := range items[min(int(sub.Partial), len(items)):] {
		if item.ClientHandle == 0 || item.ClientHandle > uint32(len(c.tracks)) {
			return fmt.Errorf("%w: it reports a monitored item that the gateway has not created", errSubscriptionLost)
		}
		if err := c.flushFull(ctx); err != nil {
			return err
		}
		c.add(int(item.ClientHandle-1), item.Value, false)
		sub.Partial++
	}
	sub.drained = drained
	if drained {
		sub.backlog, sub.complete = nil, c.stamp(m.PublishTime).Add(-c.memory.lag()).UnixMilli()
	}
	if !c.crowded {
		c.at.complete = slices.MinFunc(c.subs, func(a, b subscription) int {
			return cmp.Compare(a.complete, b.complete)
		}).complete
	}
	if len(m.NotificationData) == 0 {
		return nil
	}
	sub.Sequence, sub.Partial = m.SequenceNumber, 0
	return c.flush(ctx)
}

func (c *collector) watchBacklog() {
	for i := range c.subs {
		if c.interrupted != "" && c.subs[i].backlog == nil && c.memory.QueueSize > 1 {
			c.subs[i].backlog = map[uint32]uint32{}
		}
	}
}

// checkQueues stores a gap record if the server may have dropped values before those of a message. A queue that is too
// small can be full in every message, so one record then covers crowdedEvery.
func (c *collector) checkQueues(
	sub *subscription, m *ua.NotificationMessage, items []*ua.MonitoredItemNotification,
) error {
	overflowed := c.overflowed(sub, items)
	if !c.config.outruns(c.memory.state) {
		if overflowed {
			return c.gap(causeOverflow, m.PublishTime)
		}
		return nil
	}
	counts := map[uint32]uint32{}
	for _, item := range items {
		counts[item.ClientHandle]++
		// The first message has the points' initial values.
		overflowed = overflowed || counts[item.ClientHandle] == c.memory.QueueSize && m.SequenceNumber > 1
	}
	c.crowded = c.crowded || overflowed
	if !c.crowded || time.Since(c.crowdedGap) < crowdedEvery {
		return nil
	}
	c.crowded, c.crowdedGap = false, time.Now()
	return c.gap(causeSmallQueue, m.PublishTime)
}

// overflowed reports whether the server may have dropped values before those of a message. Some servers set no flag,
// so a queue that was full after an interruption counts too.
func (c *collector) overflowed(sub *subscription, items []*ua.MonitoredItemNotification) (full bool) {
	for _, item := range items {
		full = full || item.Value.Status&overflowFlags == overflowFlags
		if sub.backlog != nil && item.ClientHandle <= uint32(len(c.tracks)) {
			sub.backlog[item.ClientHandle]++
			full = full || sub.backlog[item.ClientHandle] == c.memory.QueueSize
		}
	}
	return full
}

// acknowledgements lists the stored messages that the server still keeps.
func (c *collector) acknowledgements(sub *subscription, r *ua.PublishResponse) []*ua.SubscriptionAcknowledgement {
	var acks []*ua.SubscriptionAcknowledgement
	numbers := r.AvailableSequenceNumbers
	if m := r.NotificationMessage; len(m.NotificationData) > 0 && !slices.Contains(numbers, m.SequenceNumber) {
		numbers = append(numbers, m.SequenceNumber)
	}
	for _, n := range numbers {
		if !precedes(sub.Sequence, n) && len(acks) < c.conn.batch {
			acks = append(acks, &ua.SubscriptionAcknowledgement{SubscriptionID: r.SubscriptionID, SequenceNumber: n})
		}
	}
	return acks
}

func dataChanges(m *ua.NotificationMessage) (items []*ua.MonitoredItemNotification) {
	for _, data := range m.NotificationData {
		if changes, ok := data.Value.(*ua.DataChangeNotification); ok {
			items = append(items, changes.MonitoredItems...)
		}
	}
	return items
}

// ended reports whether a message announces that the subscription has expired.
func ended(m *ua.NotificationMessage) bool {
	return slices.ContainsFunc(m.NotificationData, func(data *ua.ExtensionObject) bool {
		change, ok := data.Value.(*ua.StatusChangeNotification)
		return ok && isBad(change.Status)
	})
}

// successor returns the next sequence number. They wrap to 1.
func successor(n uint32) uint32 { return max(n+1, 1) }

func precedes(a, b uint32) bool { return int32(b-a) > 0 }

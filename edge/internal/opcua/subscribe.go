package opcua

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gopcua/opcua/ua"
)

const (
	// notificationsMax limits the values in a message. One message is in flight for each sync, so a disk with 20
	// syncs a second takes 50,000 values a second.
	notificationsMax = 2500
	// notificationBytes allows for a number with both timestamps and a status.
	notificationBytes = 64
	// retryMissing is how often the points that the server has rejected are tried again.
	retryMissing = 30 * time.Second
	// overflowFlags mark a value next to which the server's queue has dropped others.
	overflowFlags = 0x0480
)

// errSubscriptionLost means that only a new subscription helps.
var errSubscriptionLost = errors.New("the server has lost the subscription")

// follow runs the subscription. It returns nil when the point list has changed.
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

// resume attaches the saved subscription to the session, and stores the messages that were sent but not received.
func (c *collector) resume(ctx context.Context) error {
	next := c.memory.state
	if next.Items != c.items() || c.config.outruns(next) && !next.Hurried {
		return errSubscriptionLost
	}
	if next.Detached {
		r, err := call[*ua.TransferSubscriptionsResponse](ctx, c.conn.channel,
			&ua.TransferSubscriptionsRequest{SubscriptionIDs: []uint32{next.Subscription}})
		if _, refused := rejected(err); err != nil && !refused {
			return err
		}
		if err != nil || len(r.Results) != 1 || isBad(r.Results[0].StatusCode) {
			return errSubscriptionLost
		}
		next.Detached = false
		if err := c.save(ctx, next.note()); err != nil {
			return err
		}
	}
	for {
		if found, err := c.republish(ctx, successor(c.at.sequence)); !found || err != nil {
			return err
		}
	}
}

// unsubscribe deletes the saved subscription, if there is one.
func (c *collector) unsubscribe(ctx context.Context) error {
	if c.memory.Subscription == 0 {
		return nil
	}
	if !c.memory.Detached {
		if err := c.delete(ctx, c.memory.Subscription); err != nil {
			return err
		}
	}
	return c.save(ctx, state{ticket: c.memory.ticket, Server: c.memory.Server}.note())
}

// delete ignores a rejection, which means that the subscription is gone.
func (c *collector) delete(ctx context.Context, subscription uint32) error {
	_, err := call[*ua.DeleteSubscriptionsResponse](ctx, c.conn.channel,
		&ua.DeleteSubscriptionsRequest{SubscriptionIDs: []uint32{subscription}})
	if _, gone := rejected(err); gone {
		return nil
	}
	return err
}

// subscribe replaces the subscription. The gap record and the new id are stored together.
func (c *collector) subscribe(ctx context.Context) error {
	cause, next := causeSubscription, state{ticket: c.memory.ticket, Server: c.memory.Server, Items: c.items()}
	if c.memory.Items != 0 && c.memory.Items != next.Items {
		cause = causeChanged
	}
	if err := c.unsubscribe(ctx); err != nil {
		return err
	}
	began, err := c.create(ctx, &next, c.config.Interval)
	if err == nil && c.config.outruns(next) { // it is created again, because some servers ignore a modification
		next.Hurried = true
		if err = c.delete(ctx, next.Subscription); err == nil {
			began, err = c.create(ctx, &next, max(intervalMin, c.config.Sampling*time.Duration(next.QueueSize)/2))
		}
	}
	if err != nil {
		return err
	}
	c.interrupted, c.backlog = "", nil
	c.update(func(s *Status) { s.Subscriptions++ })
	if c.at.sequence, c.at.partial = 0, 0; c.at.complete == 0 {
		c.at.complete = began
		err = c.save(ctx, next.note(), c.at.note())
	} else {
		err = c.gap(cause, c.now.Add(next.lag()), next.note())
		c.at.complete = began
	}
	c.refreshSoon()
	return cmp.Or(err, c.flush(ctx))
}

// outruns reports whether a point can change more often between two messages than the granted queue can hold.
func (s *Server) outruns(granted state) bool {
	queue := float64(granted.QueueSize)
	return queue > 0 && queue < float64(s.QueueSize) && granted.IntervalMs > queue*milliseconds(s.Sampling)
}

// create creates a subscription with all points, and describes it in next. It returns when it began, in ms since 1970.
func (c *collector) create(ctx context.Context, next *state, interval time.Duration) (began int64, err error) {
	count := uint32(max(1, min(keepAlive, c.config.Heartbeat/10)/interval))
	r, err := call[*ua.CreateSubscriptionResponse](ctx, c.conn.channel, &ua.CreateSubscriptionRequest{
		RequestedPublishingInterval: milliseconds(interval), RequestedMaxKeepAliveCount: count,
		RequestedLifetimeCount: uint32(resumeWithin / interval), PublishingEnabled: true,
		MaxNotificationsPerPublish: uint32(max(1, min(notificationsMax, c.conn.messageBytes()/notificationBytes))),
	})
	if err != nil {
		return 0, fmt.Errorf("create a subscription: %w; if the server has none to spare, set poll: true", err)
	}
	next.Subscription, next.IntervalMs = r.SubscriptionID, plausible(r.RevisedPublishingInterval)
	next.KeepAliveMs = plausible(next.IntervalMs * float64(max(1, r.RevisedMaxKeepAliveCount)))
	next.Missing, next.SamplingMs, next.QueueSize = nil, 0, 0
	for i := range c.tracks {
		next.Missing = append(next.Missing, i)
	}
	c.observe(r.ResponseHeader.Timestamp)
	began = c.stamp(c.now).UnixMilli()
	reject := func(i int, reason ua.StatusCode) { c.add(i, &ua.DataValue{Status: reason}, false) }
	if err := c.monitor(ctx, next, reject); err != nil {
		_ = c.delete(ctx, next.Subscription) // or else publish does, when it gets a message of it
		return 0, err
	}
	return began, nil
}

// plausible limits a duration in milliseconds from the server.
func plausible(ms float64) float64 {
	if math.IsNaN(ms) {
		return 0
	}
	return min(max(ms, 0), milliseconds(durationMax))
}

// monitor creates the monitored items that s is missing.
func (c *collector) monitor(ctx context.Context, s *state, reject func(point int, reason ua.StatusCode)) error {
	todo := s.Missing
	for s.Missing = nil; len(todo) > 0; {
		batch := todo[:min(len(todo), c.conn.batch)]
		request := &ua.CreateMonitoredItemsRequest{
			SubscriptionID: s.Subscription, TimestampsToReturn: ua.TimestampsToReturnBoth,
		}
		for _, i := range batch {
			request.ItemsToCreate = append(request.ItemsToCreate, &ua.MonitoredItemCreateRequest{
				ItemToMonitor: valueOf(c.conn.node(&c.points.points[i])), MonitoringMode: ua.MonitoringModeReporting,
				RequestedParameters: &ua.MonitoringParameters{
					ClientHandle: uint32(i + 1), SamplingInterval: milliseconds(c.config.Sampling),
					QueueSize: uint32(c.config.QueueSize), DiscardOldest: true,
				},
			})
		}
		r, err := call[*ua.CreateMonitoredItemsResponse](ctx, c.conn.channel, request)
		if c.conn.shrink(err, len(batch)) {
			continue
		}
		if code, _ := rejected(err); code == ua.StatusBadTooManyMonitoredItems { // for the request, not for each item
			r, err = &ua.CreateMonitoredItemsResponse{
				ResponseHeader: &ua.ResponseHeader{Timestamp: c.now},
				Results:        slices.Repeat([]*ua.MonitoredItemCreateResult{{StatusCode: code}}, len(batch)),
			}, nil
		}
		if err := checkCount(err, func() int { return len(r.Results) }, len(batch)); err != nil {
			return fmt.Errorf("create monitored items: %w", err)
		}
		c.observe(r.ResponseHeader.Timestamp)
		for j, result := range r.Results {
			if isBad(result.StatusCode) {
				s.Missing = append(s.Missing, batch[j])
				reject(batch[j], result.StatusCode)
				continue
			}
			queue := max(1, result.RevisedQueueSize)
			s.SamplingMs = max(s.SamplingMs, plausible(result.RevisedSamplingInterval))
			s.QueueSize = min(cmp.Or(s.QueueSize, queue), queue)
		}
		todo = todo[len(batch):]
	}
	return nil
}

// retry monitors the points that the server has rejected before. Their namespace may be new as well.
func (c *collector) retry(ctx context.Context) error {
	if err := c.conn.inspect(ctx); err != nil {
		return err
	}
	next := c.memory.state
	if err := c.monitor(ctx, &next, func(int, ua.StatusCode) {}); err != nil {
		return cmp.Or(c.abandon(ctx), err) // which items exist is unknown, and a second one would repeat each value
	}
	if len(next.Missing) == len(c.memory.Missing) {
		return nil
	}
	return c.save(ctx, next.note())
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
		r, err := callWithin[*ua.PublishResponse](ctx, c.conn.channel,
			&ua.PublishRequest{SubscriptionAcknowledgements: acks}, timeout)
		if errors.Is(err, errDiscarded) { // the next response shows the gap, and the next heartbeat the point
			acks = nil
			continue
		}
		if err != nil {
			return c.diagnose(ctx, err, delivered)
		}
		if acks = nil; r.SubscriptionID != c.memory.Subscription { // a crash has left it behind
			if err := c.delete(ctx, r.SubscriptionID); err != nil {
				return err
			}
			continue
		}
		c.online(c.conn)
		if err := c.receive(ctx, r); err != nil {
			return err
		}
		if acks, delivered = c.acknowledgements(r), true; len(acks) > 0 {
			err = c.sync(ctx)
		}
		if err == nil && len(c.memory.Missing) > 0 && time.Since(retried) >= min(retryMissing, c.config.Heartbeat) {
			err, retried = c.retry(ctx), time.Now()
		}
		if err == nil && !r.MoreNotifications { // a value that is read must not overtake its notifications
			err = c.heartbeats(ctx)
		}
		if err != nil {
			return err
		}
	}
	return nil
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
func (c *collector) receive(ctx context.Context, r *ua.PublishResponse) error {
	m := r.NotificationMessage
	if ended(m) {
		return errSubscriptionLost
	}
	c.observe(r.ResponseHeader.Timestamp)
	for next := successor(c.at.sequence); precedes(next, m.SequenceNumber); next = successor(c.at.sequence) {
		found, err := c.republish(ctx, next)
		if err == nil && !found {
			err = c.lose(next, r)
		}
		if err != nil {
			return err
		}
	}
	if c.interrupted != "" && c.memory.QueueSize == 1 { // a queue of one value overflows without a flag
		if err := c.gap(causeOverflow, c.now); err != nil {
			return err
		}
	}
	c.watchBacklog()
	c.interrupted = ""
	if len(m.NotificationData) > 0 && m.SequenceNumber != successor(c.at.sequence) {
		return nil // it has been republished
	}
	return c.store(ctx, m, !r.MoreNotifications)
}

// lose records that the messages from first up to the next available one are gone.
func (c *collector) lose(first uint32, r *ua.PublishResponse) error {
	next := r.NotificationMessage.SequenceNumber
	for _, n := range r.AvailableSequenceNumbers {
		if precedes(first, n) && precedes(n, next) {
			next = n
		}
	}
	c.at.sequence, c.at.partial = next-1, 0
	c.refreshSoon()
	return c.gap(causeMessage, c.now)
}

// republish stores a message that the server has sent before, and reports whether the server still had it.
func (c *collector) republish(ctx context.Context, sequence uint32) (found bool, err error) {
	r, err := call[*ua.RepublishResponse](ctx, c.conn.channel,
		&ua.RepublishRequest{SubscriptionID: c.memory.Subscription, RetransmitSequenceNumber: sequence})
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
	return true, c.store(ctx, m, false)
}

// store queues the values of the next message. drained is whether the server had no more to send.
func (c *collector) store(ctx context.Context, m *ua.NotificationMessage, drained bool) error {
	items := dataChanges(m)
	if c.overflowed(items) {
		if err := c.gap(causeOverflow, m.PublishTime); err != nil {
			return err
		}
	}
	for _, item := range items[min(int(c.at.partial), len(items)):] {
		if item.ClientHandle == 0 || item.ClientHandle > uint32(len(c.tracks)) {
			return fmt.Errorf("%w: it reports a monitored item that the gateway has not created", errSubscriptionLost)
		}
		if err := c.flushFull(ctx); err != nil {
			return err
		}
		c.add(int(item.ClientHandle-1), item.Value, false)
		c.at.partial++
	}
	if drained {
		c.backlog = nil
		c.at.complete = c.stamp(m.PublishTime).Add(-c.memory.lag()).UnixMilli()
	}
	if len(m.NotificationData) == 0 {
		return nil
	}
	c.at.sequence, c.at.partial = m.SequenceNumber, 0
	return c.flush(ctx)
}

func (c *collector) watchBacklog() {
	if c.interrupted != "" && c.backlog == nil && c.memory.QueueSize > 1 {
		c.backlog = map[uint32]uint32{}
	}
}

// overflowed reports whether the server may have dropped values before those of a message. Some servers set no flag,
// so a queue that was full after an interruption counts too.
func (c *collector) overflowed(items []*ua.MonitoredItemNotification) (full bool) {
	for _, item := range items {
		full = full || item.Value.Status&overflowFlags == overflowFlags
		if c.backlog != nil && item.ClientHandle <= uint32(len(c.tracks)) {
			c.backlog[item.ClientHandle]++
			full = full || c.backlog[item.ClientHandle] == c.memory.QueueSize
		}
	}
	return full
}

// acknowledgements lists the stored messages that the server still keeps.
func (c *collector) acknowledgements(r *ua.PublishResponse) (acks []*ua.SubscriptionAcknowledgement) {
	numbers := r.AvailableSequenceNumbers
	if m := r.NotificationMessage; len(m.NotificationData) > 0 && !slices.Contains(numbers, m.SequenceNumber) {
		numbers = append(numbers, m.SequenceNumber)
	}
	for _, n := range numbers {
		if !precedes(c.at.sequence, n) && len(acks) < c.conn.batch {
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

package opcua

import (
	"cmp"
	"context"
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
	// subscriptionsMax is more than PLCs grant to a session.
	// Limit: Subscriptions on one OPC UA server, if it limits the monitored items of each.
	subscriptionsMax = 100
)

// outruns reports whether a point can change more often between two messages than the granted queue can hold.
func (s *Server) outruns(granted state) bool {
	queue := float64(granted.QueueSize)
	return queue > 0 && queue < float64(s.QueueSize) && granted.IntervalMs > queue*milliseconds(s.Sampling)
}

// create creates subscriptions for all points, and describes them in next. It returns when they began, in ms since
// 1970.
func (c *collector) create(ctx context.Context, next *state, interval time.Duration) (began int64, err error) {
	*next = state{ticket: next.ticket, Server: next.Server, Items: c.items(), Hurried: next.Hurried}
	next.Subscription, err = c.createEmpty(ctx, next, interval)
	if err != nil {
		return 0, fmt.Errorf("create a subscription: %w; if the server has none to spare, set poll: true", err)
	}
	for i := range c.tracks {
		next.Missing = append(next.Missing, i)
	}
	began = c.stamp(c.now).UnixMilli()
	reject := func(i int, reason ua.StatusCode) { c.add(i, &ua.DataValue{Status: reason}, false) }
	if err := c.monitor(ctx, next, reject); err != nil {
		_ = c.delete(ctx, next.ids()...) // or else publish does, when it gets a message of them
		return 0, err
	}
	return began, nil
}

// createEmpty creates a subscription without items, and notes in s what the server has granted.
func (c *collector) createEmpty(ctx context.Context, s *state, interval time.Duration) (id uint32, err error) {
	count := uint32(max(1, min(keepAlive, c.config.Heartbeat/10)/interval))
	r, err := call[*ua.CreateSubscriptionResponse](ctx, c.conn.channel, &ua.CreateSubscriptionRequest{
		RequestedPublishingInterval: milliseconds(interval), RequestedMaxKeepAliveCount: count,
		RequestedLifetimeCount: uint32(resumeWithin / interval), PublishingEnabled: true,
		MaxNotificationsPerPublish: uint32(max(1, min(notificationsMax, c.conn.messageBytes()/notificationBytes))),
	})
	if err != nil {
		return 0, err
	}
	granted := plausible(r.RevisedPublishingInterval)
	s.IntervalMs = max(s.IntervalMs, granted)
	s.KeepAliveMs = max(s.KeepAliveMs, plausible(granted*float64(max(1, r.RevisedMaxKeepAliveCount))))
	c.observe(r.ResponseHeader.Timestamp)
	return r.SubscriptionID, nil
}

// plausible limits a duration in milliseconds from the server.
func plausible(ms float64) float64 {
	if math.IsNaN(ms) {
		return 0
	}
	return min(max(ms, 0), milliseconds(durationMax))
}

// monitor creates the monitored items that s is missing. Those for which its last subscription has no room get another
// one, unless the server's limit is for the whole session.
func (c *collector) monitor(ctx context.Context, s *state, reject func(point int, reason ua.StatusCode)) error {
	todo, ids := s.Missing, s.ids()
	s.Missing = nil
	refuse := func(point int, reason ua.StatusCode) {
		s.Missing = append(s.Missing, point)
		reject(point, reason)
	}
	todo, err := c.fill(ctx, s, ids[len(ids)-1], todo, refuse)
	if err == nil {
		todo, err = c.extend(ctx, s, todo, refuse)
	}
	if err != nil {
		return err
	}
	for _, point := range todo {
		refuse(point, ua.StatusBadTooManyMonitoredItems)
	}
	return nil
}

// extend adds subscriptions for some points while the server grants them. It returns the points that are left.
func (c *collector) extend(ctx context.Context, s *state, todo []int, refuse func(int, ua.StatusCode)) ([]int, error) {
	interval := max(intervalMin, time.Duration(s.IntervalMs*float64(time.Millisecond)))
	for len(todo) > 0 && 1+len(s.More) < subscriptionsMax {
		id, err := c.createEmpty(ctx, s, interval)
		if _, refused := rejected(err); refused {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("create another subscription: %w", err)
		}
		left, err := c.fill(ctx, s, id, todo, refuse)
		if err != nil || len(left) == len(todo) {
			return left, cmp.Or(err, c.delete(ctx, id))
		}
		s.More = append(slices.Clip(s.More), subscription{ID: id})
		s.Items++
		todo = left
	}
	return todo, nil
}

// fill adds points to one subscription, and returns those for which it has no room.
func (c *collector) fill(
	ctx context.Context, s *state, id uint32, todo []int, refuse func(int, ua.StatusCode),
) (left []int, err error) {
	for size := len(todo); len(todo) > 0 && len(left) == 0; {
		batch := todo[:min(len(todo), size, c.conn.batch)]
		r, err := call[*ua.CreateMonitoredItemsResponse](ctx, c.conn.channel, c.itemsRequest(id, batch))
		if c.conn.shrink(err, len(batch)) {
			continue
		}
		if code, _ := rejected(err); code == ua.StatusBadTooManyMonitoredItems { // for the request, not for each item
			size = len(batch) / 2
			if size == 0 {
				break
			}
			continue
		}
		if err := checkCount(err, func() int { return len(r.Results) }, len(batch)); err != nil {
			return nil, fmt.Errorf("create monitored items: %w", err)
		}
		c.observe(r.ResponseHeader.Timestamp)
		for j, result := range r.Results {
			switch {
			case result.StatusCode == ua.StatusBadTooManyMonitoredItems:
				left = append(left, batch[j])
			case isBad(result.StatusCode):
				refuse(batch[j], result.StatusCode)
			default:
				queue := max(1, result.RevisedQueueSize)
				s.SamplingMs = max(s.SamplingMs, plausible(result.RevisedSamplingInterval))
				s.QueueSize = min(cmp.Or(s.QueueSize, queue), queue)
			}
		}
		todo = todo[len(batch):]
	}
	return append(left, todo...), nil
}

func (c *collector) itemsRequest(id uint32, points []int) *ua.CreateMonitoredItemsRequest {
	request := &ua.CreateMonitoredItemsRequest{SubscriptionID: id, TimestampsToReturn: ua.TimestampsToReturnBoth}
	for _, i := range points {
		request.ItemsToCreate = append(request.ItemsToCreate, &ua.MonitoredItemCreateRequest{
			ItemToMonitor: valueOf(c.conn.node(&c.points.points[i])), MonitoringMode: ua.MonitoringModeReporting,
			RequestedParameters: &ua.MonitoringParameters{
				ClientHandle: uint32(i + 1), SamplingInterval: milliseconds(c.config.Sampling),
				QueueSize: uint32(c.config.QueueSize), DiscardOldest: true,
			},
		})
	}
	return request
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
	if len(next.Missing) == len(c.memory.Missing) && len(next.More) == len(c.memory.More) {
		return nil
	}
	if err := c.save(ctx, next.note()); err != nil {
		return err
	}
	c.attach()
	return nil
}

package delivery

import (
	"context"
	"strings"
	"sync"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/share"
	"sluice/core/wait"
)

const (
	// idleTimeout is how long an unused share-partition stays in memory.
	idleTimeout = 5 * time.Minute
	// callTimeout limits one request to another node, and callRetry is the pause before the next attempt.
	callTimeout = 5 * time.Second
	callRetry   = 100 * time.Millisecond
)

// sharePartition delivers one partition to one group for as long as this node leads the partition. Its run loop saves
// the group's position, expires locks, writes dead letters and reports dropped records.
type sharePartition struct {
	s       *Service
	key     partitionKey
	topic   string
	log     Log
	wakeup  chan struct{} // signals the run loop; has a buffer of one
	changed wait.Notifier // records became available, the position was saved, or the share-partition was closed
	reading sync.Mutex    // serialises acquire
	drops   dropLog       // owned by the run loop
	mu      struct {
		sync.Mutex
		state  *share.Delivery // nil until the position is loaded
		closed bool
		epoch  int32  // of the position
		saved  uint64 // the value of state.Changes that the coordinator has stored
		used   time.Time
	}
}

func newSharePartition(s *Service, key partitionKey, topic string, log Log) *sharePartition {
	p := &sharePartition{s: s, key: key, topic: topic, log: log, wakeup: make(chan struct{}, 1)}
	p.drops.logger = s.opts.Logger.With("group", key.group, "topic", topic, "partition", key.Index)
	p.mu.used = time.Now()
	return p
}

func (p *sharePartition) settings() Settings { return p.s.opts.Broker.Settings(p.key.group) }

func (p *sharePartition) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.closed
}

// close stops the share-partition and releases all waiters.
func (p *sharePartition) close() {
	p.mu.Lock()
	p.mu.closed = true
	p.mu.Unlock()
	p.notify()
	p.s.remove(p)
}

// notify wakes the waiting requests and the run loop.
func (p *sharePartition) notify() {
	p.changed.Notify()
	p.wake()
}

// wake signals the run loop to recheck its state.
func (p *sharePartition) wake() {
	select {
	case p.wakeup <- struct{}{}:
	default:
	}
}

// run maintains the share-partition until it is idle, the leadership ends, or the group's position is reset.
func (p *sharePartition) run(ctx context.Context) {
	if !p.load(ctx) {
		p.close()
		return
	}
	defer func() {
		p.close()
		p.countDrops()
		p.drops.flush()
	}()
	host, timer := p.s.opts.Host, time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		leaderChanged, imageChanged := p.log.Changed(), host.Changed()
		p.countDrops()
		logIn := p.drops.flushIfDue(time.Now())
		if p.isClosed() || !p.log.Leading() || host.Image().TopicByID(p.key.Topic) == nil || !p.save(ctx) {
			return
		}
		expireIn, ok := p.expire()
		if !ok {
			return
		}
		timer.Reset(min(logIn, expireIn, p.writeDeadLetters(ctx)))
		select {
		case <-ctx.Done():
		case <-leaderChanged:
		case <-imageChanged:
		case <-p.wakeup:
		case <-timer.C:
		}
	}
}

// load fetches the group's position from its coordinator. It retries while this node leads the partition.
func (p *sharePartition) load(ctx context.Context) bool {
	for ; ctx.Err() == nil && p.log.Leading(); wait.Sleep(ctx, callRetry) {
		if p.rewind(ctx) != nil {
			continue
		}
		resp, err := p.callOpen(ctx)
		switch {
		case err != nil || resp.Code == kcode.CoordinatorNotAvailable:
			continue
		case resp.Code != kcode.None:
			return false
		}
		if resp.Position.Start < 0 {
			if resp.Position.Start, err = p.initialOffset(); err != nil {
				continue
			}
			if code, err := p.callSave(ctx, resp.Epoch, resp.Position); err != nil || code != kcode.None {
				continue
			}
		}
		p.mu.Lock()
		p.mu.state, p.mu.epoch = share.NewDelivery(resp.Position), resp.Epoch
		p.mu.Unlock()
		p.changed.Notify()
		return true
	}
	return false
}

// initialOffset returns the start offset of a group that has no position.
func (p *sharePartition) initialOffset() (int64, error) {
	reset := p.settings().OffsetReset
	switch reset {
	case "latest":
		return p.log.Partition().End(), nil
	case "earliest":
		return p.log.Partition().Start(), nil
	}
	ago, _ := meta.ParseDuration(strings.TrimPrefix(reset, meta.ShareByDuration)) // validated when it was set
	return p.log.OffsetAt(p.s.opts.Now().Add(-ago))
}

func (p *sharePartition) id() share.Partition {
	return share.Partition{Topic: share.TopicID(p.key.Topic), Index: p.key.Index}
}

func (p *sharePartition) callOpen(ctx context.Context) (share.OpenResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return call[share.OpenResponse](ctx, p.s, share.Open{
		Group: p.key.group, Partition: p.id(), LeaderEpoch: p.log.Epoch(),
	})
}

func (p *sharePartition) callSave(ctx context.Context, epoch int32, position share.Position) (int16, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := call[share.SaveResponse](ctx, p.s, share.Save{
		Group: p.key.group, Partition: p.id(), LeaderEpoch: p.log.Epoch(), Epoch: epoch, Position: position,
		Sequence: p.s.saves.Add(1),
	})
	return resp.Code, err
}

// save stores the position if it has changed. It retries while this node leads the partition, and returns false if the
// leadership has ended or the coordinator has fenced this share-partition.
func (p *sharePartition) save(ctx context.Context) bool {
	for ; ctx.Err() == nil && p.log.Leading(); wait.Sleep(ctx, callRetry) {
		p.mu.Lock()
		changes, epoch := p.mu.state.Changes(), p.mu.epoch
		if changes == p.mu.saved {
			p.mu.Unlock()
			return true
		}
		position := p.mu.state.Position()
		p.mu.Unlock()
		code, err := p.callSave(ctx, epoch, position)
		if err != nil {
			continue
		}
		if code != kcode.None {
			return false
		}
		p.mu.Lock()
		p.mu.saved = changes
		p.mu.Unlock()
		p.changed.Notify()
		return true
	}
	return false
}

// expire releases the records whose locks have expired, and returns the time until the next check. It returns false if
// the share-partition is idle and has been closed.
func (p *sharePartition) expire() (next time.Duration, ok bool) {
	limits, now := p.settings().Limits, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state.Expire(now, limits) {
		p.s.metrics.expired.Inc()
		p.changed.Notify()
		return 0, true // save at once
	}
	at, locked := p.mu.state.Deadline()
	if !locked {
		at = p.mu.used.Add(idleTimeout)
		if !at.After(now) && p.mu.saved == p.mu.state.Changes() {
			p.mu.closed = true
		}
	}
	return max(at.Sub(now), time.Millisecond), !p.mu.closed
}

// closeIfReset closes the share-partition if the group's position was reset or deleted after it was loaded.
func (p *sharePartition) closeIfReset(ctx context.Context) {
	p.mu.Lock()
	epoch, loaded := p.mu.epoch, p.mu.state != nil
	p.mu.Unlock()
	if !loaded {
		return
	}
	if resp, err := p.callOpen(ctx); err == nil && (resp.Code != kcode.None || resp.Epoch != epoch) {
		p.close()
	}
}

// release makes a member's records available again. The delivery of the unreceived ones is not counted.
func (p *sharePartition) release(member string, unreceived []share.Batch) {
	limits := p.settings().Limits
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state != nil && p.mu.state.Leave(member, unreceived, limits) {
		p.notify()
	}
}

// acknowledge applies a member's acknowledgements, and returns the change that must be saved before the response.
func (p *sharePartition) acknowledge(member string, acks []share.Ack, l share.Limits) (change uint64, code int16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state == nil || p.mu.closed {
		return 0, kcode.InvalidRecordState // the locks ended with the previous share-partition
	}
	p.mu.used = time.Now()
	if code = p.mu.state.Acknowledge(member, acks, l, p.mu.used); code == kcode.None {
		p.notify()
	}
	return p.mu.state.Changes(), code
}

// awaitSaved waits until a change is saved, and returns a Kafka error code.
func (p *sharePartition) awaitSaved(ctx context.Context, change uint64) int16 {
	for {
		changed := p.changed.Wait()
		p.mu.Lock()
		saved, closed := p.mu.saved >= change, p.mu.closed
		p.mu.Unlock()
		switch {
		case saved:
			return kcode.None
		case closed:
			return kcode.NotLeaderOrFollower
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return kcode.RequestTimedOut
		}
	}
}

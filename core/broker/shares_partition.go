package broker

import (
	"context"
	"errors"
	"math"
	"strings"
	"sync"
	"time"

	"sluice/core/commitlog"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/share"
)

const (
	// shareIdle is how long a delivery is remembered after it was last asked for.
	shareIdle = 5 * time.Minute
	// shareAskTimeout bounds one question to the coordinator of positions, and shareRetry separates two.
	shareAskTimeout = 5 * time.Second
	shareRetry      = 100 * time.Millisecond
	// shareReadsMax bounds how often one claim reads on over what is delivered to nobody.
	shareReadsMax = 100
	// shareReadMin is how much a claim reads first. It doubles with each read, up to shareReadMax: a member wants a number of records, and most are small.
	shareReadMin = 128 << 10
	shareReadMax = 4 << 20
)

// sharePartition delivers the records of a partition to one group, as long as this node leads the partition. Its run saves what the group has done, and takes back what members have
// had for too long. Nobody is told that a record is acknowledged before that is saved.
//
// What is not saved yet is lost with this node: then those records are delivered again.
type sharePartition struct {
	s       *shares
	key     shareKey
	log     internalLog
	poke    chan struct{} // there is something to save, or a lock has begun; holds one
	reading sync.Mutex    // held by the one who reads the log for a claim
	mu      struct {
		sync.Mutex
		d       *share.Delivery // nil: the position is not known yet
		ended   bool
		epoch   int32         // of the position
		saved   uint64        // d.Changes that the coordinator has
		changed chan struct{} // closed when records have become available, something was saved, or all is over
		used    time.Time
	}
}

func newSharePartition(s *shares, key shareKey, log internalLog) *sharePartition {
	p := &sharePartition{s: s, key: key, log: log, poke: make(chan struct{}, 1)}
	p.mu.changed, p.mu.used = make(chan struct{}), time.Now()
	return p
}

func (p *sharePartition) over() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.ended
}

// end lets everybody go who waits.
func (p *sharePartition) end() {
	p.mu.Lock()
	p.mu.ended = true
	p.tellLocked()
	p.mu.Unlock()
	p.wake()
	p.s.forget(p)
}

func (p *sharePartition) tellLocked() {
	close(p.mu.changed)
	p.mu.changed = make(chan struct{})
}

// changes returns a channel that is closed with the next change.
func (p *sharePartition) changes() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.changed
}

// wake has run look again.
func (p *sharePartition) wake() {
	select {
	case p.poke <- struct{}{}:
	default:
	}
}

// run keeps the delivery until its time is over.
func (p *sharePartition) run(ctx context.Context) {
	defer p.end()
	if !p.load(ctx) {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for ctx.Err() == nil {
		led, image := p.log.raft.Changed(), p.s.b.ctl.Changed()
		if p.over() || !p.log.leads() || p.s.b.ctl.Image().TopicByID(p.key.partition.Topic) == nil || !p.save(ctx) {
			return
		}
		wait, ok := p.expire()
		if !ok {
			return
		}
		if again := p.bury(ctx); again >= 0 {
			wait = min(wait, again)
		}
		timer.Reset(wait)
		select {
		case <-ctx.Done():
		case <-led:
		case <-image:
		case <-p.poke:
		case <-timer.C:
		}
	}
}

// load takes over from the leader before. It asks until the coordinator answers.
func (p *sharePartition) load(ctx context.Context) bool {
	for ; ctx.Err() == nil && p.log.leads(); idleFor(ctx, shareRetry) {
		a, err := askPosition[share.OpenResponse](ctx, p, p.question())
		switch {
		case err != nil || a.Code == kcode.CoordinatorNotAvailable:
			continue
		case a.Code != kcode.None:
			return false
		}
		if a.Position.Start < 0 {
			if a.Position.Start, err = p.begin(); err != nil || !p.keep(ctx, a.Epoch, a.Position) {
				continue
			}
		}
		p.mu.Lock()
		p.mu.d, p.mu.epoch = share.NewDelivery(a.Position), a.Epoch
		p.tellLocked()
		p.mu.Unlock()
		return true
	}
	return false
}

func (p *sharePartition) question() share.Open {
	return share.Open{Group: p.key.group, Partition: sharedPartition(p.key.partition), LeaderEpoch: p.log.Epoch()}
}

func sharedPartition(k partition.Key) share.Partition {
	return share.Partition{Topic: share.TopicID(k.Topic), Index: k.Index}
}

// askPosition is askShares with a time limit.
func askPosition[A any](ctx context.Context, p *sharePartition, q share.Question) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, shareAskTimeout)
	defer cancel()
	return askShares[A](ctx, p.s, q)
}

func idleFor(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
}

// begin returns where a group without a position begins.
func (p *sharePartition) begin() (int64, error) {
	part, reset := p.log.part, p.s.b.groupSettings(p.key.group).text("share.auto.offset.reset")
	switch reset {
	case "latest":
		return part.End(), nil
	case "earliest":
		return part.Start(), nil
	}
	ago, _ := meta.ParseDuration(strings.TrimPrefix(reset, meta.ShareByDuration))
	found, err := lookup(part, max(p.s.b.opts.Now().Add(-ago).UnixMilli(), 0), part.End())
	if found.offset < 0 {
		found.offset = part.End()
	}
	return found.offset, err
}

// keep saves a position; false: it is not known to be saved.
func (p *sharePartition) keep(ctx context.Context, epoch int32, position share.Position) bool {
	a, err := askPosition[share.SaveResponse](ctx, p, share.Save{
		Group: p.key.group, Partition: sharedPartition(p.key.partition), LeaderEpoch: p.log.Epoch(), Epoch: epoch, Position: position,
	})
	return err == nil && a.Code == kcode.None
}

// save has the coordinator keep what has changed. It goes on asking while this node leads. False: the position is another's to decide.
func (p *sharePartition) save(ctx context.Context) bool {
	for ; ctx.Err() == nil && p.log.leads(); idleFor(ctx, shareRetry) {
		p.mu.Lock()
		changes, epoch := p.mu.d.Changes(), p.mu.epoch
		if changes == p.mu.saved {
			p.mu.Unlock()
			return true
		}
		position := p.mu.d.Position()
		p.mu.Unlock()
		a, err := askPosition[share.SaveResponse](ctx, p, share.Save{
			Group: p.key.group, Partition: sharedPartition(p.key.partition), LeaderEpoch: p.log.Epoch(), Epoch: epoch, Position: position,
		})
		if err != nil {
			continue
		}
		if a.Code != kcode.None {
			return false
		}
		p.mu.Lock()
		p.mu.saved = changes
		p.tellLocked()
		p.mu.Unlock()
		return true
	}
	return false
}

// expire takes back what is overdue, and returns when to look again. False: nobody has asked for long.
func (p *sharePartition) expire() (wait time.Duration, ok bool) {
	l := p.s.b.shareSettings(p.key.group).Limits
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.d.Expire(now, l) {
		p.s.metrics.expired.Inc()
		p.tellLocked()
		return 0, true // it is to be saved
	}
	at, held := p.mu.d.Deadline()
	if !held {
		at = p.mu.used.Add(shareIdle)
		p.mu.ended = !at.After(now) && p.mu.saved == p.mu.d.Changes()
	}
	return max(at.Sub(now), time.Millisecond), !p.mu.ended
}

// confirm has a delivery end whose group was reset since it began.
func (p *sharePartition) confirm(ctx context.Context) {
	p.mu.Lock()
	epoch, loaded := p.mu.epoch, p.mu.d != nil
	p.mu.Unlock()
	if !loaded {
		return
	}
	if a, err := askPosition[share.OpenResponse](ctx, p, p.question()); err == nil && (a.Code != kcode.None || a.Epoch != epoch) {
		p.end()
	}
}

// leave takes back what a member has. Some of it may have been lost on the way to it.
func (p *sharePartition) leave(member string, lost []share.Batch) {
	l := p.s.b.shareSettings(p.key.group).Limits
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.d != nil && p.mu.d.Leave(member, lost, l) {
		p.tellLocked()
		p.wake()
	}
}

// acknowledge does what a member says. The answer has to wait until need is saved.
func (p *sharePartition) acknowledge(member string, acks []share.Ack, l share.Limits) (need uint64, code int16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.d == nil || p.mu.ended {
		return 0, kcode.InvalidRecordState // whoever had the records has them no more
	}
	p.mu.used = time.Now()
	code = p.mu.d.Acknowledge(member, acks, l, time.Now())
	if code == kcode.None {
		p.tellLocked()
		p.wake()
	}
	return p.mu.d.Changes(), code
}

// awaitSaved waits until a change is saved.
func (p *sharePartition) awaitSaved(ctx context.Context, need uint64) int16 {
	for {
		p.mu.Lock()
		changed, saved, ended := p.mu.changed, p.mu.saved >= need, p.mu.ended
		p.mu.Unlock()
		switch {
		case saved:
			return kcode.None
		case ended:
			return kcode.NotLeaderOrFollower
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return kcode.RequestTimedOut
		}
	}
}

// shared is what a member gets: whole batches, and which of their records are meant.
type shared struct {
	records []byte
	got     []share.Batch
	full    bool // the next batch did not fit into the response
}

// claim gives a member records that nobody has. Empty: there are none now. It reads a little first and then more, since it does not know how large the records are.
// Only the first batch of an empty response may exceed bytes (KIP-74).
func (p *sharePartition) claim(c share.Claim, bytes int64, empty bool, s shareSettings) (all shared, code int16) {
	p.reading.Lock()
	defer p.reading.Unlock()
	piece, end := int64(shareReadMin), int64(0)
	for range shareReadsMax {
		from, ok := p.next(s.Limits)
		if !ok || c.Records <= 0 || bytes <= 0 || len(all.got) > 0 && from < end {
			break // somebody may have released records meanwhile, and an answer has its records in order
		}
		read, batches, err := p.read(from, min(bytes, piece), s.committed)
		if errors.Is(err, commitlog.ErrOutOfRange) {
			continue // the log has lost its beginning meanwhile
		}
		if err != nil && len(all.got) == 0 {
			return shared{}, errorCode(err)
		}
		if err != nil || read.To == from {
			break
		}
		if all.full = int64(len(batches.bytes)) > bytes && (!empty || len(all.got) > 0); all.full {
			break
		}
		p.mu.Lock()
		got := p.mu.d.Acquire(c, read, s.Limits, time.Now())
		p.mu.Unlock()
		if len(got) > 0 {
			records := batches.around(got)
			all.add(records, got)
			c.Records, bytes = c.Records-countRecords(got), bytes-int64(len(records))
			if c.Continues = true; s.Isolated(got[0]) {
				break
			}
		}
		piece, end = min(2*piece, shareReadMax), read.To
	}
	if len(all.got) > 0 {
		p.wake()
	}
	return all, kcode.None
}

func (all *shared) add(records []byte, got []share.Batch) {
	if all.got == nil {
		*all = shared{records: records, got: got}
		return
	}
	all.records, all.got = append(all.records, records...), append(all.got, got...)
}

func countRecords(got []share.Batch) (n int) {
	for _, b := range got {
		n += int(b.Last - b.First + 1)
	}
	return n
}

// waiting returns the size of what the log has from the first record on that nobody has; 0: there is none, or it is not to be delivered yet.
func (p *sharePartition) waiting(s shareSettings) int64 {
	from, ok := p.next(s.Limits)
	if !ok || s.committed && from >= p.log.part.LastStable() {
		return 0
	}
	bytes, err := p.log.part.BytesFrom(from)
	if err != nil {
		return math.MaxInt32 // claiming finds out why
	}
	return bytes
}

// next returns where the log is to be read; false: there is nothing to deliver now.
func (p *sharePartition) next(l share.Limits) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.d == nil || p.mu.ended {
		return 0, false
	}
	p.mu.used = time.Now()
	p.mu.d.Advance(p.log.part.Start())
	from, ok := p.mu.d.Next(l)
	return from, ok && from < p.log.part.End()
}

// sharedBatches are batches that follow one another in one piece of memory.
type sharedBatches struct {
	bytes []byte
	list  []record.Batch
}

// around returns the batches with the records that a member gets, from the first to the last.
func (all sharedBatches) around(got []share.Batch) []byte {
	from, to := 0, 0
	for _, b := range all.list {
		if b.LastOffset() < got[0].First {
			from += len(b)
		}
		if b.BaseOffset() <= got[len(got)-1].Last {
			to += len(b)
		}
	}
	return all.bytes[from:to:to]
}

// read reads the log from an offset on.
func (p *sharePartition) read(from, bytes int64, committed bool) (r share.Read, batches sharedBatches, err error) {
	r = share.Read{From: from, To: from}
	chunk, err := p.log.part.Read(from, max(bytes, 1), committed)
	if err != nil || chunk == nil {
		return r, batches, err
	}
	defer chunk.Release()
	if batches.bytes, err = chunk.Bytes(); err != nil {
		return r, batches, err
	}
	var aborted []partition.AbortedTxn
	if committed {
		list, whole := p.log.part.Aborted(from, chunk.Next())
		if !whole {
			return r, batches, commitlog.ErrOutOfRange
		}
		aborted = list
	}
	for buf := batches.bytes; len(buf) > 0; {
		var b record.Batch
		if b, buf, err = record.Next(buf); err != nil {
			return r, batches, err
		}
		batches.list = append(batches.list, b)
		if !b.IsControl() && b.Count() > 0 && !isAborted(b, aborted) {
			r.Records = append(r.Records, share.Range{First: b.BaseOffset(), Last: b.LastOffset()})
		}
	}
	r.To = chunk.Next()
	return r, batches, nil
}

func isAborted(b record.Batch, aborted []partition.AbortedTxn) bool {
	for _, a := range aborted {
		if b.IsTransactional() && a.Producer == b.ProducerID() && a.FirstOffset <= b.BaseOffset() && b.BaseOffset() <= a.LastOffset {
			return true
		}
	}
	return false
}

// shareSettings are the settings of a share group.
type shareSettings struct {
	share.Limits
	committed bool // only records of committed transactions are delivered
	renews    bool // members may prolong their locks
}

func (b *Broker) shareSettings(group string) shareSettings {
	s := b.groupSettings(group)
	return shareSettings{
		Limits: share.Limits{
			Deliveries: int16(s.number("share.delivery.count.limit")), Locks: s.number("share.partition.max.record.locks"), Lock: s.ms("share.record.lock.duration.ms"),
			Letters: s.text("errors.deadletterqueue.topic.name") != "",
		},
		committed: s.text("share.isolation.level") == "read_committed", renews: strings.EqualFold(s.text("share.renew.acknowledge.enable"), "true"),
	}
}

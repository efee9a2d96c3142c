package uplink

import (
	"fmt"
	"math"
	"slices"
	"time"

	"sluice/core/commitlog"
)

const (
	// idleWait is the longest the loop sleeps without an event: it bounds how late a window of the day is noticed and a confirmation synced.
	idleWait = time.Second
	// passedWaitNamed is how long it may take until it is on disk that a lane went on over records of others: each time costs a sync.
	passedWaitNamed = 30 * time.Second
	// fullCut: with so many records waiting a round is cut without lingering.
	fullCut = 2000
	// looseMax is how many batches of a partition may be in the core without that being on disk. With the one under way they are the five that a
	// broker remembers of a producer: so a batch behind them was never sent, and these are recognised.
	looseMax = 4
)

// lane is a way through the uplink: a position in the buffer, the rounds that are open, and a producer id. Lanes do not wait for each other.
type lane struct {
	u       *Uplink
	name    string         // "" for what no lane was named for
	log     *commitlog.Log // the buffer, or what waits aside
	journal *journal
	birth   int64             // records for this lane lie from here on; before, those with its name are the default lane's
	aside   *aside            // what this lane drains, if that is not the buffer
	asides  map[target]*aside // where what comes for these partitions goes instead of being sent
	copied  bool              // its directory was written on another machine or disk

	parts      map[target]*partition
	rounds     []*round // open, oldest first; some of them may be complete
	cutAt      int64    // the next buffer offset to cut
	roundID    uint64
	order      uint64 // the last one given to a batch
	producerID int64  // taken by this run for new data; -1 = none yet
	identity   identity
	blocked    bool // what is next to be cut is for a topic of which nothing is known yet
	blockedBy  string
	more       bool // there may be more to cut now
	progress   int  // grows when something was cut or passed over

	newest bool       // the newest records are cut first
	left   []interval // what is not cut yet below cutAt, oldest first
	step   int64      // records that are tried for a round
	ranged bool       // left counts, or did when the open rounds were cut

	lingering time.Time // since when records wait uncut
	pace      pace

	diverted []*batch            // planned, to be put aside
	done     uint64              // the last round that is complete together with all before it
	touched  map[*partition]bool // have gone on since the last commit
	unsynced time.Time           // since when something is confirmed and not on disk
	passed   time.Time           // since when the lane has gone on over records that it need not send, and that is not on disk
	heldFrom int64               // the records from here on are held for open rounds,
	heldTo   int64               // up to here
}

// cut turns what is synced into open rounds, as many as the bound allows. Every new plan is journaled, in one sync, before dispatch sees it.
func (l *lane) cut() error {
	var plans []entry
	if l.more = false; !l.u.timing.settled {
		l.hold(false)
		return nil
	}
	for l.producerID >= 0 && !l.u.offline && l.openRounds() < l.roundsMax() { // what is not planned yet may be dropped, and is planned with what is known then
		at := l.progress
		r, err := l.cutOne()
		if err != nil {
			return err
		}
		if r == nil && l.progress == at {
			break
		}
		if r == nil {
			continue // nothing there was for this lane
		}
		l.rounds = append(l.rounds, r)
		plans = append(plans, entry{Round: &r.plan})
	}
	l.hold(false)
	if len(plans) == 0 {
		return nil
	}
	l.u.m.rounds.Add(len(plans))
	began := time.Now()
	if err := l.commit(plans...); err != nil {
		return err
	}
	l.pace.disk.observe(time.Since(began) < slowSync)
	if err := l.divert(); err != nil {
		return err
	}
	l.settle()                              // a round whose records are all aside is complete
	l.more = l.openRounds() < l.roundsMax() // and the next may be cut at once
	return nil
}

// roundsMax bounds the rounds that are planned. Of what waits aside one is enough to find out whether the partition takes it.
func (l *lane) roundsMax() int {
	if l.aside != nil {
		for _, p := range l.parts {
			if !p.failing.since.IsZero() {
				return 1
			}
		}
	}
	if l.newest {
		return newestRounds
	}
	return openRoundsMax
}

// openRounds counts the rounds that wait for an answer.
func (l *lane) openRounds() (n int) {
	for _, r := range l.rounds {
		if r.left > 0 {
			n++
		}
	}
	return n
}

// cutOne cuts the next round, or returns nil when there is nothing to cut yet.
func (l *lane) cutOne() (*round, error) {
	u := l.u
	if l.newest || len(l.left) > 0 {
		return l.cutLeft()
	}
	if l.blocked {
		return nil, nil
	}
	l.hold(true)
	if start := l.log.Start(); l.cutAt < start {
		u.alarm("dropped", fmt.Sprintf("the disk buffer dropped the records at offsets %d to %d "+
			"before they were sent to the cluster", l.cutAt, start-1))
		u.m.dropped.Add(int(start - l.cutAt))
		l.cutAt = start
	}
	end := l.synced()
	if l.cutAt >= end {
		l.lingering = time.Time{}
		return nil, nil
	}
	if l.lingers(end) {
		return nil, nil
	}
	batchBytes := u.cluster.link.now().batchBytes()
	s, err := l.read(l.cutAt, end, u.roundBytes(batchBytes))
	if err != nil {
		return nil, err
	}
	p, err := plan(s, l.roundID+1, u.o.DeadLetter, l, batchBytes)
	if err == nil && !u.o.FormatFinal() {
		p, err = l.aligned(s, p)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case p.To == p.From:
		l.blocked = true
		return nil, nil
	case len(p.Batches) == 0 && len(l.rounds) == 0:
		l.pass(p.To)
		return nil, nil
	}
	l.pace.cut(time.Now(), p.To < end)
	return l.openRound(s, p)
}

// read reads records that are to be planned.
func (l *lane) read(from, end, bytesMax int64) (span, error) {
	s, err := readSpan(l.log, from, end, bytesMax)
	if err != nil {
		return s, err
	}
	if c := l.u.o.Clock; c != nil && l.aside == nil && l.u.o.FormatFinal() {
		s.clock, s.corrections = c, c.Corrections(s.from, s.to)
	}
	s.takes = l.filter()
	return s, nil
}

// roundBytes bounds the next round: it ends with the first batch that is full, so on a slow link little is read.
func (u *Uplink) roundBytes(batchBytes int) int64 {
	n := min(roundBytesMax, int64(max(8*batchBytes, 64<<10)))
	if u.o.OpenBytes > 0 {
		return min(n, max(u.o.OpenBytes/openRoundsMax, 1))
	}
	return n
}

// pass goes on to offset, for nothing before it has to be sent. That need not be on disk soon: after a crash it is found out again.
func (l *lane) pass(offset int64) {
	l.cutAt, l.lingering, l.pace.behind = offset, time.Time{}, false
	l.progress++
	if l.passed.IsZero() {
		l.passed = time.Now()
	}
}

// openRound gives the sequences out and builds the batches.
func (l *lane) openRound(s span, p roundPlan) (*round, error) {
	l.roundID, l.cutAt = p.ID, max(l.cutAt, p.To)
	if !l.newest {
		l.lingering = time.Time{}
	}
	for i := range p.Batches {
		l.number(&p.Batches[i])
		l.pace.count(p.Batches[i].Count)
	}
	r := &round{plan: p}
	return r, l.fill(r, s)
}

// number gives a batch its place in its partition: producer and sequence. New numbers are always of the producer id that this run has taken.
func (l *lane) number(b *batchPlan) {
	l.order++
	if b.Aside {
		b.ProducerID, b.Order, b.Own = -1, l.order, true
		return
	}
	p := l.partition(b.Target)
	if p.producerID != l.producerID {
		p.producerID, p.epoch, p.next = l.producerID, 0, 0
	}
	b.ProducerID, b.Epoch, b.Sequence, b.Order, b.Own = p.producerID, p.epoch, p.next, l.order, true
	p.next = addSequence(p.next, b.Count)
}

// partition returns the state of t, made on first use.
func (l *lane) partition(t target) *partition {
	p := l.parts[t]
	if p == nil {
		p = &partition{target: t, lane: l, leader: -1, producerID: -1, ask: true}
		l.parts[t] = p
		if info := l.u.cluster.topics[t.Topic]; info != nil {
			p.follow(info)
		} else {
			l.u.cluster.topics[t.Topic], l.u.cluster.stale = nil, true
		}
	}
	return p
}

// fill builds a new round's batches, notes their checksums in the plan, and queues them.
func (l *lane) fill(r *round, s span) error {
	batches, err := build(s, &r.plan, l.u.o.Codec)
	if err != nil {
		return err
	}
	for i, made := range batches {
		l.u.cluster.link.compressed(made.raw, len(made.wire))
		r.plan.Batches[i].CRC = made.sum
		b := &batch{plan: r.plan.Batches[i], round: r, wire: made.wire}
		r.batches = append(r.batches, b)
		l.enqueue(b)
	}
	r.left = len(r.batches)
	return nil
}

// enqueue puts a batch where it waits: in its partition's queue, or among those that are put aside next.
func (l *lane) enqueue(b *batch) {
	if b.plan.Aside {
		l.diverted = append(l.diverted, b)
		return
	}
	p := l.partition(b.plan.Target)
	p.queue = append(p.queue, b)
}

// take takes p's first batch off its queue: it is in the core, and the log there is at least end long.
func (l *lane) take(p *partition, end int64) {
	b := p.queue[0]
	p.queue = slices.Delete(p.queue, 0, 1)
	b.done, b.from = true, p.end
	p.end, p.length = max(p.end, end), max(p.length, end)
	p.done, p.tries, p.notBefore, p.failing = b.plan.Order, 0, time.Time{}, failure{}
	l.u.delivered = time.Now()
	p.loose++
	b.round.left--
	l.touch(p)
	m := &l.u.m
	m.records.Add(int(b.plan.Count))
	m.bytes.Add(len(b.wire))
	if b.plan.Source != nil {
		m.deadLetters.Add(int(b.plan.Count))
	}
	l.u.watchRetention(p.Topic, b)
	b.wire = nil
}

// bound sees to it that after a crash no more of p's batches are in doubt than a broker remembers. It is called before one is sent.
func (l *lane) bound(p *partition) error {
	if p.loose < looseMax {
		return nil
	}
	return l.commit()
}

// touch notes that p's state on disk is out of date.
func (l *lane) touch(p *partition) {
	l.touched[p] = true
	if l.unsynced.IsZero() {
		l.unsynced = time.Now()
	}
}

// settle takes the oldest rounds off that are complete. The next commit says so on disk.
func (l *lane) settle() {
	n := 0
	for n < len(l.rounds) && l.rounds[n].left == 0 {
		l.done = l.rounds[n].plan.ID
		n++
	}
	l.rounds = slices.Delete(l.rounds, 0, n)
	if n > 0 && l.unsynced.IsZero() {
		l.unsynced = time.Now()
	}
}

// confirmed is the buffer offset below which everything is in the core.
func (l *lane) confirmed() int64 {
	at := l.cutAt
	if len(l.left) > 0 {
		at = min(at, l.left[0].From)
	}
	for _, r := range l.rounds {
		at = min(at, r.plan.From)
	}
	return at
}

// commit puts on disk what has been confirmed, and entries. Only then is the buffer told that records may go: a crash before would leave rounds open
// whose records were trimmed.
func (l *lane) commit(entries ...entry) error {
	if !l.unsynced.IsZero() || !l.passed.IsZero() || l.ranged && len(entries) > 0 {
		if err := l.journal.note(entry{Confirmation: l.confirmation()}); err != nil {
			return err
		}
	}
	if err := l.journal.commit(entries...); err != nil {
		return err
	}
	for p := range l.touched {
		p.loose = 0
	}
	clear(l.touched)
	l.unsynced, l.passed = time.Time{}, time.Time{}
	if l.journal.state.Started {
		if err := l.trim(l.journal.state.Offset); err != nil {
			return err
		}
	}
	l.hold(false) // after the buffer knows that what was held is in the core
	return nil
}

func (l *lane) confirmation() *confirmation {
	c := &confirmation{Round: l.done, Offset: l.confirmed()}
	if l.ranged = l.newest || l.ranged && len(l.left)+len(l.rounds) > 0; l.ranged {
		c.Left, c.Seen = l.left, l.cutAt
	}
	if was := l.journal.state.First; was == nil || was.Offset != l.log.Start() {
		c.First = firstOf(l.log)
	}
	lookFrom := l.lookFrom()
	for p := range l.touched {
		s := partitionState{Target: p.target, TopicID: p.id, ProducerID: p.producerID, Epoch: p.epoch, Sequence: p.next, Acked: p.end, Order: l.order, End: p.end, Done: p.done}
		if from, ok := lookFrom[p.target]; ok {
			s.Acked = min(s.Acked, from)
		}
		c.Partitions = append(c.Partitions, s)
	}
	return c
}

// lookFrom is, by partition, where the batches of open rounds begin that are in the core already. The release before this one looks for them
// there after a restart.
func (l *lane) lookFrom() map[target]int64 {
	from := map[target]int64{}
	for _, r := range l.rounds {
		for _, b := range r.batches {
			if at, ok := from[b.plan.Target]; b.done && (!ok || b.from < at) {
				from[b.plan.Target] = b.from
			}
		}
	}
	return from
}

// hold tells the buffer which records are planned. While a confirmation is not on disk its rounds would be open after a crash, so what is held stays.
// reading: what comes next is about to be read.
func (l *lane) hold(reading bool) {
	if l.unsynced.IsZero() {
		l.heldFrom = l.confirmed()
	}
	l.heldTo = l.cutAt
	switch {
	case reading:
		l.heldTo = math.MaxInt64
	case l.newest && l.unsynced.IsZero():
		l.heldFrom, l.heldTo = l.planned()
	}
	if l.aside == nil {
		l.u.holdBuffer()
	}
}

// planned is the range that the open rounds lie in.
func (l *lane) planned() (from, to int64) {
	from, to = l.cutAt, 0
	for _, r := range l.rounds {
		from, to = min(from, r.plan.From), max(to, r.plan.To)
	}
	return from, max(from, to)
}

// holdBuffer holds what any lane has planned.
func (u *Uplink) holdBuffer() {
	from, to := int64(math.MaxInt64), int64(0)
	for _, l := range u.lanes {
		if l.aside == nil && l.heldFrom < l.heldTo {
			from, to = min(from, l.heldFrom), max(to, l.heldTo)
		}
	}
	u.buffer.Hold(from, to)
}

// confirmBuffer lets go of what every lane is done with.
func (u *Uplink) confirmBuffer() {
	offset := int64(math.MaxInt64)
	for _, l := range u.lanes {
		if l.aside == nil {
			offset = min(offset, l.onDisk())
		}
	}
	if offset > 0 && offset < math.MaxInt64 {
		u.buffer.Confirm(offset)
	}
}

// onDisk is the offset from which on the lane would read after a crash.
func (l *lane) onDisk() int64 {
	if l.journal.state.Started {
		return l.journal.state.Offset
	}
	return 0
}

// trim lets go of what lies below offset.
func (l *lane) trim(offset int64) error {
	if l.aside != nil {
		return l.aside.trim(offset)
	}
	l.u.buffer.Passed(l.name, l.birth, offset)
	l.u.confirmBuffer()
	return nil
}

func (l *lane) passedWait() time.Duration {
	if l == l.u.main {
		return idleWait / 2
	}
	return passedWaitNamed
}

// partitionCount implements routes.
func (l *lane) partitionCount(topic string) int32 {
	if l.asides[target{topic, -1}] != nil {
		return waitsAside
	}
	if c := l.u.cluster; l.aside != nil && c.topics[topic] == nil && (topic == l.u.o.DeadLetter || !l.u.reserved(topic)) {
		c.topics[topic], c.lacking = nil, true
		return 0
	}
	n := l.u.partitionCount(topic)
	if n == 0 {
		l.blockedBy = topic
	}
	return n
}

// onlyDeadLetters implements routes. What was put aside for the dead-letter topic is a dead letter already.
func (l *lane) onlyDeadLetters(topic string) bool {
	return l.aside == nil && topic == l.u.o.DeadLetter && l.u.reserved(topic)
}

// whyNot implements routes.
func (l *lane) whyNot(topic string) string { return l.u.whyNot(topic) }

// isAside implements routes.
func (l *lane) isAside(t target) bool { return l.asides[t] != nil }

// synced is the end of what may be sent.
func (l *lane) synced() int64 {
	if l.aside != nil {
		return l.log.Synced()
	}
	return l.u.buffer.Synced()
}

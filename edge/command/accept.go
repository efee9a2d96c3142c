package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"sluice/core/devicemsg"
)

// runsKept is how many earlier runs are recognised in a claim. A core that is restored from a backup has an old claim.
const runsKept = 100

// Position returns how far the command topic has been read.
func (q *Queue) Position() devicemsg.Position {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.position
}

func (q *Queue) setPosition(p devicemsg.Position) {
	if q.position != p {
		q.position = p
		q.changes.Put(positionKey, p)
	}
}

// Rewind starts at the beginning of a topic that is new, recreated or restored. reportedThroughMs is the timestamp of
// the last record that the core knows to have been collected.
func (q *Queue) Rewind(topicID string, reportedThroughMs int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.setPosition(devicemsg.Position{
		TopicID: topicID, SeenThroughMs: max(q.position.LastMs, q.position.SeenThroughMs),
		ReportedThroughMs: reportedThroughMs,
	})
	q.askAgain()
	for _, e := range q.openEntries() {
		e.Offset = -1
		q.save(e)
	}
}

// openEntries returns the open commands, each device's in order.
func (q *Queue) openEntries() []*entry {
	all := make([]*entry, 0, q.open)
	for _, name := range slices.Sorted(maps.Keys(q.devices)) {
		all = append(all, q.devices[name].open...)
	}
	return all
}

// Accept stores the records before the offset next. behind says that more are waiting: one of those may cancel one of
// these, so new commands are held until the end of the topic is reached.
func (q *Queue) Accept(ctx context.Context, records []devicemsg.Record, next int64, behind bool) error {
	q.mu.Lock()
	if n := len(q.outbox); n >= q.config.unreportedMax() {
		q.mu.Unlock()
		return fmt.Errorf("not reading new commands until %d pending command status updates are written to the cluster",
			n)
	}
	p, seen := q.position, 0
	q.sweptForRoom = false
	for _, r := range records {
		if p.Last, p.LastMs = r.Offset, r.Appended.UnixMilli(); p.LastMs > p.SeenThroughMs {
			p.SeenThroughMs, p.ReportedThroughMs = 0, 0
			q.accept(r)
		} else if seen++; p.LastMs > p.ReportedThroughMs {
			q.reportAgain(r)
		}
	}
	if seen > 0 {
		q.metrics.GetOrCreateCounter(duplicatesMetric).Add(seen)
		q.o.Logger.Info("skipped duplicate commands: the gateway had already read them before the command topic was restored",
			"commands", seen)
	}
	p.Next, q.behind = next, behind
	q.setPosition(p)
	q.mu.Unlock()
	return q.Sync(ctx)
}

// reportAgain gives a state to a skipped command of a restored topic. Senders would otherwise take it for one that was
// never sent.
func (q *Queue) reportAgain(r devicemsg.Record) {
	c, err := devicemsg.ParseCommand(r.Key, r.Value, r.Offset, r.Appended)
	if err != nil || c.Cancel != "" {
		return
	}
	switch old := q.entries[c.ID]; {
	case old == nil:
		e := &entry{
			id: c.ID, Serial: q.nextSerial(), Offset: r.Offset, Device: c.Device, Digest: digest(r, c.Device),
			State: devicemsg.Unknown, Deadline: c.Expires,
		}
		q.remember(e)
		q.report(e, "the cluster was restored from a backup; "+
			"the command may have been sent to the device before the restore", nil)
	case old.State != "":
		e := *old
		e.Offset = r.Offset
		q.publish(&e, "this state was reported again after the cluster was restored from a backup; "+
			"the device's response, if any, is not included", nil)
	}
}

func digest(r devicemsg.Record, device string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(device))
	_, _ = h.Write(r.Value)
	return h.Sum64()
}

func (q *Queue) accept(r devicemsg.Record) {
	c, err := devicemsg.ParseCommand(r.Key, r.Value, r.Offset, r.Appended)
	e := &entry{id: c.ID, Serial: q.nextSerial(), Offset: r.Offset, Device: c.Device, Digest: digest(r, c.Device)}
	old := q.entries[c.ID]
	if err == nil && c.Cancel != "" {
		if err = q.cancel(c.Cancel); err == nil {
			return
		}
	}
	now, verified := q.o.Clock.Now()
	expired := verified && !now.Before(c.Expires)
	switch {
	case old != nil && old.Digest == e.Digest:
		q.metrics.GetOrCreateCounter(duplicatesMetric).Inc()
		return
	case old != nil: // the refusal must not look like the end of the other command
		e.id = devicemsg.PositionID(r.Offset, r.Appended)
		if err == nil {
			err = fmt.Errorf("id: %q: this id was already used for a different command; use a new id", c.ID)
		}
	case err == nil && c.Install != nil && q.installs.observe == nil:
		err = errors.New("install: updates are disabled on this gateway: " +
			"set updates.firmwareKeys or updates.programKeys in its configuration")
	case err == nil && !expired:
		err = q.makeRoom(&c)
	}
	if err != nil {
		// The entry is not remembered, so the sender may try again with the same id.
		e.State, e.Final = devicemsg.Refused, true
		q.publish(e, err.Error(), nil)
		return
	}
	e.command, e.Instance = &c, q.o.Registration(c.Device).Instance
	if c.Install != nil {
		e.Install, e.Token = true, devicemsg.NewID()
	}
	q.enqueue(e)
	if expired { // the expired part of a backlog must not fill the queue
		q.endIfDue(e, now)
		return
	}
	q.changes.Put(commandKey+e.id, c)
	q.save(e)
}

// makeRoom ends the commands that are due before it refuses one. Run does not end them while commands are held back.
func (q *Queue) makeRoom(c *devicemsg.Command) error {
	if now, verified := q.o.Clock.Now(); verified && !q.sweptForRoom && q.room(c) != nil {
		q.sweptForRoom = true
		for _, e := range q.openEntries() {
			q.endIfDue(e, now)
		}
	}
	return q.room(c)
}

func (q *Queue) room(c *devicemsg.Command) error {
	if d := q.devices[c.Device]; d != nil && c.Install == nil && len(d.open) >= q.config.QueueLimit &&
		d.waiting() >= q.config.QueueLimit {
		return fmt.Errorf("the device already has %d unfinished commands: wait, cancel some, "+
			"or raise commands.queueLimit on the gateway", d.waiting())
	}
	most, mostBytes := cmp.Or(q.config.MaxOpen, openDefault), cmp.Or(q.config.MaxOpenBytes, openBytesDefault)
	if q.open >= most || int64(q.bytes+len(c.Payload)) > mostBytes {
		return fmt.Errorf("the gateway already has %d unfinished commands with %d bytes of payload "+
			"(the limits are %d commands and %d bytes): wait, cancel some, "+
			"or raise commands.maxOpen or commands.maxOpenBytes", q.open, q.bytes, most, mostBytes)
	}
	return nil
}

func (q *Queue) cancel(id string) error {
	e := q.entries[id]
	switch {
	case e == nil:
		return fmt.Errorf("cancel: %q: this gateway has no such command", id)
	case e.State == devicemsg.Cancelled || e.Cancelled:
	case e.Final:
		return fmt.Errorf("cancel: %q: the command has already ended; its final state is %s", id, e.State)
	case e.Attempts == 0:
		q.finish(e, devicemsg.Cancelled, "", nil)
	default:
		e.Cancelled = true
		q.report(e, "too late to cancel: the command was already sent, but it will not be sent again", nil)
		q.touch(q.devices[e.Device])
	}
	return nil
}

// Owns reports whether a claim was written by this gateway, and the file has everything that it had then.
func (q *Queue) Owns(c devicemsg.Claim) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	r, known := q.runs[c.Run]
	return c.Run == q.run.id || known && c.Seq <= r.Seq
}

// Claim returns the claim to commit, for the state that is on disk.
func (q *Queue) Claim(ctx context.Context) (devicemsg.Claim, error) {
	if err := q.Sync(ctx); err != nil {
		return devicemsg.Claim{}, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.synced
	for _, d := range q.devices {
		for _, e := range d.open {
			c.Open = append(c.Open, e.Offset)
		}
	}
	for _, r := range q.outbox {
		c.Open = append(c.Open, r.Offset)
	}
	c.Open = slices.DeleteFunc(c.Open, func(offset int64) bool { return offset < 0 || offset >= c.Next })
	slices.Sort(c.Open)
	if c.Open = slices.Compact(c.Open); len(c.Open) > devicemsg.OpenOffsetsMax {
		c.Open, c.Truncated = c.Open[:devicemsg.OpenOffsetsMax], true
	}
	return c, nil
}

// Claimed records that the core has the claim, and so releases the commands that it covers.
func (q *Queue) Claimed(c devicemsg.Claim) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.behind || c.Position != q.position {
		return // another claim follows
	}
	if !q.owner {
		q.owner = true
		q.forgetRuns(runsKept)
		for _, d := range q.devices {
			q.touch(d)
		}
		q.nudge()
	}
	now, verified := q.o.Clock.Now()
	for _, e := range q.unclaimed {
		if !e.Final && !(verified && q.endIfDue(e, now)) {
			e.State = devicemsg.AtGateway
			q.report(e, "", nil)
			q.touch(q.devices[e.Device])
		}
	}
	q.unclaimed = nil
	q.installs.changed.Notify()
}

// Suspend holds all commands back, because another gateway with this name has taken over.
func (q *Queue) Suspend() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.owner = false
}

// Adopt continues from the claim of another copy of this gateway. That copy may have sent any command that it had
// taken, so none of them is sent again. open has the records of the commands that it had not finished.
func (q *Queue) Adopt(c devicemsg.Claim, open []devicemsg.Record) {
	const reason = "the gateway was restored, replaced or cloned after it read the command; " +
		"the command may already have been sent to the device"
	q.mu.Lock()
	defer q.mu.Unlock()
	q.owner, q.behind = false, true
	for _, e := range q.openEntries() {
		if e.Attempts > 0 && (e.Offset >= c.Next || c.IsOpen(e.Offset)) {
			q.finish(e, devicemsg.Unknown, reason, nil)
			continue
		}
		// The other copy has reported its end, or it is in open, or it will be read again.
		q.dequeue(e)
		q.forget(e)
		e.Final = true // for an attempt or a handler that still refers to it
	}
	for _, r := range open {
		command, err := devicemsg.ParseCommand(r.Key, r.Value, r.Offset, r.Appended)
		if command.Cancel != "" || q.entries[command.ID] != nil {
			continue
		}
		e := &entry{
			id: command.ID, Serial: q.nextSerial(), Offset: r.Offset, Device: command.Device,
			Digest: digest(r, command.Device), State: devicemsg.Unknown, Deadline: command.Expires,
		}
		if err != nil {
			e.State, e.Final = devicemsg.Refused, true
			q.publish(e, err.Error(), nil)
			continue
		}
		q.remember(e)
		q.report(e, reason, nil)
	}
	q.setPosition(c.Position)
}

// Reports returns the oldest statuses that are on disk and not yet in the core, up to about the given size. It also
// returns a token for Reported, and a channel that is closed when there may be more or the claim has changed.
func (q *Queue) Reports(bytesMax int) (statuses []devicemsg.Status, token int64, changed <-chan struct{}) {
	const statusBytes = 512 // without the response
	changed = q.reports.Wait()
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, r := range q.outbox {
		if r.Serial > q.durable || bytesMax <= 0 {
			break
		}
		statuses, token = append(statuses, r.Status), r.Serial
		bytesMax -= statusBytes + 6*len(r.Status.Response) // JSON escapes a byte in up to 6
	}
	return statuses, token, changed
}

// Reported records that the core has the statuses that came with the token.
func (q *Queue) Reported(token int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.outbox) > 0 && q.outbox[0].Serial <= token {
		// The deletion is synced with the next change. Until then, a crash only repeats a status.
		q.changes[q.outbox[0].key()] = nil
		q.outbox[0], q.outbox = report{}, q.outbox[1:]
	}
}

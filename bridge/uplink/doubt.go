package uplink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/record"
)

// A batch is in doubt when it was sent and may have arrived: the answer was lost, or the process ended. A broker recognises it when it is sent again, but only
// while it knows the producer, which it forgets by the times in the records, without a word. So the cluster is asked first:
//
//  1. how long the partition's log is. When it has not grown, nothing has arrived;
//  2. what it knows of the producer (DescribeProducers);
//  3. where it has forgotten it, what stands in the log behind the last answer: some KB, not the partition.
//
// Where none of this answers, or asking is not allowed, the batch is sent, and counted as possibly double when the cluster takes it as new.
const (
	// lookBytes are read at a time while looking for batches in doubt, looksMax times at most. One gateway sent them within seconds, so they lie near the
	// last answer, and what others wrote since is not read.
	lookBytes = 16 << 10
	looksMax  = 4
	// lookOldBytes and looksOldMax are for rounds that an earlier release has left, once after an upgrade: it confirmed whole rounds only.
	lookOldBytes = 256 << 10
	looksOldMax  = 16
)

// asked is the question which of a partition's batches have arrived, and brings the answer.
type asked struct {
	p      *partition
	id     [16]byte // of the topic
	leader int32
	doubts []batchPlan // in the order in which they were sent
	from   int64       // the log was at least so long when the last batch before them was answered
	// rejected is set if the cluster has rejected the sequences. The log may then have lost and regained its length.
	rejected bool

	end     int64 // how long the log is now
	arrived int   // so many of doubts are there
	last    int64 // where the last of them ends; -1 = not known
	certain bool  // the others are not
	foreign bool  // other records stand there under a number of ours
	err     error
}

// logs is what the cluster can be asked about a partition: cluster's methods of these names.
type logs interface {
	logEnd(ctx context.Context, leader int32, t target) (end int64, epoch int32, err error)
	writtenEnd(ctx context.Context, leader int32, t target, epoch int32) (int64, error)
	describeProducers(ctx context.Context, leader int32, t target, producerID int64) (seen producerSeen, found bool, err error)
	look(ctx context.Context, leader int32, t target, id [16]byte, offset int64, bytesMax int32) (excerpt, error)
	read(ctx context.Context, leader int32, t target, id [16]byte, offset int64, bytesMax int) ([]byte, error)
}

// question is what has to be asked about p before anything is sent to it.
func question(p *partition) asked {
	a := asked{p: p, id: p.id, leader: p.leader, from: p.end, rejected: p.unknown, last: -1}
	for _, b := range p.queue {
		if b.again {
			a.doubts = append(a.doubts, b.plan)
		}
	}
	return a
}

// ask looks for what may have arrived in p.
func (u *Uplink) ask(p *partition) {
	a, c := question(p), u.cluster
	c.start(2*requestTimeout, func(ctx context.Context) event {
		a.err = a.look(ctx, c)
		return a
	})
}

func (a *asked) own() bool {
	for _, b := range a.doubts {
		if !b.Own {
			return false
		}
	}
	return true
}

func (a *asked) look(ctx context.Context, c logs) error {
	end, epoch, err := c.logEnd(ctx, a.leader, a.p.target)
	if err != nil {
		return fmt.Errorf("get the end offset: %w", err)
	}
	a.end = end
	if end < a.from { // the log has lost its end, so the batches can be anywhere
		a.from = 0
	}
	grown := end > a.from
	if len(a.doubts) == 0 || end == 0 || (!grown && !a.rejected) {
		a.certain = true
		return nil
	}
	err = a.lookAtProducers(ctx, c, epoch)
	if err != nil && !errors.Is(err, errNotTold) {
		return err
	}
	if !grown { // there is nothing new to read
		a.certain = err == nil
		return nil
	}
	if a.certain || errors.Is(err, kerr.TopicAuthorizationFailed) { // then it may not read the log either
		return nil
	}
	look := a.lookAtHeaders
	if !a.own() {
		look = a.lookAtRecords
	}
	if err := look(ctx, c); err != nil && !errors.Is(err, errNotTold) {
		return err
	}
	return nil
}

// lookAtProducers asks what the leader knows of the producers in doubt.
func (a *asked) lookAtProducers(ctx context.Context, c logs, leaderEpoch int32) error {
	arrived, certain := 0, false
	var seen producerSeen
	var found bool
	for i, b := range a.doubts {
		if i == 0 || b.ProducerID != a.doubts[i-1].ProducerID {
			var err error
			if seen, found, err = c.describeProducers(ctx, a.leader, a.p.target, b.ProducerID); err != nil {
				return err
			}
		}
		if !found || seen.epoch != b.Epoch || seen.sequence < 0 {
			continue
		}
		if certain = behind(seen.sequence, lastSequence(b)); certain { // neither this one has arrived nor those after it
			break
		}
		arrived = i + 1
	}
	if arrived > 0 && !a.own() {
		return nil // an earlier release may have given the number to other records, too
	}
	if arrived > 0 {
		if err := a.committed(ctx, c, leaderEpoch); err != nil {
			return err
		}
	}
	a.arrived, a.certain = arrived, certain || arrived == len(a.doubts)
	return nil
}

// errNotCommitted is returned when a batch is in the leader's log and its replicas are not that far.
var errNotCommitted = errors.New("the partition leader's latest records are not replicated yet")

// committed returns nil when all that the leader has written is committed. What it knows of producers covers that, and it may still be lost with the leader.
func (a *asked) committed(ctx context.Context, c logs, leaderEpoch int32) error {
	written, err := c.writtenEnd(ctx, a.leader, a.p.target, leaderEpoch)
	if err != nil {
		return fmt.Errorf("get the leader's log end offset: %w", err)
	}
	if written > a.end {
		if a.end, _, err = c.logEnd(ctx, a.leader, a.p.target); err != nil {
			return err
		}
	}
	if written > a.end {
		return errNotCommitted
	}
	return nil
}

// lookAtHeaders reads some KB of the log behind the last answer.
func (a *asked) lookAtHeaders(ctx context.Context, c logs) error {
	next := a.from
	for range looksMax {
		x, err := c.look(ctx, a.leader, a.p.target, a.id, next, lookBytes)
		if err != nil {
			return err
		}
		for _, b := range x.batches {
			a.compare(b)
			next = b.NextOffset()
		}
		if a.certain = a.arrived == len(a.doubts) || len(x.batches) > 0 && next >= a.end; a.certain || len(x.batches) == 0 {
			return nil
		}
	}
	return nil
}

// lookAtRecords reads more of it, and whole batches, since earlier releases gave one number to different records.
func (a *asked) lookAtRecords(ctx context.Context, c logs) error {
	next := a.from
	for range looksOldMax {
		data, err := c.read(ctx, a.leader, a.p.target, a.id, next, lookOldBytes)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			return nil
		}
		if err != nil {
			return notTold(err)
		}
		at := next
		for {
			b, rest, err := record.Next(data)
			if err != nil {
				break // the usual cut at the end of an answer
			}
			a.compare(b)
			next, data = b.NextOffset(), rest
		}
		if a.certain = next >= a.end; a.certain || next == at {
			return nil
		}
	}
	return nil
}

// compare looks whether b, from the log, is one of the batches in doubt.
func (a *asked) compare(b record.Batch) {
	if b.BaseSequence() < 0 || b.IsControl() {
		return
	}
	for i, d := range a.doubts {
		if b.ProducerID() != d.ProducerID || b.ProducerEpoch() != d.Epoch || behind(b.LastSequence(), lastSequence(d)) {
			continue
		}
		if !d.Own && (b.BaseSequence() != d.Sequence || !sameRecords(b, d)) {
			a.foreign = true
			continue
		}
		if i >= a.arrived {
			a.arrived, a.last = i+1, b.NextOffset()
		}
	}
}

// sameRecords compares a batch of the log with its plan. Compaction may have taken records away: then what is left is not compared.
func sameRecords(b record.Batch, plan batchPlan) bool {
	if b.LastOffsetDelta() != plan.Count-1 {
		return false
	}
	if b.Count() < plan.Count {
		return true
	}
	var sum uint32
	var scratch []byte
	err := b.Each(func(r record.Record) error {
		sum, scratch = checksum(sum, scratch, b.FirstTimestamp()+r.TimestampDelta, r.Raw())
		return nil
	})
	return err == nil && sum == plan.CRC
}

func lastSequence(b batchPlan) int32 { return addSequence(b.Sequence, b.Count-1) }

// behind tells whether sequence a was given out before b: the distance on their circle is less than half of it.
func behind(a, b int32) bool {
	d := (int64(b) - int64(a)) & 0x7fffffff
	return d > 0 && d < 1<<30
}

func (a asked) apply(u *Uplink) error {
	p := a.p
	p.inFlight = false
	if a.err != nil {
		if ke := (*kerr.Error)(nil); !errors.As(a.err, &ke) { // no answer: that says nothing of the partition
			u.unreachable(a.err)
		}
		u.retry(p, fmt.Errorf("cannot determine which unacknowledged records reached the partition: %w", a.err))
		return nil
	}
	u.reachable()
	if a.id != p.id {
		return nil // of a topic that has been deleted meanwhile: ask again
	}
	p.ask, p.answered = false, time.Now()
	known := max(p.end, p.length)
	if a.end < known {
		u.warn("log shorter", "uplink: a partition has lost records; those already forwarded are not sent again",
			"topic", p.Topic, "partition", p.Partition, "end", a.end, "previousEnd", known)
		p.end, p.length = 0, 0
		p.lane.touch(p)
	}
	u.resolvePlaced(p, a.end, a.end < known)
	for i := range a.arrived {
		u.m.recovered.Inc()
		end := p.end // where the last one ends is known at times, of the others only that it is before
		if i == a.arrived-1 && a.last >= 0 {
			end = a.last
		}
		p.lane.take(p, end)
	}
	old, unsure := 0, false
	for _, b := range p.queue {
		if (b.doubt || (a.rejected && b.again)) && !a.certain { // each time that it is sent nevertheless may be one more time
			b.unsure, b.told = true, false
		}
		b.doubt = false
		if !b.plan.Own {
			old++
		}
		unsure = unsure || b.unsure
	}
	p.length = max(p.length, a.end)
	if !unsure {
		p.end = max(p.end, a.end)
		p.lane.touch(p)
	}
	if a.foreign {
		u.alarm("number used twice", fmt.Sprintf("a gateway running on a copy of this data directory has sent "+
			"different records to partition %s with the same sequence numbers. "+
			"This gateway resends its unacknowledged records under a new producer id", p.target))
	}
	switch {
	case old > 0: // a copy of the disk may go on with these numbers
		p.renumber = true
		return p.lane.renumberWaiting()
	case p.unknown && len(p.queue) > 0:
		p.lane.renew(p)
	}
	p.unknown = false
	return nil
}

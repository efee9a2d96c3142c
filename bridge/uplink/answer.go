package uplink

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// corruptTries: a checksum that does not fit can be the way's fault, so a batch is sent again before it counts as refused.
const corruptTries = 3

// noOffset is Kafka's base offset of an answer that has none, and ours of one that a topic gave which has been deleted since.
const noOffset = -1

func (e produced) apply(u *Uplink) error {
	delete(u.busy, e.leader)
	results := e.results()
	if e.err != nil {
		u.unreachable(e.err)
	} else {
		u.reachable()
		pace := &e.parts[0].lane.pace
		pace.link.observe(e.took < slowAnswer)
		u.link.observe(time.Now(), response{e.bytes, e.took, u.cluster.link.now().perSecond(), pace.disk > 0})
	}
	for i, p := range e.parts {
		p.inFlight = false
		if len(p.queue) == 0 || p.queue[0] != e.batches[i] {
			panic("BUG: a batch under way is no longer the first of its partition")
		}
		r := results[p.target]
		switch {
		case e.err != nil:
			u.unanswered(p, e.err)
		case r == nil:
			u.unanswered(p, errors.New("the response does not contain the partition"))
		default:
			if e.ids[i] != p.id {
				r.BaseOffset = noOffset
			}
			if err := u.answered(p, r); err != nil {
				return err
			}
		}
	}
	return nil
}

// results are the answers by partition. Newer answers name topics by their ids.
func (e *produced) results() map[target]*kmsg.ProduceResponseTopicPartition {
	results := map[target]*kmsg.ProduceResponseTopicPartition{}
	if e.err != nil {
		return results
	}
	names := map[[16]byte]string{}
	for i, p := range e.parts {
		names[e.ids[i]] = p.Topic
	}
	for i := range e.resp.Topics {
		t := &e.resp.Topics[i]
		name := t.Topic
		if name == "" {
			name = names[t.TopicID]
		}
		for k := range t.Partitions {
			results[target{name, t.Partitions[k].Partition}] = &t.Partitions[k]
		}
	}
	return results
}

// unanswered notes that p's first batch may have arrived nevertheless, and puts p back for a while.
func (u *Uplink) unanswered(p *partition, err error) {
	b := p.queue[0]
	b.doubt, b.again = true, true
	u.possiblyTwice(p, b)
	u.retry(p, err)
}

// answered acts on what the cluster says of p's first batch.
func (u *Uplink) answered(p *partition, r *kmsg.ProduceResponseTopicPartition) error {
	p.answered = time.Now()
	if u.o.Clock != nil && r.LogAppendTime > 0 {
		u.o.Clock.Heard(time.UnixMilli(r.LogAppendTime), requestTimeout)
	}
	b := p.queue[0]
	err := kerr.ErrorForCode(r.ErrorCode)
	switch err {
	case nil:
		if r.BaseOffset == noOffset {
			p.lane.take(p, p.end)
			return nil
		}
		if r.BaseOffset < p.length && !b.again { // see resolvePlaced
			b.placed, p.ask = r.BaseOffset+int64(b.plan.Count), true
			return nil
		}
		if r.BaseOffset < p.length {
			return u.recognised(p, b)
		}
		u.possiblyTwice(p, b)
		p.lane.take(p, r.BaseOffset+int64(b.plan.Count))
	case kerr.DuplicateSequenceNumber:
		return u.recognised(p, b)
	case kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID:
		u.alarm("sequences unknown", fmt.Sprintf("%s: the cluster no longer has this gateway's sequence numbers "+
			"(%v); the gateway is resetting them", p.target, err))
		u.retry(p, err)
		p.ask, p.unknown = true, true
	case kerr.InvalidProducerEpoch, kerr.ProducerFenced:
		u.alarm("producer fenced",
			fmt.Sprintf("%s: another producer uses this gateway's producer id; switching to a new id", p.target))
		u.retry(p, err)
		p.ask, p.unknown = true, true
	case kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTimestamp:
		return u.refused(p, r, err)
	case kerr.CorruptMessage:
		if p.tries >= corruptTries {
			return u.refused(p, r, err)
		}
		u.retry(p, err)
	case kerr.TopicAuthorizationFailed, kerr.ClusterAuthorizationFailed:
		u.retry(p, err)
	default: // some of them mean that it is not known whether the batch will be committed
		u.unanswered(p, err)
	}
	return nil
}

// recognised acts on an answer that says that p's first batch is there already. It is right for one that was sent before. For a first sending it means that the
// cluster has given this producer id to somebody else as well, and has other records under these numbers.
func (u *Uplink) recognised(p *partition, b *batch) error {
	if b.again {
		u.m.duplicates.Inc()
		p.lane.take(p, p.end)
		return nil
	}
	u.alarm("number used twice", fmt.Sprintf("%s: the cluster reported a new batch as a duplicate, "+
		"so another producer uses this gateway's producer id; switching to a new id", p.target))
	p.lane.renew(p)
	return nil
}

// resolvePlaced decides about a new batch that the cluster placed below the known length of the log. If the log has
// become shorter, as after a rescue, the batch was appended. Otherwise it was taken for another producer's batch, or
// the log has already regained its length, so the batch is sent again and counted.
func (u *Uplink) resolvePlaced(p *partition, end int64, shorter bool) {
	if len(p.queue) == 0 || p.queue[0].placed == 0 {
		return
	}
	b := p.queue[0]
	placed := b.placed
	b.placed = 0
	if shorter && placed <= end {
		p.lane.take(p, placed)
		return
	}
	u.m.possiblyTwice.Add(int(b.plan.Count))
	u.alarm("number used twice", fmt.Sprintf("%s: the cluster reported a new batch as a duplicate, so another "+
		"producer uses this gateway's producer id, or the partition has lost records; "+
		"resending %d records under a new id, as possible duplicates", p.target, b.plan.Count))
	p.lane.renew(p)
}

// possiblyTwice counts a batch that was sent although nobody could tell whether it had arrived before, unless the cluster has recognised it.
func (u *Uplink) possiblyTwice(p *partition, b *batch) {
	if !b.unsure || b.told {
		return
	}
	b.told = true
	u.m.possiblyTwice.Add(int(b.plan.Count))
	u.alarm("possibly twice", fmt.Sprintf("%s: the cluster could not confirm whether %d records were written; "+
		"they were sent again and are possible duplicates", p.target, b.plan.Count))
}

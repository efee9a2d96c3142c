package txn

import (
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
)

// checkProducer compares a request's producer with the one that has the transactional id. This comes before the state of the transaction: a producer that was
// replaced must learn that, and nothing else (KAFKA-19690).
func (t *transaction) checkProducer(p Producer) int16 {
	switch {
	case t == nil || t.producer.ProducerID != p.ProducerID:
		return kcode.InvalidProducerIDMapping
	case t.producer.Epoch != p.Epoch:
		return kcode.ProducerFenced
	}
	return kcode.None
}

func (e Join) apply(c *Coordinator, now time.Time) {
	t := c.byID[e.ID]
	if t != nil && t.state.prepared() && !e.Verify && t.owner() == e.Producer {
		c.await(t, now, e, Answer{Ticket: e.Ticket, Entity: e.ID, Response: JoinResponse{Code: kcode.ConcurrentTransactions}})
		return
	}
	code := t.checkProducer(e.Producer)
	switch {
	case code != kcode.None:
		c.answer(e.Ticket, e.ID, JoinResponse{Code: code})
	case e.Verify:
		r := t.verify(e.Partitions)
		r.Coordinator = c.stamp(t)
		c.answer(e.Ticket, e.ID, r)
	case !t.add(e.Partitions):
		c.answer(e.Ticket, e.ID, JoinResponse{Code: kcode.PolicyViolation})
	default:
		c.joined(t, e, now)
	}
}

// verify tells which partitions are in the open transaction.
func (t *transaction) verify(partitions []Partition) JoinResponse {
	if t.state.prepared() {
		return JoinResponse{Code: kcode.ConcurrentTransactions}
	}
	r := JoinResponse{Codes: make([]int16, len(partitions))}
	for i, p := range partitions {
		if _, ok := t.partitions[p]; !ok {
			r.Codes[i] = kcode.TransactionAbortable
		}
	}
	return r
}

// add returns false when the transaction would have too many partitions.
func (t *transaction) add(partitions []Partition) bool {
	fresh := 0
	for _, p := range partitions {
		if _, ok := t.partitions[p]; !ok {
			fresh++
		}
	}
	if len(t.partitions)+fresh > partitionsMax {
		return false
	}
	if t.partitions == nil {
		t.partitions = map[Partition]struct{}{}
	}
	for _, p := range partitions {
		t.partitions[p] = struct{}{}
	}
	return true
}

func (c *Coordinator) stamp(t *transaction) coordinator.Stamp {
	return coordinator.NewStamp(c.epoch, t.number())
}

// joined writes down the partitions and begins the transaction if none is open.
func (c *Coordinator) joined(t *transaction, e Join, now time.Time) {
	if t.state != Ongoing {
		c.setState(t, Ongoing)
		t.startMs, t.ends = t.nextStartMs(now), now.Add(t.timeout)
	}
	t.version, t.before = e.Version, -1
	c.write(t, now)
	c.schedule(t, now)
	c.answer(e.Ticket, e.ID, JoinResponse{Coordinator: c.stamp(t)})
}

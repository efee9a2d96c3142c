package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/shard"
	"sluice/core/txn"
)

// byPartitionVersion is the first version of Produce whose clients leave it to the partitions to join their transaction (KIP-890).
const byPartitionVersion = 12

// abortableVersion is the first version of Produce whose clients know TRANSACTION_ABORTABLE.
const abortableVersion = 11

// transactionRule says who may write to a partition within a transaction.
type transactionRule struct {
	producer txn.Producer
	refused  *kcode.Refusal // nil: the producer may
	joined   bool           // the transaction's coordinator knows of the partition
}

func (r *transactionRule) check(b record.Batch) *kcode.Refusal {
	switch {
	case !b.IsTransactional():
		return nil
	case r.refused != nil:
		return r.refused
	case b.ProducerID() != r.producer.ProducerID || b.ProducerEpoch() != r.producer.Epoch:
		return kcode.Refuse(kcode.InvalidTxnState,
			"batch of producer %d epoch %d does not belong to the request's transaction (producer %d epoch %d)",
			b.ProducerID(), b.ProducerEpoch(), r.producer.ProducerID, r.producer.Epoch)
	case !r.joined: // this node has begun to lead it since the coordinator was asked
		return kcode.Refuse(kcode.NotLeaderOrFollower, "the partition has not been added to the producer's transaction yet")
	}
	return nil
}

// produceTxn is the transaction of a Produce request.
type produceTxn struct {
	producer txn.Producer // of the first transactional batch; NoProducer: there is none
	byItself bool         // the producer names the partitions itself, and keeps its epoch
	joined   map[partition.Key]joinedBy
	refused  map[partition.Key]int16
	begun    bool // see joinedPartitions
}

// joining is a partition whose transaction is asked for.
type joining struct {
	key   joinedKey
	as    joinedAs
	name  joinPartition
	part  *partition.Partition
	group *shard.Group
}

// joinTransaction has the partitions that the request writes to join its transaction, before anything is proposed. The coordinator is asked once for those that this node
// does not know to be in it. So each record that a consumer could wait for is in a transaction that somebody will end.
func (p *produce) joinTransaction() {
	if p.req.TransactionID == nil || !p.b.transactional() {
		return
	}
	w := &produceTxn{
		producer: txn.NoProducer, byItself: p.version < byPartitionVersion,
		joined: map[partition.Key]joinedBy{}, refused: map[partition.Key]int16{},
	}
	p.within = w
	var ask []joining
	for i := range p.req.Topics {
		ask = append(ask, p.joiningOf(&p.req.Topics[i])...)
	}
	if len(ask) == 0 {
		return
	}
	q := joinRequest{ID: *p.req.TransactionID, ProducerID: w.producer.ProducerID, Epoch: w.producer.Epoch, Version: txn.ByPartition, Verify: w.byItself}
	for _, j := range ask {
		q.Partitions = append(q.Partitions, j.name)
	}
	t, began := p.b.transactions(), time.Now()
	codes, stamp := t.join(p.ctx, q)
	p.waited += time.Since(began)
	for i, code := range codes {
		if code == kcode.None {
			t.checkPreviousEnded(p.ctx, &ask[i], w.producer, stamp)
			by := joinedBy{ask[i].as, stamp}
			t.joined.add(ask[i].key, by)
			w.joined[ask[i].key.partition] = by
			continue
		}
		w.refused[ask[i].key.partition] = joinCode(code, p.version)
	}
}

// checkPreviousEnded raises an alarm if a partition joins a transaction while the producer's previous one is still open
// there. A coordinator waits for all markers before it begins the next transaction, so the partition has missed one.
// The missed outcome is no longer known, and the open records will take that of the new transaction.
func (t *transactions) checkPreviousEnded(
	ctx context.Context, j *joining, producer txn.Producer, stamp coordinator.Stamp,
) {
	part := j.part
	previousOpen := func() bool {
		epoch, open, ok := part.OpenTransaction(producer.ProducerID)
		return ok && (epoch < producer.Epoch || epoch == producer.Epoch && stamp.Misses(open))
	}
	if !previousOpen() {
		return
	}
	// The join may have waited for the marker, and another leader may have written it. Only a current replica counts.
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if j.group.Verify(ctx) != nil || part.Frozen() || part.Removed() || !previousOpen() {
		return
	}
	t.metrics.missedMarkers.Inc()
	if t.missedMarkerLog.allow() {
		t.b.log.Error("partition missed a transaction marker; the records of the unfinished transaction will be "+
			"committed or aborted together with the producer's next transaction",
			"topic", part.Name(), "partition", part.Key().Index, "producer", producer.ProducerID, "offset", part.End(),
			"fix", "check that the producer's last records before the logged offset have the outcome "+
				"(commit or abort) that the application intended")
	}
}

// joiningOf returns the partitions of a topic that the request writes to within a transaction and that are not known to be in it.
func (p *produce) joiningOf(in *kmsg.ProduceRequestTopic) (ask []joining) {
	topic, code := p.topic(in)
	if code != kcode.None {
		return nil
	}
	for j := range in.Partitions {
		producer, ok := transactionOf(in.Partitions[j].Records)
		part, group, code := p.b.leaderFor(topic, in.Partitions[j].Partition)
		if !ok || code != kcode.None || !p.enterTransaction(producer) {
			continue
		}
		term, serving := group.Serving()
		if !serving {
			continue
		}
		k, as := joinedKey{producer.ProducerID, part.Key()}, joinedAs{producer.Epoch, part.LeaderEpoch(term)}
		if stamp, ok := p.b.transactions().joined.get(k, as); ok {
			p.within.joined[k.partition] = joinedBy{as, stamp}
		} else {
			name := joinPartition{txn.Partition{Topic: topic.Name, Index: in.Partitions[j].Partition}, topic.ModIndex}
			ask = append(ask, joining{key: k, as: as, name: name, part: part, group: group})
		}
	}
	return ask
}

// enterTransaction notes the producer of the request; a second one is refused later.
func (p *produce) enterTransaction(producer txn.Producer) bool {
	w := p.within
	if w.producer == txn.NoProducer {
		w.producer = producer
		w.begun = w.byItself && p.b.transactions().joined.beginWrite(producer.ProducerID)
	}
	return w.producer == producer && (w.begun || !w.byItself)
}

// transactionOf returns the producer of the first transactional batch.
func transactionOf(records []byte) (txn.Producer, bool) {
	for len(records) > 0 {
		b, after, err := record.Next(records)
		if err != nil || b.Magic() != 2 {
			break
		}
		if b.IsTransactional() && b.ProducerID() >= 0 {
			return txn.Producer{ProducerID: b.ProducerID(), Epoch: b.ProducerEpoch()}, true
		}
		records = after
	}
	return txn.NoProducer, false
}

// transactionRule returns the rule for a partition in its current leader epoch.
func (p *produce) transactionRule(part *partition.Partition, group *shard.Group) transactionRule {
	var term uint64
	if p.within != nil { // requests without a transaction do not pay for the lookup
		_, term, _ = group.Leader()
	}
	return p.within.rule(part.Key(), part.LeaderEpoch(term))
}

// rule says who may write to a partition within a transaction. The coordinator's response is valid only in the leader
// epoch in which it was requested: the transaction may have ended under another leader while this node waited.
func (w *produceTxn) rule(k partition.Key, leaderEpoch int32) transactionRule {
	switch {
	case w == nil:
		return transactionRule{refused: kcode.Refuse(kcode.InvalidTxnState,
			"cannot accept a transactional batch: the request has no transactional id, "+
				"or the cluster upgrade is not finalized (run `sluice cluster finalize`)")}
	case w.byItself && !w.begun:
		return transactionRule{refused: kcode.Refuse(kcode.NotEnoughReplicas,
			"the producer's transaction is being committed or aborted; retry the request")}
	case w.refused[k] != kcode.None:
		return transactionRule{refused: kcode.Refuse(w.refused[k],
			"the transaction coordinator did not add the partition to the transaction: %s", kcode.Name(w.refused[k]))}
	}
	by, joined := w.joined[k]
	return transactionRule{producer: w.producer, joined: joined && by.leaderEpoch == leaderEpoch}
}

// news is what the partition is to learn with the records: their transaction, 0 when it knows that, or there is none.
func (w *produceTxn) news(part *partition.Partition) coordinator.Stamp {
	if w == nil {
		return 0
	}
	stamp, known := w.joined[part.Key()].stamp, part.Coordinator(w.producer.ProducerID)
	if stamp == known || stamp.Epoch() < known.Epoch() {
		return 0
	}
	return stamp
}

// proposed is called when the request's batches are proposed.
func (w *produceTxn) proposed(b *Broker) {
	if w != nil && w.begun {
		b.transactions().joined.endWrite(w.producer.ProducerID)
	}
}

// joinCode is the answer to a producer whose partition could not join. While the coordinator cannot be asked, or is busy with the transaction before, clients try again
// after a code that they know from Produce.
func joinCode(code, version int16) int16 {
	switch code {
	case kcode.ProducerFenced:
		return kcode.InvalidProducerEpoch
	case kcode.ConcurrentTransactions, kcode.CoordinatorLoadInProgress, kcode.CoordinatorNotAvailable, kcode.NotCoordinator, kcode.RequestTimedOut, kcode.NotLeaderOrFollower:
		return kcode.NotEnoughReplicas
	case kcode.TransactionAbortable:
		if version < abortableVersion {
			return kcode.InvalidTxnState
		}
	}
	return code
}

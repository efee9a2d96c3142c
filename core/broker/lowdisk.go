package broker

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/record"
	"sluice/core/replica"
	"sluice/core/shard"
)

// lowDiskCode answers a write that waits for disk space. Every client tries again after NOT_ENOUGH_REPLICAS and knows that nothing was stored: the batch was not
// proposed, so that its sequence is still free. KAFKA_STORAGE_ERROR would name the reason, but many clients give up on it: older releases of Sarama, librdkafka and aiokafka.
const lowDiskCode = kcode.NotEnoughReplicas

// lowDisk refuses a batch for a shard that waits for disk space, and names a voter that lacks it.
func lowDisk(d replica.NodeDisk) *kcode.Refusal {
	return kcode.Refuse(lowDiskCode,
		"The disk of node %d is low on space: %s free, %s reserved. The batch was not stored and can be retried. "+
			"Free disk space, delete topics or records, or shorten retention.",
		d.Node, bytesText(d.FreeBytes), bytesText(d.ReserveBytes))
}

// checkDisks asks the disks of a shard's voters whether batches may be taken, unless an earlier batch of the same producer waits for them.
func (p *produce) checkDisks(id meta.ShardID, g *shard.Group, key partition.Key, batches []byte) *kcode.Refusal {
	first, _, err := record.Next(batches)
	if err != nil {
		return &kcode.Refusal{Code: recordCode(err), Message: err.Error()}
	}
	var why *kcode.Refusal
	if p.b.queues.count.Load() > 0 && p.b.queues.behind(key, p.b.localEpoch(g, key), first) {
		why = kcode.Refuse(lowDiskCode,
			"An earlier batch of this producer was rejected for lack of disk space or replicas. Retry that batch first.")
	} else {
		p.asked += int64(len(batches))
		if low, refused := p.b.ctl.Admit(id, int64(len(batches))); refused {
			p.b.queues.refused(key, p.b.localEpoch(g, key), first)
			why = lowDisk(low)
		}
	}
	if why != nil {
		p.b.metrics.refusedLowDisk.Inc()
	}
	return why
}

// localEpoch returns the leader epoch of this node's replica of a partition, or -1 if it has none. Unlike the shard's
// term, the epoch does not repeat when the partition moves between shards.
func (b *Broker) localEpoch(g *shard.Group, key partition.Key) int32 {
	part, _, ok := b.ctl.Local(key.Topic, key.Index)
	if !ok {
		return -1
	}
	_, term, _ := g.Leader()
	return part.LeaderEpoch(term)
}

// refusedBatches keeps the order of idempotent producers over refusals. The sequence that needs it: a producer that is new to the partition sends batches 0 and 1
// at once; 0 is refused, space comes, 1 is taken, as a producer nobody remembers may begin anywhere (its records may have expired); then 0 can never be taken.
type refusedBatches struct {
	count atomic.Int64 // of mu.first, so that nobody locks while there is none
	mu    struct {
		sync.Mutex
		first map[refusedProducer]refusedBatch
	}
}

type refusedProducer struct {
	partition partition.Key
	producer  int64
}

// refusedBatch is a producer's first rejected batch. It is valid only in its leader epoch: another leader may have
// accepted it and its successors since, and then the producer never sends it again.
type refusedBatch struct {
	leaderEpoch int32
	epoch       int16
	sequence    int32
	at          time.Time
}

const (
	// refusedKeep is how long a refused batch holds those behind it up: clients give a batch up after two minutes, and with it what follows.
	refusedKeep = 2 * time.Minute
	// refusedMax bounds what is remembered; all is forgotten when it is full.
	refusedMax = 20_000
)

// refused remembers a batch that was refused in a leader epoch.
func (r *refusedBatches) refused(key partition.Key, leaderEpoch int32, b record.Batch) {
	if b.ProducerID() < 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.first == nil || len(r.mu.first) >= refusedMax {
		r.mu.first = make(map[refusedProducer]refusedBatch)
	}
	first := refusedBatch{leaderEpoch, b.ProducerEpoch(), b.BaseSequence(), time.Now()}
	r.mu.first[refusedProducer{key, b.ProducerID()}] = first
	r.count.Store(int64(len(r.mu.first)))
}

// behind reports whether a batch follows one that was refused in this leader epoch and has not been retried.
// The retry removes the entry.
func (r *refusedBatches) behind(key partition.Key, leaderEpoch int32, b record.Batch) bool {
	if r.count.Load() == 0 || b.ProducerID() < 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	at := refusedProducer{key, b.ProducerID()}
	first, ok := r.mu.first[at]
	if !ok {
		return false
	}
	const half = 1 << 30 // of all sequences, which wrap at 2^31
	after := uint32(b.BaseSequence()-first.sequence) & (1<<31 - 1)
	sameEpochs := first.leaderEpoch == leaderEpoch && first.epoch == b.ProducerEpoch()
	if sameEpochs && time.Since(first.at) < refusedKeep && after != 0 {
		return after < half
	}
	delete(r.mu.first, at)
	r.count.Store(int64(len(r.mu.first)))
	return false
}

// bytesText is a number of bytes for a person.
func bytesText(n uint64) string {
	const unit = 1 << 10
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, units := float64(n)/unit, "KMGTPE"
	for value >= unit {
		value, units = value/unit, units[1:]
	}
	return fmt.Sprintf("%.1f %ciB", value, units[0])
}

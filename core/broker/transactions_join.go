package broker

import (
	"context"
	"sync"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/txn"
)

const (
	// joinTimeout bounds the question to a transaction's coordinator. It may wait itself for the end of the transaction before.
	joinTimeout = 10 * time.Second
	// joinedMax partitions in transactions are remembered. Forgetting them costs a question for each that is still written to.
	joinedMax = 100_000
)

// joinRequest asks a transaction's coordinator to add partitions to the transaction, or whether they are in it; see txn.Join.
type joinRequest struct {
	_          struct{} `cbor:",toarray"`
	ID         string
	ProducerID int64
	Epoch      int16
	Partitions []joinPartition
	Version    int16
	Verify     bool
}

// joinPartition is a partition in a joinRequest. It is encoded as a map, so earlier releases ignore TopicIndex.
type joinPartition struct {
	txn.Partition
	// TopicIndex is the topic's ModIndex on the requesting node. Markers address topics by name, so a coordinator with
	// older metadata could send the marker to a deleted topic of the same name and leave the new one's records open.
	TopicIndex uint64
}

// joinPartitions is for partitions that this node has looked up itself, or whose topic cannot be recreated.
func joinPartitions(partitions ...txn.Partition) []joinPartition {
	list := make([]joinPartition, len(partitions))
	for i, p := range partitions {
		list[i].Partition = p
	}
	return list
}

// joinAnswer is txn.JoinResponse.
type joinAnswer struct {
	_           struct{} `cbor:",toarray"`
	Code        int16
	Codes       []int16
	Coordinator coordinator.Stamp
}

// join has the coordinator of a transactional id, wherever it is, add partitions to the producer's open transaction, or begin one with them. With Verify it only
// tells whether they are in it. The result has a code for each partition, and names the transaction.
func (t *transactions) join(ctx context.Context, q joinRequest) (codes []int16, by coordinator.Stamp) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	a := t.askJoin(ctx, &q)
	if len(a.Codes) == len(q.Partitions) && a.Code == kcode.None {
		return a.Codes, a.Coordinator
	}
	codes = make([]int16, len(q.Partitions))
	for i := range codes {
		codes[i] = a.Code
	}
	return codes, a.Coordinator
}

func (t *transactions) askJoin(ctx context.Context, q *joinRequest) *joinAnswer {
	topic := t.b.ctl.Image().Topic(meta.TransactionTopic)
	if topic == nil {
		return &joinAnswer{Code: kcode.InvalidProducerIDMapping}
	}
	id := topic.Partitions[coordinator.PartitionOf(q.ID, len(topic.Partitions))].Shard
	t.b.awaitLeader(ctx, id)
	node, ok := t.b.ctl.RouteTo(id)
	switch {
	case !ok:
		return &joinAnswer{Code: kcode.CoordinatorNotAvailable}
	case node == t.b.self():
		return t.joinHere(ctx, q)
	}
	a := &joinAnswer{}
	if err := t.b.ctl.Reach(ctx, node, "transaction join", q, a); err != nil {
		return &joinAnswer{Code: kcode.CoordinatorNotAvailable}
	}
	return a
}

// joinHere asks this node's coordinator. Adding partitions writes to the log, which proves the leadership. A
// verification writes nothing, so a majority must confirm it: a deposed coordinator would admit records to a
// transaction that its successor has ended.
func (t *transactions) joinHere(ctx context.Context, q *joinRequest) *joinAnswer {
	partitions, topicIndex := make([]txn.Partition, len(q.Partitions)), uint64(0)
	for i, p := range q.Partitions {
		partitions[i], topicIndex = p.Partition, max(topicIndex, p.TopicIndex)
	}
	if t.b.ctl.WaitIndex(ctx, topicIndex) != nil {
		return &joinAnswer{Code: kcode.CoordinatorNotAvailable}
	}
	wait := answerOf[txn.JoinResponse]
	if q.Verify {
		wait = verifiedAnswerOf[txn.JoinResponse]
	}
	a := wait(ctx, t.Ask(ctx, q.ID, func(ticket coordinator.Ticket) txn.Event {
		return txn.Join{
			Ticket: ticket, ID: q.ID, Producer: txn.Producer{ProducerID: q.ProducerID, Epoch: q.Epoch},
			Partitions: partitions, Version: q.Version, Verify: q.Verify,
		}
	}), func(code int16) txn.JoinResponse { return txn.JoinResponse{Code: code} })
	return &joinAnswer{Code: a.Code, Codes: a.Codes, Coordinator: t.stamp(a.Coordinator)}
}

// stamp leaves out the number of a transaction while the cluster may have nodes that do not know it.
func (t *transactions) stamp(s coordinator.Stamp) coordinator.Stamp {
	if t.b.ctl.Image().Level() < meta.LevelEpochs {
		return coordinator.NewStamp(s.Epoch(), 0)
	}
	return s
}

// joinedPartitions are the partitions that this node leads and knows to be in transactions, so that only the first record of a transaction costs a question.
//
// A producer of ByProducer keeps its epoch from one transaction to the next. Its late record must not come behind the marker that ends its transaction: it would begin
// another one, which nobody ends. So markers and such records of one producer are not proposed at the same time. Whoever comes second is sent to try again.
type joinedPartitions struct {
	mu struct {
		sync.Mutex
		in      map[joinedKey]joinedBy
		writing map[int64]int // by producer id: requests between the question and the proposal
		ending  map[int64]int // by producer id: markers that are about to be proposed
	}
}

type joinedKey struct {
	producer  int64
	partition partition.Key
}

// joinedAs is the producer's epoch, and the partition's leader epoch in which this node asked the coordinator. In any
// other leader epoch, another node may have written the marker. The Raft term is no substitute: a partition can move
// away and back while its shard stays in one term.
type joinedAs struct {
	epoch       int16
	leaderEpoch int32
}

// joinedBy has what the coordinator said.
type joinedBy struct {
	joinedAs
	stamp coordinator.Stamp
}

func (j *joinedPartitions) get(k joinedKey, as joinedAs) (stamp coordinator.Stamp, ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	known, ok := j.mu.in[k]
	return known.stamp, ok && known.joinedAs == as
}

func (j *joinedPartitions) add(k joinedKey, by joinedBy) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.in == nil || len(j.mu.in) >= joinedMax {
		j.mu.in = map[joinedKey]joinedBy{}
	}
	j.mu.in[k] = by
}

// beginWrite returns false while the producer's transaction is being ended.
func (j *joinedPartitions) beginWrite(producer int64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.ending[producer] > 0 {
		return false
	}
	count(&j.mu.writing, producer, 1)
	return true
}

func (j *joinedPartitions) endWrite(producer int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	count(&j.mu.writing, producer, -1)
}

// beginMarker returns false while records of the producer are about to be proposed. The partition is not in the transaction any more.
func (j *joinedPartitions) beginMarker(k joinedKey) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.writing[k.producer] > 0 {
		return false
	}
	delete(j.mu.in, k)
	count(&j.mu.ending, k.producer, 1)
	return true
}

func (j *joinedPartitions) endMarker(producer int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	count(&j.mu.ending, producer, -1)
}

func count(counts *map[int64]int, producer int64, n int) {
	if *counts == nil {
		*counts = map[int64]int{}
	}
	if (*counts)[producer] += n; (*counts)[producer] == 0 {
		delete(*counts, producer)
	}
}

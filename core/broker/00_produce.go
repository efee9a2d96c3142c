package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/partition"
	"sluice/core/shard"
)

// Produce (0), versions 0 to 13.
//
// Batches are checked by view and, when the topic leaves them as they came, proposed without being decompressed. All batches of a request that belong to one
// shard are one entry of its log, proposed before the next request of the connection is read, so that a producer's order is the log's order. The answer waits until
// the entry is committed and applied, whether acks is 1 or all; with acks=0 nothing is answered, and a rejection closes the connection as in Kafka, so that
// the client looks for the leader again.
//
// Versions 0 to 2 carry message sets of the old formats, which are converted (Produce is advertised from 0 on because old librdkafka decides by it whether to
// compress, KAFKA-18659). KIP-467 (v8): a refused record is named. KIP-951 (v10): a wrong leader is answered with the right one (produce_successor.go). KIP-516 (v13): topics by id.
//
// The first record of a transaction in a partition is proposed when the transaction's coordinator knows of the partition (produce_txn.go).
func init() {
	itsTransaction := resources{Kind: kmsg.ACLResourceTypeTransactionalId, Field: "TransactionID"}
	register(0, 0, 13, needs{{toWrite, itsTransaction}, {toWrite, theTopics}}, (*Broker).handleProduce)
}

const (
	// produceTimeoutMin is given to requests that ask for less: the least a commit takes is a sync on two disks.
	produceTimeoutMin = time.Second
	// produceTimeoutMax bounds what a request can hold on to.
	produceTimeoutMax = 5 * time.Minute
	// entryBytesMax is how much of one request goes into one entry of a shard's log; what is more becomes further entries.
	entryBytesMax = 4 << 20
)

// produce is one Produce request on its way.
type produce struct {
	b       *Broker
	ctx     context.Context // of the connection, within Serve
	conn    *kafka.Conn
	req     *kmsg.ProduceRequest
	version int16
	image   *meta.Image
	now     int64
	resp    *kmsg.ProduceResponse
	groups  map[meta.ShardID]*shardEntry
	order   []*shardEntry
	waits   []produceWait
	synced  map[meta.ShardID]int // members in sync, as asked once per request
	within  *produceTxn          // nil: the request names no transaction
	asked   int64                // bytes that the disks were asked for
	waited  time.Duration        // for room in the logs, and for the coordinator of its transaction

	occasional  bool // its entries may wait for a shared commit
	misdirected []misdirected
	validator   *schemaValidator // nil until a topic requires a schema

	principal, clientID string // for the audit of commands
}

// shardEntry collects the batches of one request that go into one entry.
type shardEntry struct {
	group   *shard.Group
	largest *partition.Partition // the one with the most bytes
	most    int
	items   []partition.Append
	slots   []produceSlot
	bytes   int
}

// encode compresses the entry where every node can read it.
func (e *shardEntry) encode(level meta.Level) []byte {
	if level < meta.LevelCompressed {
		return partition.EncodeAppend(e.items)
	}
	return e.largest.EncodeAppend(e.items)
}

// produceSlot is where the result of an item is answered.
type produceSlot struct {
	topic, partition int
	logAppendTime    int64
}

// produceWait is a proposed entry.
type produceWait struct {
	future shard.Future
	slots  []produceSlot
}

func (b *Broker) handleProduce(ctx context.Context, r *kafka.Request) kafka.Reply {
	p := &produce{
		b: b, ctx: ctx, conn: r.Conn, req: r.Body.(*kmsg.ProduceRequest), version: r.Version, image: b.ctl.Image(), now: b.opts.Now().UnixMilli(),
		resp: kmsg.NewPtrProduceResponse(), groups: make(map[meta.ShardID]*shardEntry),
		principal: r.Principal, clientID: r.ClientID,
	}
	defer func() { b.ctl.Admitted(p.asked) }()
	defer func() { p.within.proposed(b) }() // also after a panic: its markers would wait for ever
	p.occasional = producesOccasionally(r.Conn) && p.req.TransactionID == nil
	p.joinTransaction()
	p.collect()
	p.proposeAll()
	if p.req.Acks == 0 {
		if p.refused() {
			r.Conn.Close("a produce request with acks=0 was rejected")
		}
		return nil
	}
	timeout := min(max(time.Duration(p.req.TimeoutMillis)*time.Millisecond, produceTimeoutMin), produceTimeoutMax)
	p.req, p.ctx = nil, nil // its records lie in a frame that is reused from here on
	deadline := time.Now().Add(timeout)
	return func(ctx context.Context) kafka.Response {
		b.quotas.waited(p.conn, p.waited)
		return p.finish(ctx, deadline)
	}
}

// collect checks every partition of the request; those in order are put into the entries of their shards, the others are answered.
func (p *produce) collect() {
	p.resp.Topics = make([]kmsg.ProduceResponseTopic, len(p.req.Topics))
	for i := range p.req.Topics {
		in, out := &p.req.Topics[i], &p.resp.Topics[i]
		*out = kmsg.NewProduceResponseTopic()
		out.Topic, out.TopicID = in.Topic, in.TopicID
		out.Partitions = make([]kmsg.ProduceResponseTopicPartition, len(in.Partitions))
		topic, code := p.topic(in)
		for j := range in.Partitions {
			slot := &out.Partitions[j]
			*slot = kmsg.NewProduceResponseTopicPartition()
			slot.Partition, slot.BaseOffset, slot.LogAppendTime, slot.LogStartOffset = in.Partitions[j].Partition, -1, -1, -1
			if code == kcode.None {
				p.partition(topic, in.Partitions[j].Records, i, j)
			} else {
				p.fail(slot, nil, &kcode.Refusal{Code: code})
			}
		}
	}
}

func (p *produce) topic(in *kmsg.ProduceRequestTopic) (*meta.Topic, int16) {
	if p.req.Acks < -1 || p.req.Acks > 1 {
		return nil, kcode.InvalidRequiredAcks
	}
	name, id := in.Topic, meta.TopicID{}
	if p.version >= 13 {
		name, id = "", in.TopicID
	}
	topic, code := p.b.topic(name, id)
	if code == kcode.None && topic.Internal { // its coordinators write it, and nobody else
		return nil, kcode.InvalidTopic
	}
	return topic, code
}

// partition checks the records for one partition and puts them into the entry of its shard.
func (p *produce) partition(topic *meta.Topic, records []byte, i, j int) {
	slot := &p.resp.Topics[i].Partitions[j]
	part, group, code := p.b.leaderFor(topic, slot.Partition)
	if code != kcode.None {
		p.fail(slot, topic, &kcode.Refusal{Code: code})
		return
	}
	if part.EndIsLost() {
		p.fail(slot, topic, kcode.Refuse(kcode.StorageError,
			"All replicas have lost the active segment of partition %d of topic %s. "+
				"Restore the file on one node, or copy the partition's intact records and then delete its records.",
			slot.Partition, topic.Name))
		return
	}
	settings := p.b.settings.of(p.image, topic)
	id := topic.Partitions[slot.Partition].Shard
	if refused := p.enough(id, group, settings, topic); refused != nil {
		p.fail(slot, topic, refused)
		return
	}
	rules := batchRules{settings: settings, version: p.version, now: p.now, transaction: p.transactionRule(part, group)}
	batches, refused := rules.check(records)
	if refused == nil {
		refused = p.verifyGateway(topic.Name, batches)
	}
	if refused == nil {
		refused = p.validateSchemas(topic.Name, settings, batches)
	}
	if refused != nil {
		p.fail(slot, topic, refused)
		return
	}
	if refused := p.checkCopies(group, part.Key(), batches); refused != nil {
		p.fail(slot, topic, refused)
		return
	}
	if refused := p.checkDisks(id, group, part.Key(), batches); refused != nil {
		p.fail(slot, topic, refused)
		return
	}
	s := produceSlot{topic: i, partition: j, logAppendTime: -1}
	if settings.LogAppendTime {
		s.logAppendTime = p.now
	}
	p.auditCommands(topic.Name, batches)
	p.b.metrics.producedBytes.Add(len(batches))
	p.b.metrics.recompressed.Add(rules.recompressed)
	p.add(id, group, part, partition.Append{Key: part.Key(), Batches: batches, Coordinator: p.within.news(part)}, s)
}

// add puts an item into its shard's entry; a full entry is proposed at once, which keeps the order.
func (p *produce) add(id meta.ShardID, group *shard.Group, part *partition.Partition, item partition.Append, slot produceSlot) {
	e := p.groups[id]
	if e == nil {
		e = &shardEntry{group: group}
		p.groups[id] = e
		p.order = append(p.order, e)
	}
	if e.bytes > 0 && e.bytes+len(item.Batches) > entryBytesMax {
		p.propose(e)
	}
	if len(item.Batches) > e.most {
		e.largest, e.most = part, len(item.Batches)
	}
	e.items, e.slots, e.bytes = append(e.items, item), append(e.slots, slot), e.bytes+len(item.Batches)
}

func (p *produce) proposeAll() {
	for _, e := range p.order {
		p.propose(e)
	}
	p.groups, p.order = nil, nil
}

// propose gives one entry to Raft and empties it.
func (p *produce) propose(e *shardEntry) {
	if len(e.items) == 0 {
		return
	}
	p.b.metrics.producedBatch.Add(len(e.items))
	entry, began := e.encode(p.image.Level()), time.Now()
	propose := e.group.ProposeFor
	if p.occasional {
		propose = e.group.ProposeOccasional
	}
	future := propose(p.ctx, shard.Flow(p.conn.ID), entry)
	p.waited += time.Since(began)
	p.waits = append(p.waits, produceWait{future: future, slots: e.slots})
	*e = shardEntry{group: e.group}
}

// enough refuses a write with acks=all while min.insync.replicas is not met. What is answered is always on a majority, so it is looked at only where more
// than that is asked for.
func (p *produce) enough(id meta.ShardID, g *shard.Group, settings *meta.TopicSettings, topic *meta.Topic) *kcode.Refusal {
	want, have := settings.MinInsyncReplicas, int(topic.ReplicationFactor)
	if p.req.Acks != -1 || want <= have/2+1 {
		return nil
	}
	if want > have {
		return kcode.Refuse(kcode.NotEnoughReplicas,
			"min.insync.replicas is %d, and the topic has %d replicas: lower min.insync.replicas, or add replicas",
			want, have)
	}
	if synced := p.inSync(id, g); synced < want {
		return kcode.Refuse(kcode.NotEnoughReplicas, "min.insync.replicas is %d, and %d of %d replicas are in sync", want, synced, have)
	}
	return nil
}

// inSync returns how many members of a shard have what its leader has.
func (p *produce) inSync(id meta.ShardID, g *shard.Group) int {
	if n, ok := p.synced[id]; ok {
		return n
	}
	n := 0
	for _, r := range g.Replicas() {
		if r.Voter && r.InSync {
			n++
		}
	}
	if p.synced == nil {
		p.synced = make(map[meta.ShardID]int)
	}
	p.synced[id] = n
	return n
}

// fail answers one partition with an error.
func (p *produce) fail(slot *kmsg.ProduceResponseTopicPartition, topic *meta.Topic, why *kcode.Refusal) {
	slot.BaseOffset, slot.LogAppendTime, slot.LogStartOffset = -1, -1, -1
	why.Put(&slot.ErrorCode, &slot.ErrorMessage)
	for _, r := range why.Records {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		if e.RelativeOffset = r.Index; r.Message != "" { // clients then use the partition's message
			e.ErrorMessage = &r.Message
		}
		slot.ErrorRecords = append(slot.ErrorRecords, e)
	}
	if why.Code == kcode.NotLeaderOrFollower && p.version >= 10 && topic != nil && int(slot.Partition) < len(topic.Partitions) {
		p.misdirected = append(p.misdirected, misdirected{slot, &topic.Partitions[slot.Partition]})
	}
	p.b.metrics.failed("Produce", why.Code)
}

// refused says whether anything was refused so far.
func (p *produce) refused() bool {
	for i := range p.resp.Topics {
		for j := range p.resp.Topics[i].Partitions {
			if p.resp.Topics[i].Partitions[j].ErrorCode != kcode.None {
				return true
			}
		}
	}
	return false
}

// finish waits for the entries and answers the request.
func (p *produce) finish(ctx context.Context, deadline time.Time) kafka.Response {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for _, w := range p.waits {
		result, err := w.future.Wait(ctx)
		if err == nil {
			p.applied(w.slots, result)
			continue
		}
		code := errorCode(err)
		if ctx.Err() != nil && code == kcode.NotLeaderOrFollower {
			code = kcode.RequestTimedOut
		}
		for _, s := range w.slots {
			p.failApplied(s, &kcode.Refusal{Code: code})
		}
	}
	p.nameLeaders(ctx)
	return p.resp
}

// applied answers the partitions of one entry by what applying it decided.
func (p *produce) applied(slots []produceSlot, result any) {
	results, ok := result.([]partition.AppendResult)
	if err, failed := result.(error); failed {
		for _, s := range slots {
			p.failApplied(s, &kcode.Refusal{Code: errorCode(err), Message: err.Error()})
		}
		return
	}
	if !ok || len(results) != len(slots) {
		panic("BUG: applying a Raft entry did not return one append result per partition")
	}
	for i, s := range slots {
		slot := &p.resp.Topics[s.topic].Partitions[s.partition]
		if results[i].Err != nil {
			p.failApplied(s, &kcode.Refusal{Code: errorCode(results[i].Err), Message: results[i].Err.Error()})
			continue
		}
		slot.BaseOffset, slot.LogStartOffset, slot.LogAppendTime = results[i].Base, results[i].LogStart, s.logAppendTime
	}
}

func (p *produce) failApplied(s produceSlot, why *kcode.Refusal) {
	out := &p.resp.Topics[s.topic]
	topic, _ := p.b.topic(out.Topic, out.TopicID)
	p.fail(&out.Partitions[s.partition], topic, why)
}

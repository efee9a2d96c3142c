package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/share"
)

// ShareFetch (78), versions 1 and 2: a member of a share group gets records that no other member has (KIP-932), and says what has become of those before. The answer waits until there are
// min_bytes, max_wait at most. Nobody has the records meanwhile. From 2 on it can ask for no more records than it names (KIP-1206), and prolong
// its locks (KIP-1222).
func init() {
	registerSince(meta.LevelShares, 78, 1, 2, needs{{toRead, theGroupID}}, (*Broker).handleShareFetch)
}

// shareRecordsDefault is how many records a member gets that does not say how many it wants.
const shareRecordsDefault = 500

// shareFetch is one ShareFetch request at work, within its Reply.
type shareFetch struct {
	b        *Broker
	r        *kafka.Request
	req      *kmsg.ShareFetchRequest
	of       shareMember
	settings shareSettings
	session  *shareSession
	acks     []sharedAcks
	topics   map[meta.TopicID]int // place in resp
	found    int                  // records
	resp     *kmsg.ShareFetchResponse
}

func (b *Broker) handleShareFetch(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.ShareFetchRequest)
	return func(ctx context.Context) kafka.Response {
		f := &shareFetch{b: b, r: r, req: req, topics: map[meta.TopicID]int{}, resp: kmsg.NewPtrShareFetchResponse()}
		of, refused := refuseMember(req.GroupID, req.MemberID)
		if f.of = of; refused == nil {
			refused = f.serve(ctx)
		}
		refused.Put(&f.resp.ErrorCode, &f.resp.ErrorMessage)
		return f.resp
	}
}

func (f *shareFetch) serve(ctx context.Context) *kcode.Refusal {
	if f.req.IsRenewAck && (f.req.MaxBytes != 0 || f.req.MinBytes != 0 || f.req.MaxRecords != 0 || f.req.MaxWaitMillis != 0) {
		return kcode.Refuse(kcode.InvalidRequest, "A request that renews locks fetches nothing: its limits must be 0.")
	}
	f.settings = f.b.shareSettings(f.of.group)
	f.resp.AcquisitionLockTimeoutMillis = int32(f.settings.Lock.Milliseconds())
	f.acks = fetchedAcks(f.req)
	added, refused := f.enter(ctx)
	if refused != nil {
		return refused
	}
	shares := f.b.shares()
	shares.acknowledge(ctx, f.r, f.of, f.req.IsRenewAck, f.acks)
	if f.req.ShareSessionEpoch == sessionEpochFinal {
		f.session.mu.Unlock()
		shares.close(f.of, f.r.Conn)
	} else {
		defer f.session.mu.Unlock()
		f.confirm(ctx, added)
		f.collect(ctx)
	}
	shares.await(ctx, f.acks)
	f.putAcks()
	f.putEndpoints()
	return nil
}

// enter finds or makes the session, and leaves it locked.
func (f *shareFetch) enter(ctx context.Context) (added []sharedKey, refused *kcode.Refusal) {
	code := kcode.None
	if f.req.ShareSessionEpoch == sessionEpochInitial {
		if len(f.acks) > 0 {
			return nil, kcode.Refuse(kcode.InvalidRequest, "The first request of a share session cannot acknowledge records.")
		}
		f.session, code = f.b.shares().open(ctx, f.r.Conn, f.of)
	} else {
		f.session, code = f.b.shares().next(f.of, f.req.ShareSessionEpoch)
	}
	if code != kcode.None {
		return nil, &kcode.Refusal{Code: code}
	}
	added, ok := f.session.update(f.req)
	if !ok {
		f.session.mu.Unlock()
		f.b.shares().close(f.of, f.r.Conn)
		return nil, kcode.Refuse(kcode.InvalidRequest, "A share session has no more than %d partitions.", shareSessionPartitionsMax)
	}
	return added, nil
}

// fetchedAcks returns the acknowledgements that come with a fetch.
func fetchedAcks(req *kmsg.ShareFetchRequest) (list []sharedAcks) {
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			a := sharedAcks{key: sharedKey{t.TopicID, p.Partition}}
			for _, b := range p.AcknowledgementBatches {
				a.acks = append(a.acks, share.Ack{Range: share.Range{First: b.FirstOffset, Last: b.LastOffset}, Types: b.AcknowledgeTypes})
			}
			if len(a.acks) > 0 {
				list = append(list, a)
			}
		}
	}
	return list
}

// confirm looks whether the group was reset in partitions that the member begins to read.
func (f *shareFetch) confirm(ctx context.Context, added []sharedKey) {
	for _, key := range added {
		if topic := f.b.ctl.Image().TopicByID(key.topic); topic != nil {
			if p, code := f.b.shares().deliver(ctx, f.of.group, topic, key.index); code == kcode.None {
				p.confirm(ctx)
			}
		}
	}
}

// collect waits until there is something to answer, or the time is over.
func (f *shareFetch) collect(ctx context.Context) {
	if f.req.IsRenewAck {
		return // what is fetched meanwhile would use up the new locks
	}
	timer := time.NewTimer(min(milliseconds(f.req.MaxWaitMillis), fetchWaitMax))
	defer timer.Stop()
	for late := false; ; {
		w := f.waiters(ctx, timer.C)
		if late || f.enough(ctx) {
			f.claimAll(ctx)
		}
		if late || f.found > 0 || len(f.resp.Topics) > 0 || len(f.acks) > 0 || len(f.session.reads) == 0 {
			return
		}
		if late = !w.wait(); late && w.ended() {
			return // nobody would get what is claimed
		}
	}
}

// enough tells whether min_bytes are there, or an error that does not wait.
func (f *shareFetch) enough(ctx context.Context) bool {
	left := min(int64(f.req.MinBytes), f.room())
	for i := 0; i < len(f.session.reads) && left > 1; i++ {
		key := f.session.reads[i]
		topic := f.b.ctl.Image().TopicByID(key.topic)
		if topic == nil {
			return true
		}
		p, code := f.b.shares().deliver(ctx, f.of.group, topic, key.index)
		if code != kcode.None {
			return true
		}
		left -= p.waiting(f.settings)
	}
	return left <= 1 // claiming finds out about a single one
}

// room is how many bytes an answer has at most.
func (f *shareFetch) room() int64 {
	room := min(int64(fetchBytesMax), f.r.Conn.AnswerBytes(), f.b.quotas.answerBytes(f.r))
	if f.req.MaxBytes > 0 {
		room = min(room, int64(f.req.MaxBytes))
	}
	return room
}

// waiters are the channels of which the first ends the waiting. They are taken before the state is looked at.
func (f *shareFetch) waiters(ctx context.Context, timeout <-chan time.Time) *waiters {
	w := &waiters{timeout: timeout, done: ctx.Done(), stopping: f.r.Conn.Stopping()}
	for _, key := range f.session.reads {
		topic := f.b.ctl.Image().TopicByID(key.topic)
		if topic == nil {
			continue
		}
		if p, code := f.b.shares().deliver(ctx, f.of.group, topic, key.index); code == kcode.None {
			w.changes = append(w.changes, p.log.part.Waiter(), p.changes())
		}
	}
	return w
}

// claimAll takes records of the session's partitions until it has enough.
func (f *shareFetch) claimAll(ctx context.Context) {
	defer f.b.quotas.working(f.r.Conn)()
	left, room := int(f.req.MaxRecords), f.room()
	if left <= 0 {
		left = shareRecordsDefault
	}
	reads := f.session.reads
	for i := range reads {
		key := reads[(f.session.first+i)%len(reads)]
		n, bytes, full := f.claim(ctx, key, left, room)
		if full && n == 0 { // it comes first next time, or the smaller batches of other partitions could starve it
			f.session.first = (f.session.first + i) % len(reads)
			return
		}
		if left, room = left-n, room-bytes; left <= 0 || room <= 0 || full {
			f.session.first = (f.session.first + i + 1) % len(reads)
			return
		}
	}
}

// claim takes records of one partition into the answer. It returns their number and size, and whether a further batch
// did not fit.
func (f *shareFetch) claim(ctx context.Context, key sharedKey, records int, bytes int64) (int, int64, bool) {
	topic, code := f.b.topic("", key.topic)
	if code == kcode.None && !f.b.may(f.r, toRead, kmsg.ACLResourceTypeTopic, topic.Name) {
		code = kcode.TopicAuthorizationFailed
	}
	var got shared
	if code == kcode.None {
		var p *sharePartition
		if p, code = f.b.shares().deliver(ctx, f.of.group, topic, key.index); code == kcode.None {
			got, code = p.claim(share.Claim{Member: f.of.member, Records: records, Whole: f.req.ShareAcquireMode == 0}, bytes, f.found == 0, f.settings)
			f.b.shares().note(f.session, p, got.got)
		}
	}
	if code == kcode.None && len(got.got) == 0 {
		return 0, 0, got.full
	}
	out := f.partition(key)
	out.ErrorCode = code
	if len(got.records) > 0 {
		out.Records = got.records
	}
	out.CurrentLeader.LeaderID, out.CurrentLeader.LeaderEpoch = f.b.sharedLeader(key, code)
	f.b.metrics.failed("ShareFetch", code)
	n := 0
	for _, b := range got.got {
		a := kmsg.NewShareFetchResponseTopicPartitionAcquiredRecord()
		a.FirstOffset, a.LastOffset, a.DeliveryCount = b.First, b.Last, b.Count
		out.AcquiredRecords = append(out.AcquiredRecords, a)
		records := int(b.Last - b.First + 1)
		if n += records; b.Count > 1 {
			f.b.shares().metrics.redelivered.Add(records)
		}
	}
	f.found += n
	f.b.shares().metrics.delivered.Add(n)
	f.b.metrics.fetchedBytes.Add(len(got.records))
	return n, int64(len(got.records)), got.full
}

// partition returns the answer for a partition.
func (f *shareFetch) partition(key sharedKey) *kmsg.ShareFetchResponseTopicPartition {
	at, ok := f.topics[key.topic]
	if !ok {
		at = len(f.resp.Topics)
		f.topics[key.topic] = at
		t := kmsg.NewShareFetchResponseTopic()
		t.TopicID = key.topic
		f.resp.Topics = append(f.resp.Topics, t)
	}
	t := &f.resp.Topics[at]
	for i := range t.Partitions {
		if t.Partitions[i].Partition == key.index {
			return &t.Partitions[i]
		}
	}
	p := kmsg.NewShareFetchResponseTopicPartition()
	p.Partition, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = key.index, -1, -1
	p.Records = []byte{} // kmsg encodes nil as null, which Kafka's schema forbids here
	t.Partitions = append(t.Partitions, p)
	return &t.Partitions[len(t.Partitions)-1]
}

// putAcks tells what became of the acknowledgements: a partition that is there without an error has them.
func (f *shareFetch) putAcks() {
	for i := range f.acks {
		f.partition(f.acks[i].key).AcknowledgeErrorCode = f.acks[i].code
		f.b.metrics.failed("ShareAcknowledge", f.acks[i].code)
	}
}

func (f *shareFetch) putEndpoints() {
	leaders := map[int32]bool{}
	for _, t := range f.resp.Topics {
		for _, p := range t.Partitions {
			leaders[p.CurrentLeader.LeaderID] = true
		}
	}
	f.resp.NodeEndpoints = f.b.sharedEndpoints(f.r.Conn.ListenerName, leaders)
}

package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/coordinator"
	"sluice/core/group"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// OffsetFetch (9), versions 0 to 10: a group's committed positions. From 2 on also all of them, from 7 on only stable ones on demand
// (KIP-447), from 8 on for many groups at once (KIP-709), from 9 on by a member with its epoch, from 10 on by topic id (KIP-848). Answered only
// by a coordinator that has just verified that it is it: a committed offset never goes back.
func init() {
	register(9, 0, 10, needs{{toDescribe, fetchedGroups}, {toDescribe, fetchedTopics}}, (*Broker).handleOffsetFetch)
}

var (
	fetchedGroups = resources{Kind: kmsg.ACLResourceTypeGroup, Field: "Groups", Since: 8, Older: "Group"}
	fetchedTopics = resources{
		Kind: kmsg.ACLResourceTypeTopic, Field: "Groups.Topics", Since: 8, Older: "Topics", Listed: true,
	}
)

func (b *Broker) handleOffsetFetch(ctx context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.OffsetFetchRequest)
	if r.Version < 8 {
		f := b.askOffsets(ctx, oneGroup(r.Version, req), req.RequireStable)
		return func(ctx context.Context) kafka.Response { return oneGroupResponse(r.Version, req, f.wait(ctx)) }
	}
	fetches := make([]*offsetFetch, len(req.Groups))
	for i := range req.Groups {
		fetches[i] = b.askOffsets(ctx, &req.Groups[i], req.RequireStable)
	}
	return func(ctx context.Context) kafka.Response {
		resp := kmsg.NewPtrOffsetFetchResponse()
		for _, f := range fetches {
			g := f.wait(ctx)
			if r.Version >= 10 && f.req.Topics == nil {
				g.Topics = withIDs(g.Topics)
			}
			resp.Groups = append(resp.Groups, g)
		}
		return resp
	}
}

// oneGroup is a request before version 8 as one of its groups since.
func oneGroup(version int16, req *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchRequestGroup {
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = req.Group
	if version < 2 || req.Topics != nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, t := range req.Topics {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.Topic, topic.Partitions = t.Topic, t.Partitions
		g.Topics = append(g.Topics, topic)
	}
	return &g
}

// oneGroupResponse is the answer in the shape before version 8. Before version 2 there is no place for a code but with the partitions.
func oneGroupResponse(version int16, req *kmsg.OffsetFetchRequest, g kmsg.OffsetFetchResponseGroup) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.ErrorCode = g.ErrorCode
	if g.ErrorCode != kcode.None && version < 2 {
		g.Topics = refusedTopics(req, g.ErrorCode)
	}
	for _, t := range g.Topics {
		topic := kmsg.NewOffsetFetchResponseTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			partition := kmsg.NewOffsetFetchResponseTopicPartition()
			partition.Partition, partition.Offset, partition.LeaderEpoch = p.Partition, p.Offset, p.LeaderEpoch
			partition.Metadata, partition.ErrorCode = p.Metadata, p.ErrorCode
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

func refusedTopics(req *kmsg.OffsetFetchRequest, code int16) []kmsg.OffsetFetchResponseGroupTopic {
	var topics []kmsg.OffsetFetchResponseGroupTopic
	for _, t := range req.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic = t.Topic
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, fetchedPartition(p, nothingCommitted, code))
		}
		topics = append(topics, topic)
	}
	return topics
}

// nothingCommitted is the answer where there is no offset.
var nothingCommitted = group.Offset{Offset: -1, LeaderEpoch: -1}

// offsetFetch is the request for one group's offsets.
type offsetFetch struct {
	b       *Broker
	req     *kmsg.OffsetFetchRequestGroup
	topics  []*meta.Topic // to each topic of the request; nil: there is none
	request *coordinator.Request
}

// askOffsets asks the group's coordinator. Topics named by an id that does not exist are not asked for.
func (b *Broker) askOffsets(ctx context.Context, req *kmsg.OffsetFetchRequestGroup, stable bool) *offsetFetch {
	f := &offsetFetch{b: b, req: req, topics: make([]*meta.Topic, len(req.Topics))}
	var partitions []group.Partition
	for i, t := range req.Topics {
		f.topics[i], _ = b.topic(t.Topic, meta.TopicID(t.TopicID))
		name := f.name(i)
		if name == "" {
			continue
		}
		for _, p := range t.Partitions {
			partitions = append(partitions, group.Partition{Topic: name, Index: p})
		}
	}
	f.request = b.groups().Ask(ctx, req.Group, func(t coordinator.Ticket) group.Event {
		return group.FetchOffsets{
			Ticket: t, Group: req.Group, All: req.Topics == nil, Partitions: partitions, Stable: stable, MemberID: text(req.MemberID), Epoch: req.MemberEpoch,
		}
	})
	return f
}

// name returns the name of the topic that the request has at i; empty when it is known by an id only, and nobody has that.
func (f *offsetFetch) name(i int) string {
	if f.topics[i] != nil {
		return f.topics[i].Name
	}
	return f.req.Topics[i].Topic
}

func (f *offsetFetch) wait(ctx context.Context) kmsg.OffsetFetchResponseGroup {
	g := kmsg.NewOffsetFetchResponseGroup()
	g.Group = f.req.Group
	a, err := f.request.WaitVerified(ctx)
	if err != nil {
		g.ErrorCode = errorCode(err)
		return g
	}
	fetched := a.(group.FetchOffsetsResponse)
	if g.ErrorCode = fetched.Code; g.ErrorCode != kcode.None {
		return g
	}
	if g.ErrorCode = f.dropDeleted(ctx, fetched); g.ErrorCode != kcode.None {
		return g
	}
	if g.ErrorCode = f.rewindTruncated(fetched); g.ErrorCode != kcode.None {
		return g
	}
	if f.req.Topics == nil {
		g.Topics = f.everything(fetched)
	} else {
		g.Topics = f.asked(fetched)
	}
	return g
}

// asked lays the offsets beside the request's partitions.
func (f *offsetFetch) asked(a group.FetchOffsetsResponse) []kmsg.OffsetFetchResponseGroupTopic {
	next := 0
	topics := make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(f.req.Topics))
	for i, t := range f.req.Topics {
		topic := kmsg.NewOffsetFetchResponseGroupTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			if f.name(i) == "" {
				topic.Partitions = append(topic.Partitions, fetchedPartition(p, nothingCommitted, kcode.UnknownTopicID))
				continue
			}
			topic.Partitions = append(topic.Partitions, fetchedPartition(p, a.Offsets[next], stability(a, next)))
			next++
		}
		topics = append(topics, topic)
	}
	return topics
}

// everything returns all offsets of the group by topic, as they come: in order. Those of a topic that was deleted are left out.
func (f *offsetFetch) everything(a group.FetchOffsetsResponse) []kmsg.OffsetFetchResponseGroupTopic {
	topics := []kmsg.OffsetFetchResponseGroupTopic{}
	image := f.b.ctl.Image()
	for i, p := range a.Partitions {
		known := image.Topic(p.Topic)
		o := a.Offsets[i]
		if o == nothingCommitted && stability(a, i) == kcode.None {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Topic != p.Topic {
			topic := kmsg.NewOffsetFetchResponseGroupTopic()
			topic.Topic = p.Topic
			if known != nil {
				topic.TopicID = known.ID
			}
			topics = append(topics, topic)
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, fetchedPartition(p.Index, o, stability(a, i)))
	}
	return topics
}

// stability is the code of an offset that an open transaction is about to replace, where the client asked for stable ones: it comes again.
func stability(a group.FetchOffsetsResponse, i int) int16 {
	if a.Unstable != nil && a.Unstable[i] {
		return kcode.UnstableOffsetCommit
	}
	return kcode.None
}

// withIDs leaves out topics that have no id, which version 10 has no other name for.
func withIDs(topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseGroupTopic {
	kept := topics[:0]
	for _, t := range topics {
		if t.TopicID != [16]byte{} {
			kept = append(kept, t)
		}
	}
	return kept
}

// offsetCatchUpTimeout limits the wait for current metadata. It is below the request timeouts of clients.
const offsetCatchUpTimeout = 5 * time.Second

// dropDeleted replaces the offsets of deleted or recreated topics, which the coordinator removes only later, with
// nothingCommitted. It first confirms that the node's metadata is current: a consumer that wrongly gets no offset
// resets its position.
func (f *offsetFetch) dropDeleted(ctx context.Context, a group.FetchOffsetsResponse) (code int16) {
	current := false
	for i, p := range a.Partitions {
		deleted := func() bool { return !f.b.topicExists(p.Topic, a.Offsets[i].TopicID) }
		if a.Offsets[i].CommitMs < 0 || !deleted() { // nothing is committed, or the topic is there
			continue
		}
		if !current {
			ctx, cancel := context.WithTimeout(ctx, offsetCatchUpTimeout)
			current = f.b.ctl.CatchUp(ctx) == nil
			cancel()
		}
		if !current {
			return kcode.CoordinatorLoadInProgress
		}
		if deleted() {
			a.Offsets[i] = nothingCommitted
		}
	}
	return kcode.None
}

// rewindTruncated moves offsets back that were committed before a recovery or a rescue truncated their partition below
// them. The group would otherwise skip the new records that reuse those offsets.
func (f *offsetFetch) rewindTruncated(a group.FetchOffsetsResponse) (code int16) {
	image := f.b.ctl.Image()
	checked := make(map[meta.ShardID]bool)
	for i, at := range a.Partitions {
		o, topic := &a.Offsets[i], image.Topic(at.Topic)
		if topic == nil || o.Offset <= 0 {
			continue
		}
		p := image.Partition(topic.ID, at.Index)
		if p != nil && !checked[p.Shard] {
			checked[p.Shard] = true
			_, term, led := f.b.ctl.LeaderOf(p.Shard)
			if _, unreported := image.RescuedIn(p.Shard, term); led && unreported {
				return kcode.CoordinatorLoadInProgress
			}
		}
		if offset := p.Resume(o.Offset, o.Truncation); offset != o.Offset {
			o.Offset, o.LeaderEpoch = offset, -1
		}
	}
	return kcode.None
}

func fetchedPartition(index int32, o group.Offset, code int16) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
	p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = index, o.Offset, o.LeaderEpoch, &o.Metadata, code
	return p
}

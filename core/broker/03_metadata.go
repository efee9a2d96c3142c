package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/kafka"
	"sluice/core/kafka/kcode"
	"sluice/core/meta"
)

// Metadata (3), versions 0 to 13.
//
// Answered from this node's image, without asking anybody, except for leaders, of which this node may know more by its own replicas. A topic that does not exist is
// created when the request allows it (always before v4) and the cluster does; the answer then waits until its leaders serve it, so that the client can go on at once.
// It also waits for elections of leaders of the topics that are named. Nodes whose process has just ended are not listed: clients would ask them next.
// KIP-430 (v8 to 10): authorized operations; without ACLs everybody may do everything. KIP-516 (v10): topic ids, from v12 on also to ask by.
func init() { register(3, 0, 13, needs{{toDescribe, shownTopics}}, (*Broker).handleMetadata) }

// shownTopics are the topics of a request whose answer shows the nodes too.
var shownTopics = resources{Kind: kmsg.ACLResourceTypeTopic, Field: "Topics", Listed: true, Optional: true}

const (
	// autoCreateTimeout bounds how long an answer waits for a topic that it creates; the client is told to come back afterwards.
	autoCreateTimeout = 10 * time.Second
	// autoCreateMax bounds how many topics one request creates.
	// Limit: Topics that one request creates automatically.
	autoCreateMax = 1000

	operationsUnknown = -1 << 31
	// Bits of Kafka's AclOperation that a topic and the cluster know.
	topicOperations   = 1<<3 | 1<<4 | 1<<5 | 1<<6 | 1<<7 | 1<<8 | 1<<10 | 1<<11
	clusterOperations = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12
)

func (b *Broker) handleMetadata(_ context.Context, r *kafka.Request) kafka.Reply {
	req := r.Body.(*kmsg.MetadataRequest)
	return func(ctx context.Context) kafka.Response {
		m := &metadata{b: b, request: r, req: req, version: r.Version, resp: kmsg.NewPtrMetadataResponse()}
		if m.version < 4 || req.AllowAutoTopicCreation {
			m.create(ctx)
		}
		m.awaitLeaders(ctx)
		m.image = b.ctl.Image()
		m.views = views{b: b, image: m.image}
		defer b.quotas.working(r.Conn)()
		m.answer()
		return m.resp
	}
}

type metadata struct {
	b       *Broker
	req     *kmsg.MetadataRequest
	version int16
	request *kafka.Request
	image   *meta.Image
	views   views
	resp    *kmsg.MetadataResponse
	refused map[string]int16 // topics that could not be created
	// elsewhere are nodes without the listener that the client came through.
	elsewhere []meta.NodeID
}

// all says whether the request asks for every topic.
func (m *metadata) all() bool {
	return m.req.Topics == nil || m.version == 0 && len(m.req.Topics) == 0
}

// create makes the topics that are asked for by name and do not exist.
func (m *metadata) create(ctx context.Context) {
	image := m.b.ctl.Image()
	var names []string
	for i := range m.req.Topics {
		name := m.req.Topics[i].Topic
		if name != nil && image.Topic(*name) == nil && meta.ValidateTopicName(*name) == nil && len(names) < autoCreateMax {
			names = append(names, *name)
		}
	}
	if len(names) > 0 && m.b.autoCreates(image) {
		slices.Sort(names)
		names = slices.Compact(names)
		m.b.quotas.mutate(ctx, m.request, []int{len(names) * int(m.b.ctl.Defaults().NumPartitions)}, false)
		m.refused = m.b.autoCreate(ctx, names)
		m.noteCreated(names)
	}
}

// noteCreated puts the topics that came to be into the audit log.
func (m *metadata) noteCreated(names []string) {
	for _, name := range names {
		if _, refused := m.refused[name]; !refused {
			a := acl.Access{Principal: m.request.Principal, Host: m.request.Conn.Host(), Operation: toCreate, Kind: kmsg.ACLResourceTypeTopic, Name: name}
			m.b.record(a, m.request.ClientID, "Metadata", true)
		}
	}
}

// awaitLeaders waits while a topic that is asked for elects leaders. Who asks for all topics wants to see how they are.
func (m *metadata) awaitLeaders(ctx context.Context) {
	m.b.ctl.Groups().AwaitGone(ctx)
	if m.all() {
		return
	}
	image, shards := m.b.ctl.Image(), make(map[meta.ShardID]bool)
	for i := range m.req.Topics {
		t := image.TopicByID(meta.TopicID(m.req.Topics[i].TopicID))
		if name := m.req.Topics[i].Topic; name != nil && !m.byID(&m.req.Topics[i]) {
			t = image.Topic(*name)
		}
		if t == nil {
			continue
		}
		for _, p := range t.Partitions {
			shards[p.Shard] = true
		}
	}
	for id := range shards {
		m.b.missLeader(image, id) // of all before one is waited for: together they take no longer
	}
	for id := range shards {
		m.b.awaitLeader(ctx, id)
	}
}

func (m *metadata) answer() {
	m.nodes()
	m.resp.ClusterID = kmsg.StringPtr(m.image.ClusterID())
	m.resp.ControllerID = int32(m.b.controllerID())
	m.resp.AuthorizedOperations = operationsUnknown
	if m.req.IncludeClusterAuthorizedOperations {
		m.resp.AuthorizedOperations = m.b.operations(m.request, clusterOperations, kmsg.ACLResourceTypeCluster, clusterName)
	}
	m.resp.Topics = []kmsg.MetadataResponseTopic{}
	if m.all() {
		for t := range m.image.Topics() {
			m.topic(t)
		}
		return
	}
	for i := range m.req.Topics {
		m.asked(&m.req.Topics[i])
	}
}

// nodes lists the nodes that can be reached.
func (m *metadata) nodes() {
	for _, n := range m.b.listedNodes(m.image) {
		at, ok := m.b.endpoint(&n, m.request.Conn.ListenerName)
		if !ok {
			m.elsewhere = append(m.elsewhere, n.ID)
			continue
		}
		out := kmsg.NewMetadataResponseBroker()
		out.NodeID, out.Host, out.Port, out.Rack = int32(n.ID), at.host, at.port, rack(n)
		m.resp.Brokers = append(m.resp.Brokers, out)
	}
}

// byID reports whether a topic is requested by its id. Its name is then null, or empty as the Java client sends it.
func (m *metadata) byID(in *kmsg.MetadataRequestTopic) bool {
	return m.version >= 12 && (in.Topic == nil || *in.Topic == "" && in.TopicID != [16]byte{})
}

// asked answers for one topic of the request.
func (m *metadata) asked(in *kmsg.MetadataRequestTopic) {
	id := meta.TopicID(in.TopicID)
	switch {
	case m.byID(in):
		if t := m.image.TopicByID(id); t != nil {
			m.topic(t)
			return
		}
		m.missing(nil, id, kcode.UnknownTopicID)
	case in.Topic == nil:
		m.missing(kmsg.StringPtr(""), id, kcode.InvalidRequest)
	case meta.ValidateTopicName(*in.Topic) != nil:
		m.missing(in.Topic, meta.TopicID{}, kcode.InvalidTopic)
	default:
		m.named(*in.Topic)
	}
}

func (m *metadata) named(name string) {
	if t := m.image.Topic(name); t != nil {
		m.topic(t)
		return
	}
	code := kcode.UnknownTopicOrPartition
	if refused, ok := m.refused[name]; ok {
		code = refused
	}
	m.missing(&name, meta.TopicID{}, code)
}

// missing answers for a topic that there is not.
func (m *metadata) missing(name *string, id meta.TopicID, code int16) {
	out := kmsg.NewMetadataResponseTopic()
	out.ErrorCode, out.Topic, out.TopicID, out.AuthorizedOperations = code, name, id, operationsUnknown
	out.Partitions = []kmsg.MetadataResponseTopicPartition{}
	m.resp.Topics = append(m.resp.Topics, out)
	m.b.metrics.failed("Metadata", code)
}

func (m *metadata) topic(t *meta.Topic) {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.IsInternal, out.AuthorizedOperations = kmsg.StringPtr(t.Name), t.ID, t.Internal, operationsUnknown
	if m.req.IncludeTopicAuthorizedOperations {
		out.AuthorizedOperations = m.b.operations(m.request, topicOperations, kmsg.ACLResourceTypeTopic, t.Name)
	}
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i := range t.Partitions {
		out.Partitions[i] = m.partition(&t.Partitions[i])
	}
	m.resp.Topics = append(m.resp.Topics, out)
}

func (m *metadata) partition(p *meta.Partition) kmsg.MetadataResponseTopicPartition {
	v := m.views.of(p)
	out := kmsg.NewMetadataResponseTopicPartition()
	out.Partition, out.Leader, out.LeaderEpoch = p.Index, int32(v.leader), v.epoch
	out.Replicas, out.ISR, out.OfflineReplicas = v.replicas, v.isr, v.offline
	switch {
	case v.leader == meta.NoNode:
		out.ErrorCode = kcode.LeaderNotAvailable
	case slices.Contains(m.elsewhere, v.leader):
		out.Leader, out.ErrorCode = int32(meta.NoNode), kcode.ListenerNotFound
	}
	return out
}

// partitionView is what clients are told about a partition; the slices belong to the response and may be shared within it.
type partitionView struct {
	leader                 meta.NodeID // NoNode when there is none that clients can reach
	epoch                  int32
	replicas, isr, offline []int32
}

// views are the partitions of one answer. What lies in one shard has its leader and its replicas in common: they are looked up once, since
// an answer may name ten thousand partitions, and agree within the answer.
type views struct {
	b       *Broker
	image   *meta.Image
	byShard map[meta.ShardID]partitionView // with an epoch base of 0
}

func (v *views) of(p *meta.Partition) partitionView {
	if p.Move != nil || p.Unled {
		return v.b.view(v.image, p)
	}
	s, ok := v.byShard[p.Shard]
	if !ok {
		s = v.b.view(v.image, &meta.Partition{Shard: p.Shard})
		if v.byShard == nil {
			v.byShard = make(map[meta.ShardID]partitionView)
		}
		v.byShard[p.Shard] = s
	}
	s.epoch += p.EpochBase
	return s
}

// view puts together what this node knows about a partition.
func (b *Broker) view(image *meta.Image, p *meta.Partition) partitionView {
	leader, epoch := b.leader(p)
	v := partitionView{leader: leader, epoch: epoch, replicas: []int32{}, isr: []int32{}, offline: []int32{}}
	if !b.reachable(image, leader) {
		v.leader = meta.NoNode
	}
	for _, voter := range replicasOf(image, p) {
		v.replicas = append(v.replicas, int32(voter.Node))
		if n, ok := image.Node(voter.Node); !ok || n.Fenced || n.Incarnation != voter.Incarnation {
			v.offline = append(v.offline, int32(voter.Node))
		}
	}
	for _, id := range b.ctl.ISR(p.Shard) {
		v.isr = append(v.isr, int32(id))
		if !slices.Contains(v.replicas, int32(id)) { // it leaves, and is still needed
			v.replicas = append(v.replicas, int32(id))
		}
	}
	return v
}

// reachable tells whether clients can be sent to a node.
func (b *Broker) reachable(image *meta.Image, id meta.NodeID) bool {
	n, ok := image.Node(id)
	return ok && (!n.Fenced || id == b.self()) && !b.ctl.Groups().GaveUp(n.Server())
}

// controllerID returns a node that takes administrative requests: the metadata's leader, or this node, which passes them on.
func (b *Broker) controllerID() meta.NodeID {
	if id, ok := b.ctl.Leader(); ok {
		return id
	}
	return b.self()
}

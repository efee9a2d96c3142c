package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/systopic"
)

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int
}

func (p topicPartition) String() string { return fmt.Sprintf("%s, partition %d", p.topic, p.partition) }

func eachPartition(topics []Topic) iter.Seq2[topicPartition, *Partition] {
	return func(yield func(topicPartition, *Partition) bool) {
		for _, t := range topics {
			for i := range t.Partitions {
				if !yield(topicPartition{t.Name, i}, &t.Partitions[i]) {
					return
				}
			}
		}
	}
}

func partitionsOf(topics []Topic) (out []topicPartition) {
	for of := range eachPartition(topics) {
		out = append(out, of)
	}
	return out
}

// byTopic groups partitions as Kafka's requests do.
func byTopic(partitions []topicPartition) map[string][]int32 {
	out := map[string][]int32{}
	for _, p := range partitions {
		out[p.topic] = append(out[p.topic], int32(p.partition))
	}
	return out
}

// readTopics returns the topics to back up, without settings and ranges.
func (r *run) readTopics(ctx context.Context, c *cut) ([]Topic, error) {
	found, err := r.admin.Metadata(uncached(ctx))
	if err != nil {
		return nil, fmt.Errorf("read the cluster's topics: %w", err)
	}
	r.remember(found.Topics)
	for _, p := range found.Topics[systopic.Offsets].Partitions {
		if p.Leader < 0 { // ListGroups silently omits the groups of such a partition
			c.failed("the groups in "+systopic.Offsets, kerr.LeaderNotAvailable)
		}
	}
	var out []Topic
	for _, t := range found.Topics.Sorted() {
		switch {
		case systopic.IsState(t.Topic):
			c.states = append(c.states, t.Topic)
		case t.IsInternal || r.Exclude.topic(t.Topic):
		case len(t.Partitions) == 0:
			c.failed("topic "+t.Topic, cmp.Or(t.Err, errNoPartition))
		default:
			topic := Topic{Name: t.Topic, ID: hexID(t.ID), Partitions: make([]Partition, len(t.Partitions))}
			for _, p := range t.Partitions {
				topic.Replicas = max(topic.Replicas, len(p.Replicas))
			}
			out = append(out, topic)
		}
	}
	return out, nil
}

func hexID(id [16]byte) string { return fmt.Sprintf("%x", id) }

// unknownEnd marks a partition whose range could not be read.
const unknownEnd = -1

// readRanges reads the start offset and the high watermark of each partition.
func (r *run) readRanges(ctx context.Context, c *cut) {
	all := partitionsOf(c.topics)
	starts, ends := r.listOffsets(ctx, all, earliest, 0), r.listOffsets(ctx, all, latest, 0)
	for of, p := range eachPartition(c.topics) {
		*p = Partition{Start: starts[of].offset, End: ends[of].offset, Epoch: -1}
		if err := cmp.Or(starts[of].err, ends[of].err); err != nil {
			p.End = unknownEnd
			c.failed(of.String(), err)
		}
	}
}

// The timestamps with which ListOffsets returns the ends of a log.
const (
	latest   = -1
	earliest = -2
)

type listedOffset struct {
	offset int64
	err    error
}

// listOffsets returns a result for every partition. kadm would use cached metadata, and stop at the first denial.
func (c *cluster) listOffsets(ctx context.Context, partitions []topicPartition, timestamp int64,
	isolation int8) map[topicPartition]listedOffset {
	out := map[topicPartition]listedOffset{}
	if len(partitions) == 0 {
		return out
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel, req.TimeoutMillis = isolation, int32(c.timeout.Milliseconds())
	for name, indexes := range byTopic(partitions) {
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic = name
		for _, index := range indexes {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = index, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	var failure error
	for _, shard := range c.client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			failure = shard.Err
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				out[topicPartition{t.Topic, int(p.Partition)}] = listedOffset{p.Offset, kerr.ErrorForCode(p.ErrorCode)}
			}
		}
	}
	for _, of := range partitions {
		if _, ok := out[of]; !ok {
			out[of] = listedOffset{err: cmp.Or(failure, errNoPartition)}
		}
	}
	return out
}

// offsetOf is listOffsets for one partition, with retries.
func (c *cluster) offsetOf(ctx context.Context, of topicPartition, timestamp int64, isolation int8) (int64, error) {
	var o listedOffset
	err := c.retry(ctx, of, func(kadm.TopicDetail) error {
		o = c.listOffsets(ctx, []topicPartition{of}, timestamp, isolation)[of]
		return o.err
	})
	return o.offset, wrap(err, "list offsets")
}

// producerState changes whenever a transactional producer writes to a partition or ends its transaction there.
type producerState struct {
	id              int64
	epoch, sequence int32
	open            int64 // first offset of the open transaction, or -1
}

// describedAtOnce is the number of partitions in one DescribeProducers request. Each may have thousands of producers.
const describedAtOnce = 50

// transactionalProducers returns the transactional producers of partitions, sorted by id.
func (r *run) transactionalProducers(ctx context.Context, c *cut,
	partitions []topicPartition) map[topicPartition][]producerState {
	out := map[topicPartition][]producerState{}
	for chunk := range slices.Chunk(partitions, describedAtOnce) {
		req := kmsg.NewPtrDescribeProducersRequest()
		for name, indexes := range byTopic(chunk) {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name, Partitions: indexes})
		}
		for _, shard := range r.client.RequestSharded(ctx, req) {
			if shard.Err != nil {
				c.failed("the state of transactions", shard.Err)
				continue
			}
			for _, t := range shard.Resp.(*kmsg.DescribeProducersResponse).Topics {
				for _, p := range t.Partitions {
					if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
						c.failed("topic "+t.Topic, err)
					} else if states := statesOf(p.ActiveProducers); len(states) > 0 {
						out[topicPartition{t.Topic, int(p.Partition)}] = states
					}
				}
			}
		}
	}
	return out
}

func statesOf(producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) (out []producerState) {
	for _, p := range producers {
		if p.CurrentTxnStartOffset >= 0 || p.CoordinatorEpoch >= 0 {
			out = append(out, producerState{p.ProducerID, p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset})
		}
	}
	slices.SortFunc(out, func(a, b producerState) int { return cmp.Compare(a.id, b.id) })
	return out
}

// readTopicSettings adds the settings to the topics of a cut.
func (r *run) readTopicSettings(ctx context.Context, c *cut) error {
	var names []string
	for _, t := range c.topics {
		names = append(names, t.Name)
	}
	found, err := r.describeConfigs(ctx, kmsg.ConfigResourceTypeTopic, names)
	if err != nil {
		return fmt.Errorf("read the topics' settings: %w", err)
	}
	for i := range c.topics {
		t := &c.topics[i]
		t.setConfigs(found[t.Name].Configs)
		if err := found[t.Name].Err; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			c.failed("the settings of topic "+t.Name, err)
		}
	}
	return nil
}

const (
	tombstonesDefault = 24 * time.Hour // Kafka's default
	tombstonesMax     = 100 * 365 * 24 * time.Hour
)

// setConfigs stores a topic's own settings, and the effective settings that decide how it is copied.
func (t *Topic) setConfigs(configs []kadm.Config) {
	t.Settings, t.tombstones = dynamicValues(configs, kmsg.ConfigSourceDynamicTopicConfig), tombstonesDefault
	t.Inherited = inheritedValues(configs)
	for _, c := range configs {
		switch ms, err := strconv.ParseInt(c.MaybeValue(), 10, 64); {
		case c.Key == "cleanup.policy":
			t.compacted = strings.Contains(c.MaybeValue(), "compact")
		case c.Key == "delete.retention.ms" && err == nil:
			t.tombstones = time.Duration(min(ms, tombstonesMax.Milliseconds())) * time.Millisecond
		}
	}
}

// findHidden adds the topics that ACLs hide from Metadata to s.Incomplete.
func (r *run) findHidden(ctx context.Context, s *State) error {
	if r.Exclude.part(partHidden) {
		return nil
	}
	names, err := r.allTopicNames(ctx)
	if isPermanent(err) {
		s.Incomplete = append(s.Incomplete, "cannot read the list of all topics and groups, which requires Describe "+
			"permission on the cluster: "+reason(err))
		return nil
	}
	if err != nil {
		return fmt.Errorf("list all topics: %w", err)
	}
	for _, t := range s.Topics {
		delete(names, t.Name)
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		if name == systopic.Schemas && !r.Exclude.part(partSchemas) || !systopic.OfCore(name) && !r.Exclude.topic(name) {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
	}
	if len(req.Topics) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, r.client)
	if err != nil {
		return fmt.Errorf("check whether the backup omits topics because this user lacks Describe permission: %w", err)
	}
	for _, t := range resp.Topics { // the others were created or deleted after the cut
		if t.ErrorCode == kerr.TopicAuthorizationFailed.Code && t.Topic != nil {
			s.Incomplete = append(s.Incomplete, "topic "+*t.Topic+": "+kerr.TopicAuthorizationFailed.Message)
		}
	}
	return nil
}

// allTopicNames lists the topics with two requests that depend on the ACLs of the cluster alone. DescribeLogDirs omits
// topics whose replicas are all offline, and ListConfigResources lists topics only since Kafka 4.1.
func (c *cluster) allTopicNames(ctx context.Context) (map[string]bool, error) {
	dirs, err := c.admin.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		for name := range d.Topics {
			names[name] = true
		}
	})
	listed, err := c.configResources(ctx, kmsg.ConfigResourceTypeTopic)
	if isPermanent(err) {
		return names, nil
	}
	for _, name := range listed {
		names[name] = true
	}
	return names, err
}

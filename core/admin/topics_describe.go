package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribedTopic is a topic with its partitions and settings.
type DescribedTopic struct {
	Topic      string               `json:"topic"`
	ID         string               `json:"id"`
	Internal   bool                 `json:"internal,omitempty"`
	Partitions []DescribedPartition `json:"partitions"`
	Configs    map[string]string    `json:"configs"`
	// Stored has the values that an earlier release stored and that are not in effect.
	Stored map[string]string `json:"stored,omitempty"`
	Tiers  *TierBytes        `json:"tiers,omitempty"` // see AddTiers
}

// DescribedPartition is a partition of a DescribedTopic. Start and End are -1 while they are unknown.
type DescribedPartition struct {
	Partition   int32    `json:"partition"`
	Leader      int32    `json:"leader"`
	LeaderEpoch int32    `json:"leaderEpoch"`
	Replicas    []int32  `json:"replicas"`
	ISR         []int32  `json:"isr"`
	Offline     []int32  `json:"offline,omitempty"`
	Start       int64    `json:"start"`
	End         int64    `json:"end"`
	Problems    []string `json:"trouble,omitempty"` // offline nodes and full disks

	Tiers *PartitionTiers `json:"tiers,omitempty"`
}

// DescribeTopic returns a topic without offsets; see AddOffsets. With defaults, Configs also has the settings that the
// topic does not override.
func (c *Client) DescribeTopic(ctx context.Context, name string, defaults bool) (DescribedTopic, error) {
	details, err := c.adm.ListTopics(ctx, name)
	d := details[name]
	out := DescribedTopic{
		Topic: name, ID: TopicID(d.ID), Internal: d.IsInternal, Configs: map[string]string{}, Stored: map[string]string{},
	}
	if err = cmp.Or(err, d.Err); err == nil {
		err = c.addConfigs(ctx, &out, defaults)
	}
	if err != nil {
		return DescribedTopic{}, fmt.Errorf("describe topic %s: %w", name, err)
	}
	for _, p := range d.Partitions.Sorted() {
		out.Partitions = append(out.Partitions, DescribedPartition{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch,
			Replicas: p.Replicas, ISR: p.ISR, Offline: p.OfflineReplicas, Start: -1, End: -1,
		})
	}
	return out, nil
}

func (c *Client) addConfigs(ctx context.Context, t *DescribedTopic, defaults bool) error {
	configs, err := c.adm.DescribeTopicConfigs(ctx, t.Topic)
	if err != nil {
		return fmt.Errorf("describe settings: %w", err)
	}
	r, err := configs.On(t.Topic, nil)
	if err = cmp.Or(err, Explain(r.Err, r.ErrMessage)); err != nil {
		return err
	}
	for _, s := range r.Configs {
		overridden := s.Source == kmsg.ConfigSourceDynamicTopicConfig
		if defaults || overridden {
			t.Configs[s.Key] = s.MaybeValue()
		}
		if overridden && len(s.Synonyms) > 0 && s.Synonyms[0].Value != nil && *s.Synonyms[0].Value != s.MaybeValue() {
			t.Stored[s.Key] = *s.Synonyms[0].Value
		}
	}
	return nil
}

// AddOffsets sets the start and end of the partitions whose leaders respond, and returns the number of offsets in them.
func (c *Client) AddOffsets(ctx context.Context, topic string, list []DescribedPartition) (records int64) {
	partitions := make([]int32, len(list))
	for i, p := range list {
		partitions[i] = p.Partition
	}
	starts := ListOffsets(ctx, c.kafka, topic, partitions, Earliest, false)
	ends := ListOffsets(ctx, c.kafka, topic, slices.Sorted(maps.Keys(starts)), Latest, false)
	for i := range list {
		p := &list[i]
		if end, ok := ends[p.Partition]; ok {
			p.Start, p.End = starts[p.Partition], end
			records += p.End - p.Start
		}
	}
	return records
}

// AddProblems reports the offline nodes and full disks of each partition. Call AddOffsets first.
func (c *Client) AddProblems(ctx context.Context, topics []DescribedTopic) {
	full := c.fullDisks(ctx)
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.End < 0 || len(p.Offline) > 0 {
				p.Problems = append(p.Problems, describeOutage(p.Leader, p.Replicas, p.Offline))
			}
			for _, node := range p.Replicas {
				if full[node] {
					p.Problems = append(p.Problems, fmt.Sprintf("the disk of node %d is full", node))
				}
			}
		}
	}
}

// TopicBytes returns the sum of the largest replica of each partition.
func (c *Client) TopicBytes(ctx context.Context, topic string, partitions int) (int64, error) {
	set := kadm.TopicsSet{}
	for p := range int32(partitions) {
		set.Add(topic, p)
	}
	_, largest, err := c.replicaSizes(ctx, set)
	return largest, err
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicMoveBody describes a reassignment. Exactly one of To, Factor and Cancel is set.
type TopicMoveBody struct {
	Partitions []int32 `json:"partitions,omitempty"` // all if empty
	To         []int32 `json:"to,omitempty"`
	Factor     int     `json:"replicationFactor,omitempty"`
	Cancel     bool    `json:"cancel,omitempty"`
	Throttle   int64   `json:"throttle,omitempty"` // bytes per second and node; 0 keeps the current rate
}

// MovedTopic lists the partitions whose reassignment was started or cancelled.
type MovedTopic struct {
	Topic      string           `json:"topic"`
	Partitions []MovedPartition `json:"partitions"`
}

// MovedPartition has the requested replicas of a partition, or none if its reassignment was cancelled.
type MovedPartition struct {
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas,omitempty"`
}

// Validate returns an InvalidError for contradictory options.
func (m *TopicMoveBody) Validate() error {
	given := 0
	for _, set := range []bool{len(m.To) > 0, m.Factor != 0, m.Cancel} {
		if set {
			given++
		}
	}
	switch {
	case given != 1:
		return invalid("specify exactly one of --to, --replication-factor and --cancel")
	case m.Factor < 0:
		return invalid("invalid --replication-factor %d: must be 1 or more", m.Factor)
	case m.Throttle < 0:
		return invalid("invalid --throttle %d: must be 1 or more", m.Throttle)
	}
	return nil
}

// MoveTopic starts or cancels the reassignment of a topic's partitions. It does not wait for the data to be copied.
func (c *Client) MoveTopic(ctx context.Context, topic string, move TopicMoveBody) (MovedTopic, error) {
	if err := move.Validate(); err != nil {
		return MovedTopic{}, err
	}
	plan, err := c.planMove(ctx, topic, move)
	if err == nil && move.Throttle != 0 {
		rate := strconv.FormatInt(move.Throttle, 10)
		err = c.alterThrottle(ctx, ConfigChange{Set: map[string]string{leaderRate: rate, followerRate: rate}})
	}
	if err == nil {
		err = c.reassign(ctx, topic, plan)
	}
	if err != nil {
		return MovedTopic{}, fmt.Errorf("move topic %s: %w", topic, err)
	}
	return MovedTopic{topic, plan}, nil
}

func (c *Client) planMove(ctx context.Context, topic string, move TopicMoveBody) ([]MovedPartition, error) {
	m, err := c.adm.Metadata(ctx, topic)
	if err = cmp.Or(err, m.Topics[topic].Err); err != nil {
		return nil, err
	}
	details, selected := m.Topics[topic].Partitions, move.Partitions
	if len(selected) == 0 {
		selected = details.Numbers()
	}
	moving, err := c.movingPartitions(ctx, topic, selected)
	if err != nil {
		return nil, err
	}
	chooser := replicaChooser{brokers: m.Brokers, count: make(map[int32]int), chosen: make(map[string][]int32)}
	for _, p := range details {
		chooser.add(p.Replicas)
	}
	plan := []MovedPartition{}
	for i, index := range selected {
		p, ok := details[index]
		switch {
		case !ok:
			return nil, NotFoundError(fmt.Sprintf("partition %d does not exist", index))
		case move.Cancel && slices.Contains(moving, index):
			plan = append(plan, MovedPartition{Partition: index})
		case move.Cancel:
		case len(move.To) > 0:
			first := i % len(move.To) // rotate, so that the nodes lead in turn
			plan = append(plan, MovedPartition{index, slices.Concat(move.To[first:], move.To[:first])})
		case slices.Contains(moving, index):
			return nil, ConflictError(fmt.Sprintf("partition %d is being reassigned: wait, or use --cancel", index))
		default:
			replicas, err := chooser.resize(p.Replicas, move.Factor)
			if err != nil {
				return nil, err
			}
			plan = append(plan, MovedPartition{index, replicas})
		}
	}
	return plan, nil
}

func (c *Client) movingPartitions(ctx context.Context, topic string, partitions []int32) ([]int32, error) {
	var set kadm.TopicsSet
	set.Add(topic, partitions...)
	list, err := c.adm.ListPartitionReassignments(ctx, set)
	if err != nil {
		return nil, fmt.Errorf("list reassignments: %w", err)
	}
	return slices.Collect(maps.Keys(list[topic])), nil
}

func (c *Client) reassign(ctx context.Context, topic string, plan []MovedPartition) error {
	var req kadm.AlterPartitionAssignmentsReq
	for _, p := range plan {
		req.Assign(topic, p.Partition, p.Replicas)
	}
	responses, err := c.adm.AlterPartitionAssignments(ctx, req)
	errs := []error{err}
	responses.Each(func(r kadm.AlterPartitionAssignmentsResponse) {
		if r.Err != nil {
			errs = append(errs, fmt.Errorf("partition %d: %w", r.Partition, Explain(r.Err, r.ErrMessage)))
		}
	})
	return errors.Join(errs...)
}

// The broker settings that throttle reassignments, as with kafka-reassign-partitions.sh.
const (
	leaderRate   = "leader.replication.throttled.rate"
	followerRate = "follower.replication.throttled.rate"
)

// RemoveThrottle removes the rate limit that MoveTopic set.
func (c *Client) RemoveThrottle(ctx context.Context) error {
	return c.alterThrottle(ctx, ConfigChange{Reset: []string{leaderRate, followerRate}})
}

func (c *Client) alterThrottle(ctx context.Context, change ConfigChange) error {
	if err := c.AlterConfigs(ctx, kmsg.ConfigResourceTypeBroker, "", change); err != nil {
		return fmt.Errorf("set the throttle: %w", err)
	}
	return nil
}

// MoveProgress is the state of a reassignment. The sizes cover the remaining partitions and are 0 if unknown.
type MoveProgress struct {
	Remaining               int
	CopiedBytes, TotalBytes int64
}

// MoveProgress reports how much of a reassignment remains. It fails if the reassignment was cancelled.
func (c *Client) MoveProgress(ctx context.Context, move MovedTopic) (MoveProgress, error) {
	partitions := make([]int32, len(move.Partitions))
	for i, p := range move.Partitions {
		partitions[i] = p.Partition
	}
	remaining, err := c.movingPartitions(ctx, move.Topic, partitions)
	if err != nil {
		return MoveProgress{}, err
	}
	if len(remaining) == 0 {
		return MoveProgress{}, c.checkMoved(ctx, move)
	}
	var set kadm.TopicsSet
	set.Add(move.Topic, remaining...)
	copied, total, _ := c.replicaSizes(ctx, set) // the sizes are only informative
	return MoveProgress{len(remaining), copied, total}, nil
}

// checkMoved fails if a reassignment has ended without the requested replicas.
func (c *Client) checkMoved(ctx context.Context, move MovedTopic) error {
	req := kmsg.NewPtrMetadataRequest() // kadm would use cached metadata
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &move.Topic}}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return fmt.Errorf("read the replicas after the reassignment: %w", err)
	}
	replicas := make(map[int32][]int32)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			replicas[p.Partition] = p.Replicas
		}
	}
	for _, p := range move.Partitions {
		have, known := replicas[p.Partition]
		if known && slices.ContainsFunc(p.Replicas, func(n int32) bool { return !slices.Contains(have, n) }) {
			return ConflictError(fmt.Sprintf("the reassignment of partition %d was cancelled or changed, and its "+
				"replicas are on %s: check the disk space and the logs of the target nodes",
				p.Partition, nodesText(have)))
		}
	}
	return nil
}

// PartitionMove is a reassignment in progress.
type PartitionMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
}

// ListMoves returns all reassignments in progress, sorted by topic.
func (c *Client) ListMoves(ctx context.Context) ([]PartitionMove, error) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics = nil // all topics
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, fmt.Errorf("list reassignments: %w", err)
	}
	nonNil := func(nodes []int32) []int32 { return append([]int32{}, nodes...) }
	var list []PartitionMove
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			list = append(list, PartitionMove{
				t.Topic, p.Partition, nonNil(p.Replicas), nonNil(p.AddingReplicas), nonNil(p.RemovingReplicas),
			})
		}
	}
	slices.SortStableFunc(list, func(a, b PartitionMove) int { return cmp.Compare(a.Topic, b.Topic) })
	return list, responseError("list reassignments", resp.ErrorCode, resp.ErrorMessage)
}

package routes

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/admin"
	"sluice/core/rest/api"
)

var topicRoutes = []api.Route{
	get("topics", "List topics", listTopics, paged(
		api.Parameter{Name: "internal", Text: "include internal topics", Default: false},
		api.Parameter{Name: "offsets", Text: "include the number of records and the sum of end offsets", Default: false},
		api.Parameter{Name: "sizes", Text: "include the size in bytes, which takes longer", Default: false})...),
	change("POST", "topics", "Create a topic", createTopic),
	get("topics/{topic}", "Show the partitions, offsets and settings of a topic", describeTopic,
		paged(api.Parameter{Name: "sizes", Text: "include the size in bytes, which takes longer", Default: false})...),
	change("PATCH", "topics/{topic}", "Add partitions to a topic, or change its settings", alterTopic),
	deletion("topics/{topic}", "topic", "Delete a topic and all its records", (*admin.Client).DeleteTopics),
	change("POST", "topics/{topic}/move", "Reassign a topic's partitions, or change its replication factor",
		func(ctx context.Context, c call, b *admin.TopicMoveBody) (admin.MovedTopic, error) {
			return c.admin.MoveTopic(ctx, c.Path("topic"), *b)
		}),
}

type topicPage struct {
	Topics []topicRow `json:"topics"`
	Total  int        `json:"total"`
	// SizesDenied is set if sizes were requested, and the caller may not describe the cluster.
	SizesDenied bool `json:"sizesDenied,omitempty"`
}

type topicRow struct {
	admin.ListedTopic
	Configs map[string]string `json:"configs"` // the listedConfigs, if the caller may describe them
	// These are present on request, if all partitions respond.
	Offsets *admin.TopicOffsets `json:"offsets,omitempty"`
	Bytes   *int64              `json:"bytes,omitempty"`
}

var listedConfigs = []string{"cleanup.policy", "retention.ms", "retention.bytes"}

func listTopics(ctx context.Context, c call) (out topicPage, err error) {
	topics, err := c.admin.ListTopics(ctx, c.Flag("internal"))
	if err != nil {
		return out, err
	}
	topics, out.Total = api.Page(c.Call, topics, func(t admin.ListedTopic) string { return t.Topic })
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Topic
	}
	configs, err := c.admin.DescribeConfigs(ctx, kmsg.ConfigResourceTypeTopic, names, listedConfigs)
	out.Topics = make([]topicRow, len(topics))
	for i, t := range topics {
		out.Topics[i] = topicRow{ListedTopic: t, Configs: make(map[string]string)}
		for _, s := range configs[t.Topic] {
			if s.Value != nil {
				out.Topics[i].Configs[s.Name] = *s.Value
			}
		}
	}
	if err != nil {
		return out, err
	}
	err = out.addUsage(ctx, c, topics)
	return out, err
}

// addUsage adds the offsets and the sizes, if they were requested.
func (p *topicPage) addUsage(ctx context.Context, c call, topics []admin.ListedTopic) (err error) {
	var offsets map[string]admin.TopicOffsets
	var sizes map[string]int64
	if c.Flag("offsets") {
		if offsets, err = c.admin.ListTopicOffsets(ctx, topics); err != nil {
			return err
		}
	}
	if c.Flag("sizes") {
		sizes, err = c.admin.ListTopicBytes(ctx, topics)
		if p.SizesDenied = errors.Is(err, kerr.ClusterAuthorizationFailed); err != nil && !p.SizesDenied {
			return err
		}
	}
	for i, t := range topics {
		if o, ok := offsets[t.Topic]; ok {
			p.Topics[i].Offsets = &o
		}
		if size, ok := sizes[t.Topic]; ok {
			p.Topics[i].Bytes = &size
		}
	}
	return nil
}

// shownTopic is a topic with one page of its partitions.
type shownTopic struct {
	admin.DescribedTopic
	Total   int    `json:"total"`             // partitions
	Records *int64 `json:"records,omitempty"` // omitted above countedPartitionsMax
	Bytes   *int64 `json:"bytes,omitempty"`   // with the parameter sizes, if the caller may describe the cluster
}

// countedPartitionsMax limits the partitions whose offsets are requested only to count the records.
const countedPartitionsMax = 1000

func describeTopic(ctx context.Context, c call) (out shownTopic, err error) {
	name := c.Path("topic")
	if out.DescribedTopic, err = c.admin.DescribeTopic(ctx, name, false); err != nil {
		return out, err
	}
	c.admin.AddTiers(ctx, &out.DescribedTopic)
	all := out.Partitions
	if len(all) <= countedPartitionsMax {
		out.Records = new(c.admin.AddOffsets(ctx, name, all))
	}
	out.Partitions, out.Total = api.Page(c.Call, all, func(p admin.DescribedPartition) string {
		return strconv.Itoa(int(p.Partition))
	})
	if out.Records == nil {
		c.admin.AddOffsets(ctx, name, out.Partitions)
	}
	if c.Flag("sizes") {
		if size, err := c.admin.TopicBytes(ctx, name, len(all)); err == nil {
			out.Bytes = &size
		}
	}
	return out, nil
}

type newTopic struct {
	Topic string `json:"topic"`
	admin.TopicOptions
}

func createTopic(ctx context.Context, c call, b *newTopic) (admin.CreatedTopic, error) {
	b.Partitions, b.Replicas = cmp.Or(b.Partitions, -1), cmp.Or(b.Replicas, -1)
	created, err := c.admin.CreateTopics(ctx, b.TopicOptions, b.Topic)
	if err != nil {
		return admin.CreatedTopic{}, err
	}
	return created[0], created[0].Err
}

func alterTopic(ctx context.Context, c call, b *admin.AlteredTopic) (changedItem, error) {
	if b.Empty() && b.Partitions == 0 {
		return changedItem{}, admin.InvalidError(`nothing to alter: specify the field "partitions", "set" or "reset"`)
	}
	return changedItem{c.Path("topic")}, c.admin.AlterTopic(ctx, c.Path("topic"), *b)
}

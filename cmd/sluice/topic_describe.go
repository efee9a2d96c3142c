package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describedTopic is what `topic describe -o json` prints of each topic.
type describedTopic struct {
	Topic      string               `json:"topic"`
	ID         string               `json:"id"`
	Internal   bool                 `json:"internal,omitempty"`
	Partitions []describedPartition `json:"partitions"`
	Configs    map[string]string    `json:"configs"`          // those that the topic sets itself, or all with --all
	Stored     map[string]string    `json:"stored,omitempty"` // of these, what an earlier release stored and does not hold
}

type describedPartition struct {
	Partition   int32    `json:"partition"`
	Leader      int32    `json:"leader"`
	LeaderEpoch int32    `json:"leaderEpoch"`
	Replicas    []int32  `json:"replicas"`
	ISR         []int32  `json:"isr"`
	Offline     []int32  `json:"offline,omitempty"`
	Start       int64    `json:"start"`
	End         int64    `json:"end"`
	Trouble     []string `json:"trouble,omitempty"` // missing nodes and full disks
}

func topicDescribeCommand() *cobra.Command {
	var n connection
	var all bool
	c := &cobra.Command{Use: "describe TOPIC...", Short: "Show partitions, offsets and settings of topics", Args: args(cobra.MinimumNArgs(1))}
	n.flags(c)
	c.Flags().BoolVarP(&all, "all", "a", false, "also settings that the topic leaves at their defaults")
	c.RunE = func(c *cobra.Command, topics []string) error {
		return n.withClient(c, func(ctx context.Context, client *kgo.Client) error {
			out := make([]describedTopic, 0, len(topics))
			for _, name := range topics {
				t, err := describeTopic(ctx, client, name, all)
				if err != nil {
					return fmt.Errorf("describe topic %s: %w", name, err)
				}
				out = append(out, t)
			}
			addTrouble(ctx, client, out)
			if wantsJSON(c) {
				return printJSON(c, out)
			}
			return printDescribed(c, out)
		})
	}
	return c
}

func describeTopic(ctx context.Context, client *kgo.Client, name string, all bool) (describedTopic, error) {
	admin := kadm.NewClient(client)
	details, err := admin.ListTopics(ctx, name)
	if err == nil {
		err = details[name].Err
	}
	if err != nil {
		return describedTopic{}, err
	}
	d := details[name]
	out := describedTopic{Topic: name, ID: topicID(d.ID), Internal: d.IsInternal, Configs: map[string]string{}, Stored: map[string]string{}}
	out.Partitions = partitionsOf(d)
	if err := describeSettings(ctx, admin, &out, all); err != nil {
		return out, err
	}
	fillOffsets(ctx, client, name, out.Partitions)
	return out, nil
}

// addTrouble names the missing nodes and the full disks of each partition.
func addTrouble(ctx context.Context, client *kgo.Client, topics []describedTopic) {
	full := fullDisks(ctx, client)
	for _, t := range topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.End < 0 || len(p.Offline) > 0 {
				p.Trouble = append(p.Trouble, replicasText(kadm.PartitionDetail{Leader: p.Leader, Replicas: p.Replicas, OfflineReplicas: p.Offline}))
			}
			for _, node := range p.Replicas {
				if full[node] {
					p.Trouble = append(p.Trouble, fmt.Sprintf("the disk of node %d has no space for records", node))
				}
			}
		}
	}
}

// fullDisks tells which nodes have no usable space. Nodes that do not answer, or refuse to, are left out.
func fullDisks(ctx context.Context, client *kgo.Client) map[int32]bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	nodes, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return nil
	}
	isFull := make([]bool, len(nodes))
	var asks sync.WaitGroup
	for i, n := range nodes {
		asks.Go(func() {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil asks for the sizes of all partitions
			resp, err := req.RequestWith(ctx, client.Broker(int(n.NodeID)))
			isFull[i] = err == nil && len(resp.Dirs) == 1 && resp.Dirs[0].UsableBytes == 0
		})
	}
	asks.Wait()
	full := make(map[int32]bool)
	for i, n := range nodes {
		full[n.NodeID] = isFull[i]
	}
	return full
}

// partitionsOf describes partitions without their offsets.
func partitionsOf(d kadm.TopicDetail) (out []describedPartition) {
	for _, p := range d.Partitions.Sorted() {
		out = append(out, describedPartition{
			Partition: p.Partition, Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR, Offline: p.OfflineReplicas, Start: -1, End: -1,
		})
	}
	return out
}

// fillOffsets sets where partitions start and end, as far as their leaders answer. It returns how many offsets lie in between.
func fillOffsets(ctx context.Context, client *kgo.Client, topic string, list []describedPartition) (records int64) {
	partitions := make([]int32, len(list))
	for i, p := range list {
		partitions[i] = p.Partition
	}
	starts := listOffsets(ctx, client, topic, partitions, -2, false)
	ends := listOffsets(ctx, client, topic, sortedKeys(starts), -1, false)
	for i := range list {
		p := &list[i]
		start, known := starts[p.Partition]
		if end, ok := ends[p.Partition]; ok && known {
			p.Start, p.End = start, end
			records += end - start
		}
	}
	return records
}

func describeSettings(ctx context.Context, admin *kadm.Client, t *describedTopic, all bool) error {
	configs, err := admin.DescribeTopicConfigs(ctx, t.Topic)
	if err != nil {
		return fmt.Errorf("describe settings: %w", err)
	}
	r, err := configs.On(t.Topic, nil)
	if err != nil {
		return err
	}
	if r.Err != nil {
		return explain(r.Err, r.ErrMessage)
	}
	for _, c := range r.Configs {
		if all || c.Source == 1 { // DYNAMIC_TOPIC_CONFIG
			t.Configs[c.Key] = c.MaybeValue()
		}
		if c.Source == 1 && len(c.Synonyms) > 0 && c.Synonyms[0].Value != nil && *c.Synonyms[0].Value != c.MaybeValue() {
			t.Stored[c.Key] = *c.Synonyms[0].Value
		}
	}
	return nil
}

func printDescribed(c *cobra.Command, topics []describedTopic) error {
	for _, t := range topics {
		fmt.Fprintf(c.OutOrStdout(), "topic %s  id %s  partitions %d\n", t.Topic, t.ID, len(t.Partitions))
		for _, name := range sortedKeys(t.Configs) {
			note := ""
			if stored, ok := t.Stored[name]; ok {
				note = fmt.Sprintf("  (%s is stored and does not hold)", stored)
			}
			fmt.Fprintf(c.OutOrStdout(), "  %s=%s%s\n", name, t.Configs[name], note)
		}
		table := newTable(c, "  PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END")
		for _, p := range t.Partitions {
			table.row("  "+strconv.Itoa(int(p.Partition)), strconv.Itoa(int(p.Leader)), strconv.Itoa(int(p.LeaderEpoch)), joinInts(p.Replicas), joinInts(p.ISR),
				strconv.FormatInt(p.Start, 10), strconv.FormatInt(p.End, 10))
		}
		if err := table.flush(); err != nil {
			return err
		}
		for _, p := range t.Partitions {
			if len(p.Trouble) > 0 {
				fmt.Fprintf(c.OutOrStdout(), "  partition %d: %s\n", p.Partition, strings.Join(p.Trouble, "; "))
			}
		}
	}
	return nil
}

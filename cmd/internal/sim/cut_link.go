package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/systopic"
)

// brokenLink is a link between two machines that the fault cut-link has cut.
type brokenLink struct {
	ends [2]*machine
	heal func() // may be called more than once
}

// coordinated is an activity that needs requests between a coordinator and the leaders of partitions.
type coordinated struct {
	stateTopic string   // its leaders are the coordinators
	prefixes   []string // of the topics that the activity uses
}

var coordinatedActivities = map[string]coordinated{
	"records copied in transactions of transactions": {
		systopic.Transactions, []string{"transactions-", systopic.Offsets},
	},

	"transactions of transactions":    {systopic.Transactions, []string{"transactions-"}},
	"transactions of zombies":         {systopic.Transactions, []string{zombieTopic}},
	"share acknowledgements of share": {systopic.Shares, []string{"share-"}},
}

// separatedBy reports whether one of two nodes is a coordinator and the other leads a partition of the activity. led
// has the topics of which each node leads a partition.
func (c coordinated) separatedBy(led [2][]string) bool {
	uses := func(topic string) bool {
		return slices.ContainsFunc(c.prefixes, func(prefix string) bool { return strings.HasPrefix(topic, prefix) })
	}
	return slices.Contains(led[0], c.stateTopic) && slices.ContainsFunc(led[1], uses) ||
		slices.Contains(led[1], c.stateTopic) && slices.ContainsFunc(led[0], uses)
}

// healCoordinatorLinks heals the cut links between the coordinators and the partition leaders of stuck activities, and
// reports whether every activity had such a link. As in Kafka, they cannot continue without it; see
// docs/concepts/guarantees.md.
func (w *world) healCoordinatorLinks(stuck []string) bool {
	if len(w.brokenLinks) == 0 {
		return false
	}
	client := w.kafka("links")
	defer client.Close()
	explained := map[string]bool{}
	for _, link := range w.brokenLinks {
		led := [2][]string{ledTopics(client, link.ends[0]), ledTopics(client, link.ends[1])}
		for _, activity := range stuck {
			if coordinatedActivities[activity].separatedBy(led) {
				w.logf("heal the link between %s and %s, which %q needs", link.ends[0].name, link.ends[1].name, activity)
				explained[activity] = true
				link.heal()
			}
		}
	}
	return len(explained) == len(stuck)
}

// ledTopics asks a node for the topics of which it leads a partition. It returns none if the node does not respond.
func ledTopics(client *kgo.Client, m *machine) (topics []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var resp *kmsg.MetadataResponse
	if m.id == 0 || retry(ctx, func() (err error) {
		resp, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.Broker(m.id))
		return err
	}) != nil {
		return nil
	}
	leads := func(p kmsg.MetadataResponseTopicPartition) bool { return int(p.Leader) == m.id }
	for _, t := range resp.Topics {
		if slices.ContainsFunc(t.Partitions, leads) {
			topics = append(topics, *t.Topic)
		}
	}
	return topics
}

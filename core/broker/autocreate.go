package broker

import (
	"context"
	"slices"
	"strings"

	"sluice/core/kafka/kcode"
	"sluice/core/meta"
	"sluice/core/systopic"
)

// autoCreates says whether topics are created on first use (auto.create.topics.enable of the cluster's defaults).
func (b *Broker) autoCreates(image *meta.Image) bool {
	v, _ := image.BrokerSetting(b.self(), "auto.create.topics.enable")
	return strings.EqualFold(v, "true")
}

// autoCreate creates topics with the cluster's defaults and waits until their leaders serve them. It returns the codes of those that did not come to be. Several
// clients may ask for the same topic at once: that it exists already is a success.
func (b *Broker) autoCreate(ctx context.Context, names []string) map[string]int16 {
	ctx, cancel := context.WithTimeout(ctx, autoCreateTimeout)
	defer cancel()
	refused := make(map[string]int16)
	var topics []meta.NewTopic
	for _, name := range names {
		switch name {
		case meta.OffsetsTopic, meta.TransactionTopic, meta.ShareTopic: // have settings of their own
			if name == meta.TransactionTopic && !b.transactional() || name == meta.ShareTopic && !b.sharing() {
				refused[name] = kcode.UnknownTopicOrPartition
			} else if _, err := b.internalTopic(ctx, name); err != nil {
				refused[name] = kcode.LeaderNotAvailable
			}
		case meta.AuditTopic, meta.SchemaTopic: // created with the first user or ACL, and with the first schema
			refused[name] = kcode.UnknownTopicOrPartition
		default:
			s := systopic.Standard(name)
			topics = append(topics,
				meta.NewTopic{Name: name, Partitions: s.Partitions, ReplicationFactor: -1, Configs: s.Configs})
			refused[name] = kcode.LeaderNotAvailable // until it is known better: the client asks again
		}
	}
	for _, r := range b.ctl.CreateTopics(ctx, topics, false) {
		switch {
		case r.Err == nil || r.Err.Code == kcode.TopicAlreadyExists:
			delete(refused, r.Name)
		case r.Err.Code != kcode.RequestTimedOut && r.Err.Code != kcode.StorageError: // both pass, and clients wait for a topic without a leader
			refused[r.Name] = r.Err.Code
		}
	}
	b.awaitTopics(ctx, slices.DeleteFunc(names, func(name string) bool { _, no := refused[name]; return no }))
	return refused
}

// awaitTopics waits until this node's image has topics that exist somewhere already.
func (b *Broker) awaitTopics(ctx context.Context, names []string) {
	for {
		changed := b.ctl.Changed()
		image, missing := b.ctl.Image(), false
		for _, name := range names {
			missing = missing || image.Topic(name) == nil
		}
		if !missing {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

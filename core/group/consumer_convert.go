package group

import (
	"slices"
	"time"

	"sluice/core/kafka/kcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file changes groups between the classic and the consumer protocol while their members go on (KIP-848, "online migration"). A classic group becomes a consumer group when
// the first member of the new protocol joins. It becomes a classic one again when the last of them has gone. In between its classic members are served as consumer_classic.go says.
//
// The records of the new kind are written before those of the old one are deleted. Replay takes the newer kind for the group's.

// refuseUpgrade tells why a classic group cannot become a consumer group.
func (c *Coordinator) refuseUpgrade(g *group) *kcode.Refusal {
	refuse := func(why string) *kcode.Refusal {
		return kcode.Refuse(kcode.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", g.id, why)
	}
	if len(g.members) > 0 && g.protocolType != ConsumerProtocol {
		return refuse("the group does not use the consumer embedded protocol")
	}
	for _, m := range g.members {
		if _, ok := readSubscription(m.said(g.protocol)); !ok {
			return refuse("the embedded consumer protocol is malformed")
		}
		if a := readAssignment(m.assignment); len(a.UserData) > 0 {
			return refuse("an unsupported custom assignor is in use")
		}
	}
	return nil
}

// said returns what the member says under a protocol, or under its first.
func (m *member) said(protocol string) []byte {
	if metadata, ok := m.metadata(protocol); ok || len(m.protocols) == 0 {
		return metadata
	}
	return m.protocols[0].Metadata
}

// readSubscription reads what a member of the classic protocol says about its topics. Some clients say a version of which they do not write all: then the topics are what is known.
func readSubscription(metadata []byte) (s kmsg.ConsumerMemberMetadata, ok bool) {
	if err := s.ReadFrom(metadata); err == nil {
		return s, true
	}
	topics := map[string]struct{}{}
	ok = readTopics(metadata, topics)
	s = kmsg.NewConsumerMemberMetadata()
	s.Topics = sortedKeys(topics)
	return s, ok
}

func readAssignment(b []byte) kmsg.ConsumerMemberAssignment {
	a := kmsg.NewConsumerMemberAssignment()
	if err := a.ReadFrom(b); err != nil {
		return kmsg.NewConsumerMemberAssignment()
	}
	return a
}

// consumerGroup returns a group as one of the consumer protocol. It may be new, or have been classic until now.
func (c *Coordinator) consumerGroup(id string, now time.Time) *group {
	g := c.groups[id]
	if g == nil {
		g = c.create(id, now)
	}
	if g.consumer != nil {
		return g
	}
	if g.streams != nil {
		c.endStreams(g)
	}
	recorded, generation, between := g.recorded, g.generation, g.state != Stable
	members := c.upgraded(g)
	c.dropClassic(g)
	g.consumer, g.protocolType, g.recorded = newConsumerGroup(), ConsumerProtocol, false
	g.consumer.epoch, g.consumer.assigned = generation, generation
	for _, m := range members {
		held := m.assigned.where(func(p PartitionID) bool { return g.consumer.owners[p].member == nil })
		m.assigned, m.target = nil, held
		c.addConsumer(g, m)
		c.weighConsumer(m)
		if m.instanceID != "" {
			g.consumer.static[m.instanceID] = m.id
		}
		g.consumer.own(m, held, nil)
		c.extendConsumer(g, m, now)
	}
	if len(members) > 0 {
		g.since = now
		g.consumer.topics = c.topicsSum(g)
		// The members may have no assignment of this generation, or one from before a topic grew. If the member that
		// joins is static, nothing else would start a new epoch.
		if between || c.hasUnowned(g) {
			g.consumer.epoch++
		}
		c.writeConsumers(g)
	}
	if recorded {
		c.buryGroup(id)
	}
	c.noteState(g)
	return g
}

// hasUnowned reports whether a consumer group subscribes to a partition that no member owns.
func (c *Coordinator) hasUnowned(g *group) bool {
	for name := range g.subscribed {
		id, partitions, ok := c.config.Topics.Topic(name)
		for p := int32(0); ok && p < partitions; p++ {
			if g.consumer.owners[PartitionID{id, p}].member == nil {
				return true
			}
		}
	}
	return false
}

// upgraded returns the members of a classic group as those of a consumer group, with what they may still use. Whoever joins for the first time has nothing and joins again.
func (c *Coordinator) upgraded(g *group) []*consumerMember {
	var members []*consumerMember
	for _, m := range g.members {
		s, _ := readSubscription(m.said(g.protocol))
		held := c.partitionIDs(readAssignment(m.assignment).Topics)
		if m.join != 0 || g.state == CompletingRebalance { // it has given up what it does not name
			held = c.ownedIn(s)
		}
		if !m.isNew {
			members = append(members, &consumerMember{
				id: m.id, instanceID: m.instanceID, rackID: fromNullable(s.Rack), clientID: m.clientID, clientHost: m.clientHost, rebalance: m.rebalance,
				topics: slices.Compact(slices.Sorted(slices.Values(s.Topics))), classic: &classicMember{m.session, m.protocols},
				epoch: g.generation, previous: g.generation, assigned: held,
			})
		}
		if m.join != 0 {
			c.answer(m.join, g.id, JoinResponse{Code: kcode.RebalanceInProgress, Generation: -1, MemberID: m.id})
		}
		if m.sync != 0 {
			c.answer(m.sync, g.id, SyncResponse{Code: kcode.RebalanceInProgress})
		}
	}
	return members
}

// partitionIDs returns partitions by their topics' ids, without those of topics that are gone.
func (c *Coordinator) partitionIDs(topics []kmsg.ConsumerMemberAssignmentTopic) PartitionSet {
	var list []PartitionID
	for _, t := range topics {
		id, n, ok := c.config.Topics.Topic(t.Topic)
		for _, p := range t.Partitions {
			if ok && p >= 0 && p < n {
				list = append(list, PartitionID{id, p})
			}
		}
	}
	return NewPartitionSet(list)
}

// ownedIn returns the partitions that a member says to use (KIP-429).
func (c *Coordinator) ownedIn(s kmsg.ConsumerMemberMetadata) PartitionSet {
	var topics []kmsg.ConsumerMemberAssignmentTopic
	for _, t := range s.OwnedPartitions {
		topics = append(topics, kmsg.ConsumerMemberAssignmentTopic(t))
	}
	return c.partitionIDs(topics)
}

// dropClassic forgets what a group has of the classic protocol.
func (c *Coordinator) dropClassic(g *group) {
	for _, m := range g.members {
		c.timers.stop(m.timer)
		c.weight -= m.weight
		c.stats.Members--
	}
	for id := range g.pending {
		c.dropPending(g, id)
	}
	c.timers.stop(g.joinTimer)
	c.timers.stop(g.syncTimer)
	clear(g.byID)
	clear(g.static)
	clear(g.syncPending)
	g.members, g.joining, g.leader, g.protocol, g.generation = nil, 0, "", "", 0
	c.empty(g)
}

// empty notes that a group has no members in the protocol that it leaves.
func (c *Coordinator) empty(g *group) {
	c.stats.Groups[g.state]--
	c.stats.Groups[Empty]++
	g.previous, g.state = g.state, Empty
}

// dropConsumers forgets what a group has of the consumer protocol.
func (c *Coordinator) dropConsumers(g *group) {
	for _, id := range g.consumer.ids() {
		c.dropConsumer(g, g.consumer.members[id])
	}
	g.consumer, g.subscribed, g.protocolType = nil, nil, ""
	c.empty(g)
}

// downgrade makes a consumer group whose members are all classic, or gone, a classic one. Its members keep their ids and what they have, and join again.
func (c *Coordinator) downgrade(g *group, now time.Time) {
	cg := g.consumer
	members := make([]*member, 0, len(cg.members))
	for _, id := range cg.ids() {
		m := cg.members[id]
		members = append(members, &member{
			id: id, instanceID: m.instanceID, clientID: m.clientID, clientHost: m.clientHost, session: m.classic.session, rebalance: m.rebalance,
			protocols: m.classic.protocols, assignment: c.classicAssignment(m),
		})
	}
	c.dropConsumers(g)
	g.generation, g.protocolType = cg.epoch, ConsumerProtocol
	for _, m := range members {
		g.insert(m, ConsumerProtocol)
		c.weigh(m)
		c.stats.Members++
		c.extend(g, m, now.Add(m.session))
	}
	if len(members) > 0 {
		g.protocol = g.choose()
		c.transition(g, Stable, now)
	}
	g.subscribe()
	c.writeGroup(g)
	c.buryConsumers(g.id, cg)
	if len(members) > 0 {
		c.rebalance(g, now)
	}
}

// classicAssignment is what a classic member of a consumer group is told to use.
func (c *Coordinator) classicAssignment(m *consumerMember) []byte {
	a := kmsg.NewConsumerMemberAssignment()
	if s, ok := readSubscription(m.classic.protocols[0].Metadata); ok {
		a.Version = s.Version
	}
	m.assigned.ByTopic(func(id TopicID, partitions []int32) {
		if name := c.config.Topics.Name(id); name != "" {
			a.Topics = append(a.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: partitions})
		}
	})
	return a.AppendTo(nil)
}

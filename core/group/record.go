package group

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"sluice/core/coordinator"
	"sluice/core/record"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Versions of keys and values that are written, those of Kafka 4.2.
const (
	offsetKeyVersion      = 1
	groupKeyVersion       = 2
	groupValueVersion     = 3
	offsetValueVersion    = 3
	offsetValueWithID     = 4 // KAFKA-19141
	offsetValueWithExpiry = 1
)

// joiningHeader marks the record of a group whose leader has not brought the assignments yet. Kafka's format has no place for it in key
// and value, and its tools do not look at headers.
const joiningHeader = "sluice.joining"

func joining(headers []record.Header) bool {
	return slices.ContainsFunc(headers, func(h record.Header) bool { return h.Key == joiningHeader })
}

// truncationHeader stores Offset.Truncation, as 4 big-endian bytes, unless it is 0.
const truncationHeader = "sluice.truncation"

func truncationOf(headers []record.Header) int32 {
	for _, h := range headers {
		if h.Key == truncationHeader && len(h.Value) == 4 {
			return int32(binary.BigEndian.Uint32(h.Value))
		}
	}
	return 0
}

func offsetKey(group string, p Partition) []byte {
	k := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: group, Topic: p.Topic, Partition: p.Index}
	return k.AppendTo(nil)
}

func groupKey(group string) []byte {
	k := kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: group}
	return k.AppendTo(nil)
}

func (c *Coordinator) writeOffset(group string, p Partition, o Offset) {
	c.writeOffsetWithin(group, p, o, nil)
}

// writeOffsetWithin writes an offset; within a transaction it counts from its end on.
func (c *Coordinator) writeOffsetWithin(group string, p Partition, o Offset, within *coordinator.Transaction) {
	v := kmsg.OffsetCommitValue{
		Version: offsetValueVersion, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata,
		CommitTimestamp: o.CommitMs, ExpireTimestamp: o.ExpireMs, TopicID: o.TopicID,
	}
	switch {
	case o.ExpireMs >= 0:
		v.Version = offsetValueWithExpiry
	case o.TopicID != TopicID{}:
		v.Version = offsetValueWithID
	}
	r := Record{Entity: group, Key: offsetKey(group, p), Value: v.AppendTo(nil), Transaction: within}
	if o.Truncation != 0 {
		epoch := binary.BigEndian.AppendUint32(nil, uint32(o.Truncation))
		r.Headers = []record.Header{{Key: truncationHeader, Value: epoch}}
	}
	c.write(r)
}

func (c *Coordinator) buryOffset(group string, p Partition) {
	c.write(Record{Entity: group, Key: offsetKey(group, p)})
}

func (c *Coordinator) buryGroup(group string) {
	c.write(Record{Entity: group, Key: groupKey(group)})
}

func (c *Coordinator) write(r Record) { c.out.Records = append(c.out.Records, r) }

// writeGroup records the group's generation with its members and assignments.
func (c *Coordinator) writeGroup(g *group) {
	v := kmsg.GroupMetadataValue{
		Version: groupValueVersion, ProtocolType: g.protocolType, Generation: g.generation,
		Protocol: nullable(g.protocol), Leader: nullable(g.leader), CurrentStateTimestamp: g.since.UnixMilli(),
	}
	for _, m := range g.members {
		metadata, _ := m.metadata(g.protocol)
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.id, InstanceID: nullable(m.instanceID), ClientID: m.clientID, ClientHost: m.clientHost,
			RebalanceTimeoutMillis: int32(m.rebalance.Milliseconds()), SessionTimeoutMillis: int32(m.session.Milliseconds()),
			Subscription: metadata, Assignment: m.assignment,
		})
	}
	g.recorded = true
	r := Record{Entity: g.id, Key: groupKey(g.id), Value: v.AppendTo(nil)}
	if g.state == CompletingRebalance {
		r.Headers = []record.Header{{Key: joiningHeader}}
	}
	c.write(r)
}

func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func fromNullable(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Replay takes one record of the log, in order. A nil value is a tombstone. Keys of kinds that
// this release does not know are skipped, as Kafka does when it was downgraded. Key and value are
// not kept. The error wraps coordinator.ErrRecord.
func (c *Coordinator) Replay(r Record) error {
	if len(r.Key) < 2 {
		return fmt.Errorf("%w: the record key is too short (%d bytes)", coordinator.ErrRecord, len(r.Key))
	}
	switch version := int16(r.Key[0])<<8 | int16(r.Key[1]); version {
	case 0, 1:
		return c.replayOffset(r.Key, r.Value, r.Transaction, truncationOf(r.Headers))
	case 2:
		return c.replayGroup(r.Key, r.Value, joining(r.Headers))
	case keyConsumerGroup, keyConsumerMember, keyAssigned, keyTarget, keyCurrent, keyPattern:
		return c.replayConsumer(version, r)
	case keyStreamsGroup, keyStreamsMember, keyStreamsAssigned, keyStreamsTarget, keyStreamsCurrent, keyTopology:
		return c.replayStreams(version, r)
	case keyShareGroup, keyShareMember, keyShareCurrent:
		return c.replayShare(version, r)
	default:
		return nil
	}
}

func (c *Coordinator) replayOffset(key, value []byte, within *coordinator.Transaction, truncation int32) error {
	var k kmsg.OffsetCommitKey
	if err := k.ReadFrom(key); err != nil {
		return fmt.Errorf("%w: offset key: %w", coordinator.ErrRecord, err)
	}
	p := Partition{k.Topic, k.Partition}
	g := c.groups[k.Group]
	if value == nil {
		c.staged.drop(k.Group, p)
		if g != nil {
			c.dropOffset(g, p)
			c.forgetUnrecorded(g)
		}
		return nil
	}
	v := kmsg.NewOffsetCommitValue()
	if err := v.ReadFrom(value); err != nil {
		return fmt.Errorf("%w: decode a committed offset of group %q: %w", coordinator.ErrRecord, k.Group, err)
	}
	o := Offset{
		Offset: v.Offset, LeaderEpoch: v.LeaderEpoch, Metadata: v.Metadata, TopicID: v.TopicID,
		CommitMs: v.CommitTimestamp, ExpireMs: -1, Truncation: truncation,
	}
	if v.Version < 3 {
		o.LeaderEpoch = -1
	}
	if v.Version == offsetValueWithExpiry {
		o.ExpireMs = v.ExpireTimestamp
	}
	if within != nil {
		c.staged.put(within.ProducerID, groupPartition{k.Group, p}, o)
		return nil
	}
	if g == nil {
		g = c.create(k.Group, time.UnixMilli(o.CommitMs))
	}
	c.putOffset(g, p, o)
	return nil
}

// forgetUnrecorded forgets a group of which the log holds nothing any more.
func (c *Coordinator) forgetUnrecorded(g *group) {
	if c.groups[g.id] == g && !g.recorded && c.idle(g) {
		c.forget(g)
	}
}

func (c *Coordinator) replayGroup(key, value []byte, joining bool) error {
	var k kmsg.GroupMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return fmt.Errorf("%w: group key: %w", coordinator.ErrRecord, err)
	}
	v := kmsg.NewGroupMetadataValue()
	if value != nil {
		if err := v.ReadFrom(value); err != nil {
			return fmt.Errorf("%w: group %q: %w", coordinator.ErrRecord, k.Group, err)
		}
	}
	old := c.groups[k.Group]
	if old == nil && value == nil {
		return nil
	}
	if old != nil && old.consumer != nil {
		if value == nil {
			return nil // the group became a consumer group before
		}
		c.dropConsumers(old)
	}
	if old != nil && old.streams != nil {
		if value == nil {
			return nil
		}
		c.dropStreams(old)
	}
	if old == nil {
		old = c.create(k.Group, time.Time{})
	}
	g := newGroup(k.Group, time.Time{})
	g.offsets = old.offsets
	c.stats.Groups[old.state]--
	c.stats.Members -= len(old.members)
	for _, m := range old.members {
		c.weight -= m.weight
	}
	c.groups[k.Group] = g
	if value != nil {
		c.fill(g, &v, joining)
	}
	c.stats.Groups[g.state]++
	c.forgetUnrecorded(g)
	return nil
}

// fill gives a fresh group what its record says. Timers begin with Start.
func (c *Coordinator) fill(g *group, v *kmsg.GroupMetadataValue, joining bool) {
	g.recorded = true
	g.generation = v.Generation
	g.protocol = fromNullable(v.Protocol)
	g.since = time.UnixMilli(max(v.CurrentStateTimestamp, 0))
	for _, m := range v.Members {
		if _, ok := g.byID[m.MemberID]; ok {
			continue
		}
		rebalance := m.RebalanceTimeoutMillis
		if rebalance <= 0 {
			rebalance = m.SessionTimeoutMillis
		}
		g.insert(&member{
			id: m.MemberID, instanceID: fromNullable(m.InstanceID), clientID: m.ClientID, clientHost: m.ClientHost,
			session:    time.Duration(m.SessionTimeoutMillis) * time.Millisecond,
			rebalance:  time.Duration(rebalance) * time.Millisecond,
			protocols:  []Protocol{{g.protocol, append([]byte(nil), m.Subscription...)}},
			assignment: append([]byte(nil), m.Assignment...),
			inherited:  true,
		}, v.ProtocolType)
		c.weigh(g.members[len(g.members)-1])
		c.stats.Members++
	}
	g.protocolType = v.ProtocolType
	if len(g.members) > 0 {
		g.leader = fromNullable(v.Leader)
		g.state = Stable
	}
	if len(g.members) > 0 && joining {
		g.state = CompletingRebalance
	}
	g.subscribe()
}

// Start ends the replay of the log. It begins the sessions of all members, as if they had just been heard of. A group whose
// leader had not brought the assignments yet waits for them; one that is over its size rebalances.
func (c *Coordinator) Start(now time.Time) Effects {
	c.upkeep.start(now, c.config.CleanInterval)
	for _, id := range c.ids() {
		g := c.groups[id]
		if g.consumer != nil {
			c.startConsumers(g, now)
			continue
		}
		if g.streams != nil {
			c.startStreams(g, now)
			continue
		}
		if g.share != nil {
			c.startShares(g, now)
			continue
		}
		for _, m := range g.members {
			c.extend(g, m, now.Add(m.session))
		}
		if g.state == CompletingRebalance {
			for _, m := range g.members {
				g.syncPending[m.id] = struct{}{}
			}
			c.awaitSyncs(g, now)
		}
		if c.config.MaxSize > 0 && len(g.members) > c.config.MaxSize {
			c.rebalance(g, now)
		}
	}
	return c.effects()
}

package group

import (
	"fmt"
	"strconv"
	"time"

	"sluice/core/coordinator"
	"sluice/core/record"

	"github.com/twmb/franz-go/pkg/kbin"
)

// The records of consumer groups are Kafka's, see FORMAT.md. A key begins with its kind as int16, a value with its version, which is 0.
const (
	keyConsumerGroup  = 3
	keyConsumerMember = 5
	keyAssigned       = 6
	keyTarget         = 7
	keyCurrent        = 8
	keyPattern        = 16

	// memberRecords is how many records a member of a consumer group has.
	memberRecords = 3
)

// sinceHeader has the time at which a group's epoch began, in Unix milliseconds. The retention of offsets counts from when the last member has left, and Kafka's format has no place for
// it.
const sinceHeader = "sluice.since"

// consumerKey returns a key: its kind, the group, and what of the group it is about if that is one of many.
func consumerKey(kind int16, names ...string) []byte {
	key := kbin.AppendInt16(nil, kind)
	for _, name := range names {
		key = kbin.AppendString(key, name)
	}
	return key
}

func value() []byte { return kbin.AppendInt16(nil, 0) }

func noTags(b []byte) []byte { return kbin.AppendUvarint(b, 0) }

// oneTag appends the one tagged field 0.
func oneTag(b, field []byte) []byte {
	b = kbin.AppendUvarint(kbin.AppendUvarint(b, 1), 0)
	return append(kbin.AppendUvarint(b, uint32(len(field))), field...)
}

func (c *Coordinator) writeConsumerGroup(g *group) {
	v := kbin.AppendInt32(value(), g.consumer.epoch)
	v = oneTag(v, kbin.AppendInt64(nil, g.consumer.topics))
	c.writeSince(g, consumerKey(keyConsumerGroup, g.id), v)
}

// writeSince writes the record of a group's epoch, with the time at which it began.
func (c *Coordinator) writeSince(g *group, key, value []byte) {
	g.recorded = true
	since := record.Header{Key: sinceHeader, Value: strconv.AppendInt(nil, g.since.UnixMilli(), 10)}
	c.write(Record{Entity: g.id, Key: key, Value: value, Headers: []record.Header{since}})
}

func (c *Coordinator) writeAssigned(g *group) {
	v := noTags(kbin.AppendInt32(value(), g.consumer.assigned))
	c.write(Record{Entity: g.id, Key: consumerKey(keyAssigned, g.id), Value: v})
}

func (c *Coordinator) writeConsumerMember(g *group, m *consumerMember) {
	v := kbin.AppendCompactNullableString(value(), nullable(m.instanceID))
	v = kbin.AppendCompactNullableString(v, nullable(m.rackID))
	v = kbin.AppendCompactString(v, m.clientID)
	v = kbin.AppendCompactString(v, m.clientHost)
	v = kbin.AppendCompactArrayLen(v, len(m.topics))
	for _, name := range m.topics {
		v = kbin.AppendCompactString(v, name)
	}
	v = kbin.AppendCompactNullableString(v, nullable(m.pattern))
	v = kbin.AppendInt32(v, int32(m.rebalance.Milliseconds()))
	v = kbin.AppendCompactNullableString(v, nullable(m.assignor))
	if m.classic == nil {
		v = noTags(v)
	} else {
		v = oneTag(v, m.classic.append(kbin.AppendUvarint(nil, 1))) // 1: it is not null
	}
	c.write(Record{Entity: g.id, Key: consumerKey(keyConsumerMember, g.id, m.id), Value: v})
}

func (m *classicMember) append(b []byte) []byte {
	b = kbin.AppendInt32(b, int32(m.session.Milliseconds()))
	b = kbin.AppendCompactArrayLen(b, len(m.protocols))
	for _, p := range m.protocols {
		b = noTags(kbin.AppendCompactBytes(kbin.AppendCompactString(b, p.Name), p.Metadata))
	}
	return noTags(b)
}

func appendPartitions(b []byte, s PartitionSet) []byte {
	topics := 0
	s.ByTopic(func(TopicID, []int32) { topics++ })
	b = kbin.AppendCompactArrayLen(b, topics)
	s.ByTopic(func(id TopicID, partitions []int32) {
		b = kbin.AppendCompactArrayLen(kbin.AppendUuid(b, id), len(partitions))
		for _, p := range partitions {
			b = kbin.AppendInt32(b, p)
		}
		b = noTags(b)
	})
	return b
}

func (c *Coordinator) writeTarget(g *group, m *consumerMember) {
	c.write(Record{Entity: g.id, Key: consumerKey(keyTarget, g.id, m.id), Value: noTags(appendPartitions(value(), m.target))})
}

func (c *Coordinator) writeCurrent(g *group, m *consumerMember) {
	v := kbin.AppendInt32(kbin.AppendInt32(value(), m.epoch), m.previous)
	v = appendPartitions(appendPartitions(kbin.AppendInt8(v, int8(m.state)), m.assigned), m.revoked)
	c.write(Record{Entity: g.id, Key: consumerKey(keyCurrent, g.id, m.id), Value: noTags(v)})
}

func (c *Coordinator) writePattern(group, expression string, topics []string, now time.Time) {
	v := kbin.AppendCompactArrayLen(value(), len(topics))
	for _, name := range topics {
		v = kbin.AppendCompactString(v, name)
	}
	v = noTags(kbin.AppendInt64(kbin.AppendInt64(v, 0), now.UnixMilli())) // the version of the metadata is known to this term alone
	c.write(Record{Entity: group, Key: consumerKey(keyPattern, group, expression), Value: v})
}

func (c *Coordinator) buryPattern(group, expression string) {
	c.write(Record{Entity: group, Key: consumerKey(keyPattern, group, expression)})
}

// buryConsumer deletes the records of a member.
func (c *Coordinator) buryConsumer(group, member string) {
	for _, kind := range []int16{keyCurrent, keyTarget, keyConsumerMember} {
		c.write(Record{Entity: group, Key: consumerKey(kind, group, member)})
	}
}

// buryConsumers deletes all records of the consumer protocol that a group has.
func (c *Coordinator) buryConsumers(id string, g *consumerGroup) {
	for _, member := range g.ids() {
		c.buryConsumer(id, member)
	}
	for _, expression := range sortedKeys(g.patterns) {
		c.buryPattern(id, expression)
	}
	c.write(Record{Entity: id, Key: consumerKey(keyAssigned, id)})
	c.write(Record{Entity: id, Key: consumerKey(keyConsumerGroup, id)})
}

// writeConsumers writes all of them.
func (c *Coordinator) writeConsumers(g *group) {
	c.writeConsumerGroup(g)
	for _, id := range g.consumer.ids() {
		m := g.consumer.members[id]
		c.writeConsumerMember(g, m)
		c.writeTarget(g, m)
		c.writeCurrent(g, m)
	}
	for _, expression := range sortedKeys(g.consumer.patterns) {
		c.writePattern(g.id, expression, g.consumer.patterns[expression].topics, g.since)
	}
	c.writeAssigned(g)
}

// replayConsumer takes a record of a consumer group. What a group's members own and which state they make is found out by Start.
func (c *Coordinator) replayConsumer(kind int16, r Record) error {
	k := kbin.Reader{Src: r.Key[2:]}
	id, name := k.String(), ""
	if kind != keyConsumerGroup && kind != keyAssigned {
		name = k.String()
	}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("%w: decode the record key of a consumer group: %w", coordinator.ErrRecord, err)
	}
	g := c.groups[id]
	if r.Value == nil {
		if g != nil && g.consumer != nil {
			c.forgetConsumer(g, kind, name)
			c.forgetUnrecorded(g)
		}
		return nil
	}
	v := kbin.Reader{Src: r.Value}
	v.Int16()
	read := c.reader(kind, &v, r)
	if err := v.Complete(); err != nil {
		return fmt.Errorf("%w: decode a record of type %d of consumer group %q: %w", coordinator.ErrRecord, kind, id, err)
	}
	if g == nil {
		g = c.create(id, time.Time{})
	}
	if g.consumer == nil {
		if g.streams != nil {
			c.dropStreams(g)
		}
		c.dropClassic(g)
		g.consumer, g.protocolType = newConsumerGroup(), ConsumerProtocol
	}
	read(g, name)
	return nil
}

// forgetConsumer replays a tombstone.
func (c *Coordinator) forgetConsumer(g *group, kind int16, name string) {
	switch kind {
	case keyConsumerGroup:
		c.dropConsumers(g)
		g.recorded = false
	case keyConsumerMember:
		if m := g.consumer.members[name]; m != nil {
			c.dropConsumer(g, m)
		}
	case keyPattern:
		delete(g.consumer.patterns, name)
	}
}

// reader reads the value of a record and returns what it changes.
func (c *Coordinator) reader(kind int16, v *kbin.Reader, r Record) func(g *group, name string) {
	switch kind {
	case keyConsumerGroup:
		epoch, topics := v.Int32(), int64(0)
		readTag(v, func(field *kbin.Reader) { topics = field.Int64() })
		return func(g *group, _ string) {
			g.consumer.epoch, g.consumer.topics, g.recorded, g.since = epoch, topics, true, since(r.Headers)
		}
	case keyAssigned:
		epoch := v.Int32()
		return func(g *group, _ string) { g.consumer.assigned = epoch }
	case keyConsumerMember:
		m := readConsumerMember(v)
		return func(g *group, name string) { c.replayed(g, name).describe(c, g, m) }
	case keyTarget:
		target := readPartitions(v)
		return func(g *group, name string) { c.replayed(g, name).target = target }
	case keyCurrent:
		epoch, previous, state := v.Int32(), v.Int32(), memberState(v.Int8())
		assigned, revoked := readPartitions(v), readPartitions(v)
		return func(g *group, name string) {
			m := c.replayed(g, name)
			m.epoch, m.previous, m.state, m.assigned, m.revoked = epoch, previous, state, assigned, revoked
		}
	}
	topics := readNames(v)
	return func(g *group, name string) { g.consumer.patterns[name] = &pattern{topics: topics} }
}

// replayed returns a member by its id. Its records may come in any order.
func (c *Coordinator) replayed(g *group, id string) *consumerMember {
	m := g.consumer.members[id]
	if m == nil {
		m = &consumerMember{id: id}
		c.addConsumer(g, m)
	}
	return m
}

// describe gives a member what its record says of it.
func (m *consumerMember) describe(c *Coordinator, g *group, said consumerMember) {
	m.instanceID, m.rackID, m.clientID, m.clientHost = said.instanceID, said.rackID, said.clientID, said.clientHost
	m.topics, m.pattern, m.rebalance, m.assignor, m.classic = said.topics, said.pattern, said.rebalance, said.assignor, said.classic
	if m.instanceID != "" {
		g.consumer.static[m.instanceID] = m.id
	}
	c.weighConsumer(m)
}

func since(headers []record.Header) time.Time {
	for _, h := range headers {
		if h.Key == sinceHeader {
			ms, _ := strconv.ParseInt(string(h.Value), 10, 64)
			return time.UnixMilli(ms)
		}
	}
	return time.UnixMilli(0)
}

func readConsumerMember(v *kbin.Reader) (m consumerMember) {
	m.instanceID, m.rackID = fromNullable(v.CompactNullableString()), fromNullable(v.CompactNullableString())
	m.clientID, m.clientHost = v.CompactString(), v.CompactString()
	m.topics = readNames(v)
	m.pattern = fromNullable(v.CompactNullableString())
	m.rebalance = time.Duration(v.Int32()) * time.Millisecond
	m.assignor = fromNullable(v.CompactNullableString())
	readTag(v, func(field *kbin.Reader) {
		if field.Uvarint() == 0 {
			return
		}
		m.classic = &classicMember{session: time.Duration(field.Int32()) * time.Millisecond}
		for n := field.CompactArrayLen(); n > 0 && field.Ok(); n-- {
			p := Protocol{Name: field.CompactString(), Metadata: append([]byte(nil), field.CompactBytes()...)}
			readTag(field, nil)
			m.classic.protocols = append(m.classic.protocols, p)
		}
		if len(m.classic.protocols) == 0 {
			m.classic = nil // nobody writes that
		}
	})
	return m
}

func readNames(v *kbin.Reader) []string {
	var names []string
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		names = append(names, v.CompactString())
	}
	return names
}

func readPartitions(v *kbin.Reader) PartitionSet {
	var list []PartitionID
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		id := TopicID(v.Uuid())
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			list = append(list, PartitionID{id, v.Int32()})
		}
		readTag(v, nil)
	}
	return NewPartitionSet(list)
}

// readTag reads the tagged fields that end a structure, and gives field 0 to read if it is there.
func readTag(v *kbin.Reader, read func(field *kbin.Reader)) {
	readTags(v, func(tag uint32, field *kbin.Reader) {
		if tag == 0 && read != nil {
			read(field)
		}
	})
}

// readTags reads the tagged fields that end a structure.
func readTags(v *kbin.Reader, read func(tag uint32, field *kbin.Reader)) {
	for n := v.Uvarint(); n > 0 && v.Ok(); n-- {
		tag := v.Uvarint()
		field := kbin.Reader{Src: v.Span(int(v.Uvarint()))}
		read(tag, &field)
	}
}

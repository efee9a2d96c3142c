package group

import (
	"fmt"
	"strconv"
	"time"

	"sluice/core/coordinator"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The records of streams groups are Kafka's, see FORMAT.md.
const (
	keyStreamsGroup    = 17
	keyStreamsMember   = 19
	keyStreamsAssigned = 20
	keyStreamsTarget   = 21
	keyStreamsCurrent  = 22
	keyTopology        = 23
)

// standbysKey is what Kafka calls the number of copies in the record of a group.
const standbysKey = "num.standby.replicas"

// appendTags appends tagged fields, numbered in their order.
func appendTags(b []byte, fields ...[]byte) []byte {
	b = kbin.AppendUvarint(b, uint32(len(fields)))
	for tag, field := range fields {
		b = kbin.AppendUvarint(kbin.AppendUvarint(b, uint32(tag)), uint32(len(field)))
		b = append(b, field...)
	}
	return b
}

func (c *Coordinator) writeStreamsGroup(g *group) {
	sg := g.streams
	validated := int32(-1) // the epoch of the topology, once it can run
	if sg.ready {
		validated = sg.topology.Epoch
	}
	standbys := kbin.AppendCompactString(kbin.AppendCompactArrayLen(nil, 1), standbysKey)
	standbys = noTags(kbin.AppendCompactString(standbys, strconv.Itoa(int(sg.standbys))))
	v := kbin.AppendInt64(kbin.AppendInt32(value(), sg.epoch), sg.topics)
	c.writeSince(g, consumerKey(keyStreamsGroup, g.id), appendTags(v, kbin.AppendInt32(nil, validated), standbys))
}

func (c *Coordinator) writeStreamsAssigned(g *group) {
	c.write(Record{Entity: g.id, Key: consumerKey(keyStreamsAssigned, g.id), Value: noTags(kbin.AppendInt32(value(), g.streams.assigned))})
}

func (c *Coordinator) writeStreamsMember(g *group, m *streamsMember) {
	v := kbin.AppendCompactNullableString(value(), nil) // there are no static members
	v = kbin.AppendCompactNullableString(v, nullable(m.RackID))
	v = kbin.AppendCompactString(kbin.AppendCompactString(v, m.ClientID), m.ClientHost)
	v = kbin.AppendInt32(kbin.AppendInt32(v, int32(m.Rebalance.Milliseconds())), m.topology)
	v = kbin.AppendCompactString(v, m.ProcessID)
	if m.Endpoint == (Endpoint{}) {
		v = kbin.AppendInt8(v, -1)
	} else {
		v = kbin.AppendCompactString(kbin.AppendInt8(v, 1), m.Endpoint.Host)
		v = noTags(kbin.AppendUint16(v, m.Endpoint.Port))
	}
	v = kbin.AppendCompactArrayLen(v, len(m.Tags))
	for _, key := range sortedKeys(m.Tags) {
		v = noTags(kbin.AppendCompactString(kbin.AppendCompactString(v, key), m.Tags[key]))
	}
	c.write(Record{Entity: g.id, Key: consumerKey(keyStreamsMember, g.id, m.MemberID), Value: noTags(v)})
}

// appendTasks appends tasks role by role. since has the epochs from which on a member has had its active tasks; nil: they are not written.
func appendTasks(b []byte, s TaskSet, since map[Task]int32) []byte {
	for _, role := range []Role{Active, Standby, WarmUp} {
		n := 0
		s.BySubtopology(role, func(string, []int32) { n++ })
		b = kbin.AppendCompactArrayLen(b, n)
		s.BySubtopology(role, func(id string, partitions []int32) {
			b = appendInt32s(kbin.AppendCompactString(b, id), partitions)
			if role != Active || since == nil {
				b = noTags(b)
				return
			}
			epochs := make([]int32, len(partitions))
			for i, p := range partitions {
				epochs[i] = since[Task{Active, id, p}]
			}
			b = appendTags(b, appendInt32s(nil, epochs))
		})
	}
	return b
}

func appendInt32s(b []byte, list []int32) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, n := range list {
		b = kbin.AppendInt32(b, n)
	}
	return b
}

func (c *Coordinator) writeStreamsTarget(g *group, m *streamsMember) {
	c.write(Record{Entity: g.id, Key: consumerKey(keyStreamsTarget, g.id, m.MemberID), Value: noTags(appendTasks(value(), m.target, nil))})
}

func (c *Coordinator) writeStreamsCurrent(g *group, m *streamsMember) {
	v := kbin.AppendInt32(kbin.AppendInt32(value(), m.epoch), m.previous)
	v = kbin.AppendInt8(v, int8(m.state)+1) // Kafka begins with 1 here
	v = appendTasks(appendTasks(v, m.assigned, m.since), m.revoked, m.since)
	c.write(Record{Entity: g.id, Key: consumerKey(keyStreamsCurrent, g.id, m.MemberID), Value: noTags(v)})
}

func (c *Coordinator) writeTopology(g *group) {
	c.write(Record{Entity: g.id, Key: consumerKey(keyTopology, g.id), Value: topologyValue(g.streams.topology)})
}

// topologyValue is the record of a topology, by which two are compared too.
func topologyValue(t *Topology) []byte {
	v := kbin.AppendCompactArrayLen(kbin.AppendInt32(value(), t.Epoch), len(t.Subtopologies))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		v = appendNames(appendNames(kbin.AppendCompactString(v, s.SubtopologyID), s.SourceTopics), s.SourceTopicRegex)
		v = appendInternal(v, s.StateChangelogTopics)
		v = appendInternal(appendNames(v, s.RepartitionSinkTopics), s.RepartitionSourceTopics)
		v = kbin.AppendCompactArrayLen(v, len(s.CopartitionGroups))
		for _, g := range s.CopartitionGroups {
			v = noTags(appendInt16s(appendInt16s(appendInt16s(v, g.SourceTopics), g.SourceTopicRegex), g.RepartitionSourceTopics))
		}
		v = noTags(v)
	}
	return noTags(v)
}

func appendNames(b []byte, names []string) []byte {
	b = kbin.AppendCompactArrayLen(b, len(names))
	for _, name := range names {
		b = kbin.AppendCompactString(b, name)
	}
	return b
}

func appendInt16s(b []byte, list []int16) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, n := range list {
		b = kbin.AppendInt16(b, n)
	}
	return b
}

func appendInternal(b []byte, topics []InternalTopic) []byte {
	b = kbin.AppendCompactArrayLen(b, len(topics))
	for _, t := range topics {
		b = kbin.AppendInt16(kbin.AppendInt32(kbin.AppendCompactString(b, t.Topic), t.NumPartitions), t.ReplicationFactor)
		b = kbin.AppendCompactArrayLen(b, len(t.Configs))
		for _, c := range t.Configs {
			b = noTags(kbin.AppendCompactString(kbin.AppendCompactString(b, c.Key), c.Value))
		}
		b = noTags(b)
	}
	return b
}

// buryStreamsMember deletes the records of a member.
func (c *Coordinator) buryStreamsMember(group, member string) {
	for _, kind := range []int16{keyStreamsCurrent, keyStreamsTarget, keyStreamsMember} {
		c.write(Record{Entity: group, Key: consumerKey(kind, group, member)})
	}
}

// buryStreams deletes all records of the streams protocol that a group has.
func (c *Coordinator) buryStreams(id string, g *streamsGroup) {
	for _, member := range g.ids() {
		c.buryStreamsMember(id, member)
	}
	for _, kind := range []int16{keyStreamsAssigned, keyTopology, keyStreamsGroup} {
		c.write(Record{Entity: id, Key: consumerKey(kind, id)})
	}
}

// writeStreams writes all of them.
func (c *Coordinator) writeStreams(g *group) {
	c.writeTopology(g)
	c.writeStreamsGroup(g)
	for _, id := range g.streams.ids() {
		m := g.streams.members[id]
		c.writeStreamsMember(g, m)
		c.writeStreamsTarget(g, m)
		c.writeStreamsCurrent(g, m)
	}
	c.writeStreamsAssigned(g)
}

// replayStreams takes a record of a streams group. Which state its members make is found out by Start.
func (c *Coordinator) replayStreams(kind int16, r Record) error {
	k := kbin.Reader{Src: r.Key[2:]}
	id, name := k.String(), ""
	if kind == keyStreamsMember || kind == keyStreamsTarget || kind == keyStreamsCurrent {
		name = k.String()
	}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("%w: decode the record key of a streams group: %w", coordinator.ErrRecord, err)
	}
	g := c.groups[id]
	if r.Value == nil {
		if g != nil && g.streams != nil {
			c.forgetStreams(g, kind, name)
			c.forgetUnrecorded(g)
		}
		return nil
	}
	v := kbin.Reader{Src: r.Value}
	v.Int16()
	read := c.streamsReader(kind, &v, r)
	if err := v.Complete(); err != nil {
		return fmt.Errorf("%w: decode a record of type %d of streams group %q: %w", coordinator.ErrRecord, kind, id, err)
	}
	if g == nil {
		g = c.create(id, time.Time{})
	}
	if g.streams == nil {
		if g.consumer != nil {
			c.dropConsumers(g)
		}
		c.dropClassic(g)
		g.streams, g.protocolType = newStreamsGroup(), StreamsProtocol
	}
	read(g, name)
	return nil
}

// forgetStreams replays a tombstone.
func (c *Coordinator) forgetStreams(g *group, kind int16, name string) {
	switch kind {
	case keyStreamsGroup:
		c.dropStreams(g)
		g.recorded = false
	case keyStreamsMember:
		if m := g.streams.members[name]; m != nil {
			c.dropStreamsMember(g, m)
		}
	}
}

// streamsReader reads the value of a record and returns what it changes.
func (c *Coordinator) streamsReader(kind int16, v *kbin.Reader, r Record) func(g *group, name string) {
	switch kind {
	case keyStreamsGroup:
		return readStreamsGroup(v, r)
	case keyStreamsAssigned:
		epoch := v.Int32()
		readTag(v, nil)
		return func(g *group, _ string) { g.streams.assigned = epoch }
	case keyStreamsMember:
		info, topology := readStreamsMember(v)
		return func(g *group, name string) {
			m := c.replayedStreams(g, name)
			m.StreamsMemberInfo, m.topology = info, topology
			m.MemberID = name
			c.weighStreams(m)
		}
	case keyStreamsTarget:
		target := readTasks(v, nil)
		readTag(v, nil)
		return func(g *group, name string) { c.replayedStreams(g, name).target = target }
	case keyStreamsCurrent:
		epoch, previous, state, since := v.Int32(), v.Int32(), memberState(v.Int8()-1), map[Task]int32{}
		assigned, revoked := readTasks(v, since), readTasks(v, since)
		readTag(v, nil)
		return func(g *group, name string) {
			m := c.replayedStreams(g, name)
			m.epoch, m.previous, m.state, m.assigned, m.revoked, m.since = epoch, previous, state, assigned, revoked, since
		}
	}
	t := readTopology(v)
	return func(g *group, _ string) { c.adopt(g.streams, t) }
}

func readStreamsGroup(v *kbin.Reader, r Record) func(g *group, name string) {
	epoch, topics, validated, standbys := v.Int32(), v.Int64(), int32(-1), int32(0)
	readTags(v, func(tag uint32, field *kbin.Reader) {
		switch tag {
		case 0:
			validated = field.Int32()
		case 1:
			for n := field.CompactArrayLen(); n > 0 && field.Ok(); n-- {
				key, value := field.CompactString(), field.CompactString()
				if readTag(field, nil); key == standbysKey {
					n, _ := strconv.ParseInt(value, 10, 32)
					standbys = int32(n)
				}
			}
		}
	})
	return func(g *group, _ string) {
		g.streams.epoch, g.streams.topics, g.streams.ready, g.streams.standbys = epoch, topics, validated >= 0, standbys
		g.recorded, g.since = true, since(r.Headers)
	}
}

// replayedStreams returns a member by its id. Its records may come in any order.
func (c *Coordinator) replayedStreams(g *group, id string) *streamsMember {
	m := g.streams.members[id]
	if m == nil {
		m = &streamsMember{StreamsMemberInfo: StreamsMemberInfo{MemberID: id}}
		c.addStreams(g, m)
	}
	return m
}

func readStreamsMember(v *kbin.Reader) (m StreamsMemberInfo, topology int32) {
	v.CompactNullableString()
	m.RackID = fromNullable(v.CompactNullableString())
	m.ClientID, m.ClientHost = v.CompactString(), v.CompactString()
	m.Rebalance, topology = time.Duration(v.Int32())*time.Millisecond, v.Int32()
	m.ProcessID = v.CompactString()
	if v.Int8() >= 0 {
		m.Endpoint = Endpoint{v.CompactString(), v.Uint16()}
		readTag(v, nil)
	}
	m.Tags = map[string]string{}
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		key := v.CompactString()
		m.Tags[key] = v.CompactString()
		readTag(v, nil)
	}
	readTag(v, nil)
	return m, topology
}

// readTasks reads tasks role by role, and into since the epochs from which on they are had if these are there.
func readTasks(v *kbin.Reader, since map[Task]int32) TaskSet {
	var list []Task
	for _, role := range []Role{Active, Standby, WarmUp} {
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			id, partitions := v.CompactString(), readInts(v, (*kbin.Reader).Int32)
			for _, p := range partitions {
				list = append(list, Task{role, id, p})
			}
			readTag(v, func(field *kbin.Reader) {
				for i, epoch := range readInts(field, (*kbin.Reader).Int32) {
					if i < len(partitions) && since != nil {
						since[Task{role, id, partitions[i]}] = epoch
					}
				}
			})
		}
	}
	return NewTaskSet(list)
}

func readInts[T any](v *kbin.Reader, read func(*kbin.Reader) T) []T {
	var list []T
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		list = append(list, read(v))
	}
	return list
}

func readTopology(v *kbin.Reader) *Topology {
	t := &Topology{Epoch: v.Int32()}
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		s := Subtopology{SubtopologyID: v.CompactString(), SourceTopics: readNames(v), SourceTopicRegex: readNames(v)}
		s.StateChangelogTopics = readInternal(v)
		s.RepartitionSinkTopics, s.RepartitionSourceTopics = readNames(v), readInternal(v)
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			g := CopartitionGroup{}
			g.SourceTopics, g.SourceTopicRegex = readInts(v, (*kbin.Reader).Int16), readInts(v, (*kbin.Reader).Int16)
			g.RepartitionSourceTopics = readInts(v, (*kbin.Reader).Int16)
			readTag(v, nil)
			s.CopartitionGroups = append(s.CopartitionGroups, g)
		}
		readTag(v, nil)
		t.Subtopologies = append(t.Subtopologies, s)
	}
	readTag(v, nil)
	return t
}

func readInternal(v *kbin.Reader) []InternalTopic {
	var topics []InternalTopic
	for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
		t := InternalTopic{Topic: v.CompactString(), NumPartitions: v.Int32(), ReplicationFactor: v.Int16()}
		for n := v.CompactArrayLen(); n > 0 && v.Ok(); n-- {
			t.Configs = append(t.Configs, kmsg.TopicInfoConfig{Key: v.CompactString(), Value: v.CompactString()})
			readTag(v, nil)
		}
		readTag(v, nil)
		topics = append(topics, t)
	}
	return topics
}

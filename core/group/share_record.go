package group

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"sluice/core/coordinator"
)

// The records of share groups are Kafka's, see FORMAT.md.
const (
	keyShareMember  = 10
	keyShareGroup   = 11
	keyShareCurrent = 14
)

func (c *Coordinator) writeShareGroup(g *group) {
	v := noTags(kbin.AppendInt64(kbin.AppendInt32(value(), g.share.epoch), g.share.topics))
	g.recorded = true
	c.write(Record{Entity: g.id, Key: consumerKey(keyShareGroup, g.id), Value: v})
}

func (c *Coordinator) writeShareMember(group string, m *shareMember) {
	v := kbin.AppendCompactNullableString(value(), nullable(m.rackID))
	v = kbin.AppendCompactString(kbin.AppendCompactString(v, m.clientID), m.clientHost)
	v = kbin.AppendCompactArrayLen(v, len(m.topics))
	for _, name := range m.topics {
		v = kbin.AppendCompactString(v, name)
	}
	c.write(Record{Entity: group, Key: consumerKey(keyShareMember, group, m.id), Value: noTags(v)})
}

func (c *Coordinator) writeShareCurrent(group string, m *shareMember) {
	v := kbin.AppendInt8(kbin.AppendInt32(kbin.AppendInt32(value(), m.epoch), m.previous), int8(stable))
	c.write(Record{Entity: group, Key: consumerKey(keyShareCurrent, group, m.id), Value: noTags(appendPartitions(v, m.assigned))})
}

func (c *Coordinator) buryShareMember(group, member string) {
	c.write(Record{Entity: group, Key: consumerKey(keyShareCurrent, group, member)})
	c.write(Record{Entity: group, Key: consumerKey(keyShareMember, group, member)})
}

// writeShares writes all records of a share group.
func (c *Coordinator) writeShares(g *group) {
	c.writeShareGroup(g)
	for _, id := range sortedKeys(g.share.members) {
		c.writeShareMember(g.id, g.share.members[id])
		c.writeShareCurrent(g.id, g.share.members[id])
	}
}

// replayShare takes a record of a share group.
func (c *Coordinator) replayShare(kind int16, r Record) error {
	k := kbin.Reader{Src: r.Key[2:]}
	id, member := k.String(), ""
	if kind != keyShareGroup {
		member = k.String()
	}
	if err := k.Complete(); err != nil {
		return fmt.Errorf("%w: decode the record key of a share group: %w", coordinator.ErrRecord, err)
	}
	g := c.groups[id]
	if r.Value == nil {
		if g != nil && g.share != nil {
			c.forgetShare(g, kind, member)
		}
		return nil
	}
	v := kbin.Reader{Src: r.Value}
	v.Int16()
	read := c.shareReader(kind, &v)
	if err := v.Complete(); err != nil {
		return fmt.Errorf("%w: decode a record of type %d of share group %q: %w", coordinator.ErrRecord, kind, id, err)
	}
	if g == nil {
		g = c.createShare(id, time.Time{})
	}
	if g.share == nil {
		return fmt.Errorf("%w: group %q is not a share group", coordinator.ErrRecord, id)
	}
	read(g, member)
	return nil
}

// forgetShare replays a tombstone.
func (c *Coordinator) forgetShare(g *group, kind int16, member string) {
	switch m := g.share.members[member]; {
	case kind == keyShareMember && m != nil:
		c.dropShare(g, m)
	case kind == keyShareGroup:
		for _, m := range g.share.members {
			c.dropShare(g, m)
		}
		c.forget(g)
	}
}

// shareReader reads the value of a record and returns what it changes.
func (c *Coordinator) shareReader(kind int16, v *kbin.Reader) func(g *group, member string) {
	replayed := func(g *group, id string) *shareMember {
		if m := g.share.members[id]; m != nil {
			return m
		}
		return c.addShare(g, id)
	}
	switch kind {
	case keyShareGroup:
		epoch, topics := v.Int32(), v.Int64()
		readTag(v, nil)
		return func(g *group, _ string) { g.share.epoch, g.share.topics, g.recorded = epoch, topics, true }
	case keyShareMember:
		rackID, clientID, clientHost, topics := fromNullable(v.CompactNullableString()), v.CompactString(), v.CompactString(), readNames(v)
		readTag(v, nil)
		return func(g *group, id string) {
			m := replayed(g, id)
			m.rackID, m.clientID, m.clientHost, m.topics = rackID, clientID, clientHost, topics
			c.weighShare(m)
		}
	}
	epoch, previous := v.Int32(), v.Int32()
	v.Int8()
	assigned := readPartitions(v)
	readTag(v, nil)
	return func(g *group, id string) {
		m := replayed(g, id)
		m.epoch, m.previous, m.assigned = epoch, previous, assigned
	}
}

// buryShares deletes all records of a share group.
func (c *Coordinator) buryShares(g *group) {
	for _, id := range sortedKeys(g.share.members) {
		c.buryShareMember(g.id, id)
	}
	c.write(Record{Entity: g.id, Key: consumerKey(keyShareGroup, g.id)})
}

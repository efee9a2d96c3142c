package group

import "maps"

// A client that has lost its coordinator may join again, though nothing has changed: Sarama does. If it is the leader, a rebalance would follow, in which all members wait
// for the next heartbeat of the slowest one. So it goes on in its generation, unless its assignments show that it knows other partitions.

// plainlyAssigned tells whether a group's assignor goes by nothing but members and partitions.
func (g *group) plainlyAssigned() bool {
	return g.protocolType == ConsumerProtocol && (g.protocol == "range" || g.protocol == "roundrobin")
}

// resumes tells whether a JoinGroup is the first word of a member to a coordinator that took over, and says nothing new.
func (g *group) resumes(m *member, e Join) bool {
	if !m.inherited || g.state != Stable || !g.plainlyAssigned() {
		return false
	}
	before, _ := m.metadata(g.protocol) // the log has that of the group's protocol alone
	now, offered := (&member{protocols: e.Protocols}).metadata(g.protocol)
	return offered && string(now) == string(before)
}

// assignsOthers tells whether the leader of a stable group has shared out other partitions than the members have.
func (g *group) assignsOthers(m *member, e Sync) bool {
	if g.leader != m.id || len(e.Assignments) == 0 || !g.plainlyAssigned() {
		return false
	}
	have, shared := namedPartitions{}, namedPartitions{}
	for _, m := range g.members {
		have.add(m.assignment)
		shared.add(e.Assignments[m.id])
	}
	return !maps.Equal(have, shared)
}

type namedPartition struct {
	topic string
	index int32
}

type namedPartitions map[namedPartition]struct{}

func (s namedPartitions) add(assignment []byte) {
	for _, t := range readAssignment(assignment).Topics {
		for _, index := range t.Partitions {
			s[namedPartition{t.Topic, index}] = struct{}{}
		}
	}
}

package group

// A client that has lost its coordinator may join again, though nothing has changed: Sarama does. If it is the leader, a rebalance would follow, in which all members wait
// for the next heartbeat of the slowest one. What follows lets it go on in its generation.

// resumes tells whether a JoinGroup is the first word of a member to a coordinator that took over, and a rebalance would change nothing.
func (c *Coordinator) resumes(g *group, m *member, e Join) bool {
	if !m.inherited || g.state != Stable || g.protocolType != ConsumerProtocol {
		return false
	}
	if g.protocol != "range" && g.protocol != "roundrobin" { // other assignors may go by more than members and partitions
		return false
	}
	before, _ := m.metadata(g.protocol) // the log has that of the group's protocol alone
	now, offered := (&member{protocols: e.Protocols}).metadata(g.protocol)
	return offered && string(now) == string(before) && (g.leader != m.id || c.assignedAll(g))
}

// assignedAll tells whether the members have the partitions that their topics have now, and no others.
func (c *Coordinator) assignedAll(g *group) bool {
	if g.subscribed == nil {
		return false
	}
	existing := 0
	for name := range g.subscribed {
		if _, partitions, ok := c.config.Topics.Topic(name); ok {
			existing += int(partitions)
		}
	}
	var assigned []PartitionID
	named := 0
	for _, m := range g.members {
		topics := readAssignment(m.assignment).Topics
		assigned = append(assigned, c.partitionIDs(topics)...)
		for _, t := range topics {
			named += len(t.Partitions)
		}
	}
	return named == existing && len(NewPartitionSet(assigned)) == existing
}

package group

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"

	"pgregory.net/rapid"
)

// durableConsumers is what of the consumer protocol must survive a failover.
type durableConsumers struct {
	Epoch, Assigned int32
	Topics          int64
	Patterns        map[string][]string
	Members         []durableConsumer
}

type durableConsumer struct {
	Info                      ConsumerMemberInfo
	Pattern                   string
	Epoch, Previous           int32
	State                     memberState
	Assigned, Revoked, Target string
	Classic                   *classicMemberInfo
}

type classicMemberInfo struct {
	Session   time.Duration
	Protocols []Protocol
}

func durableConsumersOf(g *group) *durableConsumers {
	if g.consumer == nil {
		return nil
	}
	d := &durableConsumers{Epoch: g.consumer.epoch, Assigned: g.consumer.assigned, Topics: g.consumer.topics, Patterns: map[string][]string{}}
	for expression, p := range g.consumer.patterns {
		d.Patterns[expression] = append([]string{}, p.topics...)
	}
	for _, id := range g.consumer.ids() {
		m := g.consumer.members[id]
		member := durableConsumer{
			Info: ConsumerMemberInfo{
				MemberID: id, InstanceID: m.instanceID, RackID: m.rackID, ClientID: m.clientID, ClientHost: m.clientHost, Rebalance: m.rebalance,
				Topics: append([]string{}, m.topics...), Assignor: m.assignor,
			},
			Pattern: m.pattern, Epoch: m.epoch, Previous: m.previous, State: m.state,
			Assigned: m.assigned.String(), Revoked: m.revoked.String(), Target: m.target.String(),
		}
		if m.classic != nil {
			member.Classic = &classicMemberInfo{m.classic.session, m.classic.protocols}
		}
		d.Members = append(d.Members, member)
	}
	return d
}

// checkConsumers holds for every consumer group after every step.
func (w *walk) checkConsumers(g *group) {
	cg := g.consumer
	if g.state != cg.state() || len(g.members) > 0 || g.joining > 0 {
		w.t.Fatalf("consumer group %s is %v, its members make it %v; %d classic members are left", g.id, g.state, cg.state(), len(g.members))
	}
	owned := 0
	for id, m := range cg.members {
		for _, p := range m.assigned.with(m.revoked) {
			owned++
			if cg.owners[p].member != m {
				w.t.Fatalf("%v is of member %s, and not noted so", p, id)
			}
		}
		if (m.state == revoking) != (len(m.revoked) > 0) {
			w.t.Fatalf("member %s is in state %d with %v to give up", id, m.state, m.revoked)
		}
		if m.session == nil || m.session.index < 0 {
			w.t.Fatalf("member %s has no session", id)
		}
		if m.instanceID != "" && cg.static[m.instanceID] != id {
			w.t.Fatalf("instance %s is %q, not %s", m.instanceID, cg.static[m.instanceID], id)
		}
	}
	if owned != len(cg.owners) {
		w.t.Fatalf("%d partitions have owners, the members have %d", len(cg.owners), owned)
	}
}

// consumerWalk is a walk in which consumers of both protocols come and go in one group.
type consumerWalk struct {
	*walk
	topics    *testTopics
	consumers []*consumer
	names     int
}

// consumer is what a client believes: a member of the consumer protocol, or a classic one with eager rebalances.
type consumer struct {
	name, instance, member string
	classic, joined        bool
	epoch                  int32
	leads                  bool
	others                 []JoinMember
	told, uses             PartitionSet
	waiting                Ticket // of a JoinGroup or SyncGroup
	unsynced               bool   // a classic one has joined and has no assignment yet
	deaf                   bool   // the next answer is lost
	full                   bool   // one was lost: it says everything again, and wants to be told
}

// TestConsumerWalk: whatever members of either protocol do, no partition has two readers, and in the end each partition has one.
func TestConsumerWalk(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newConsumerWalk(t)
		t.Repeat(map[string]func(*rapid.T){
			"":       func(t *rapid.T) { w.check(); w.checkReaders() },
			"act":    func(t *rapid.T) { w.act(w.any(t)) },
			"round":  func(t *rapid.T) { w.round(); w.advance(time.Second) },
			"deaf":   func(t *rapid.T) { c := w.any(t); c.deaf = !c.classic; w.act(c); c.deaf = false },
			"leave":  func(t *rapid.T) { w.leaveAs(t, w.any(t)) },
			"crash":  func(t *rapid.T) { w.any(t).restart() },
			"change": func(t *rapid.T) { w.changeProtocol(w.any(t)) },
			"topic": func(t *rapid.T) {
				w.topics.set(rapid.SampledFrom([]string{"t", "u", "other"}).Draw(t, "topic"), rapid.Int32Range(0, 4).Draw(t, "partitions"))
			},
			"advance":  func(t *rapid.T) { w.advance(time.Duration(rapid.IntRange(1, 30).Draw(t, "s")) * time.Second) },
			"clean":    func(t *rapid.T) { w.machine.clean(w.now); w.take(w.machine.effects()) },
			"restart":  func(t *rapid.T) { w.failover() },
			"snapshot": func(t *rapid.T) { w.snapshot() },
		})
		w.converge()
	})
}

// A static member changes its protocol, and so the group's, before the classic leader has noticed new partitions.
func TestUpgradeAssignsNewPartitions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newConsumerWalk(t)
		for _, c := range w.consumers {
			c.classic = true
			c.instance = "i" + c.name
		}
		w.topics.set("t", rapid.Int32Range(0, 2).Draw(t, "partitions"))
		for range 10 {
			w.round()
		}
		w.changeProtocol(w.any(t))
		w.converge()
	})
}

func newConsumerWalk(t *rapid.T) *consumerWalk {
	w := &consumerWalk{walk: newWalk(t), topics: &testTopics{version: 1, partitions: map[string]int32{"t": 3, "u": 2}}}
	w.config.Topics, w.config.MaxSize, w.config.InitialDelay = w.topics, 0, 0
	w.machine = New(w.config)
	for i := range 4 {
		c := &consumer{name: string(rune('a' + i)), classic: rapid.Bool().Draw(t, "classic")}
		if rapid.Bool().Draw(t, "static") {
			c.instance = "i" + c.name
		}
		w.consumers = append(w.consumers, c)
	}
	return w
}

func (w *consumerWalk) any(t *rapid.T) *consumer {
	return rapid.SampledFrom(w.consumers).Draw(t, "consumer")
}

// restart is a crash of the client: it knows nothing any more.
func (c *consumer) restart() {
	*c = consumer{name: c.name, instance: c.instance, classic: c.classic}
}

func (w *consumerWalk) changeProtocol(c *consumer) {
	c.restart()
	c.classic = !c.classic
}

func (w *consumerWalk) failover() {
	w.restart()
	for _, c := range w.consumers {
		c.waiting = 0
	}
}

// act has a client do what it would do next.
func (w *consumerWalk) act(c *consumer) {
	switch {
	case c.waiting != 0:
	case !c.classic:
		w.beat(c)
	case c.unsynced:
		w.syncClassic(c)
	case !c.joined:
		w.joinClassic(c)
	default:
		w.beatClassic(c)
	}
}

func (w *consumerWalk) round() {
	for _, c := range w.consumers {
		w.act(c)
	}
}

// tell asks and hands the answer to the client, now or when it comes.
func (w *consumerWalk) tell(c *consumer, e Event) {
	w.heard = func(of Event, r any) { w.hear(of, r) }
	w.ask(e)
}

// beat sends a heartbeat of the consumer protocol. The client takes up the newest assignment first, as it has been told of it: it gives up what it has lost, and uses the rest.
func (w *consumerWalk) beat(c *consumer) {
	if c.member == "" {
		w.names++
		c.member = fmt.Sprint(c.name, w.names)
	}
	c.uses = c.told
	owned := c.uses
	e := ConsumerHeartbeat{Ticket: w.next(), Group: "g0", Epoch: c.epoch, Owned: &owned, Full: c.full}
	e.ConsumerMemberInfo = ConsumerMemberInfo{MemberID: c.member, InstanceID: c.instance, ClientID: c.name, ClientHost: "/h", Rebalance: 9 * time.Second}
	if !c.joined {
		c.told, c.uses, owned, e.Epoch = nil, nil, nil, epochJoin
	}
	if !c.joined || c.full {
		e.Topics, e.Pattern = []string{"t", "u"}, new(string)
		if c.name > "b" {
			e.Topics, *e.Pattern = []string{}, "t|u"
		}
	}
	c.full = false
	w.tell(c, e)
}

func (w *consumerWalk) joinClassic(c *consumer) {
	c.told, c.uses, c.waiting = nil, nil, w.next()
	w.tell(c, Join{
		Ticket: c.waiting, Group: "g0", MemberID: c.member, InstanceID: c.instance, ClientID: c.name, ClientHost: "/h", ProtocolType: ConsumerProtocol,
		Protocols: []Protocol{{"range", classicMetadata(nil, "t", "u")}}, Session: 45 * time.Second, Rebalance: 9 * time.Second, RequireMemberID: true, SkipAssignment: true,
	})
}

func (w *consumerWalk) beatClassic(c *consumer) {
	w.tell(c, Heartbeat{Ticket: w.next(), Group: "g0", Generation: c.epoch, MemberID: c.member, InstanceID: c.instance})
}

// sync gets the assignment. Who leads brings those of all.
func (w *consumerWalk) syncClassic(c *consumer) {
	c.waiting, c.unsynced = w.next(), false
	e := Sync{Ticket: c.waiting, Group: "g0", Generation: c.epoch, MemberID: c.member, InstanceID: c.instance, Assignments: map[string][]byte{}}
	if c.leads {
		all := w.topics.all()
		for i, m := range c.others {
			var share PartitionSet
			for n := i; n < len(all); n += len(c.others) {
				if name := w.topics.Name(all[n].Topic); name != "other" {
					share = append(share, all[n])
				}
			}
			e.Assignments[m.MemberID] = classicAssignment(share)
		}
	}
	w.tell(c, e)
}

// hear gives an answer to the client that asked.
func (w *consumerWalk) hear(of Event, response any) {
	switch e := of.(type) {
	case ConsumerHeartbeat:
		w.heardBeat(w.clientOf(e.ClientID), e, response.(ConsumerHeartbeatResponse))
	case Join:
		if c := w.clientOf(e.ClientID); c.waiting == e.Ticket {
			c.waiting = 0
			c.heardJoin(response.(JoinResponse))
		}
	case Sync:
		r := response.(SyncResponse)
		if c := w.memberOf(e.MemberID); c != nil && c.waiting == e.Ticket {
			c.waiting = 0
			if r.Code != kcode.None {
				c.again(r.Code)
				return
			}
			c.told = w.machine.partitionIDs(readAssignment(r.Assignment).Topics)
			c.uses = c.told
		}
	case Heartbeat:
		if c := w.memberOf(e.MemberID); c != nil && response.(HeartbeatResponse).Code != kcode.None {
			c.again(response.(HeartbeatResponse).Code)
		}
	}
}

func (w *consumerWalk) clientOf(name string) *consumer {
	return w.consumers[slices.IndexFunc(w.consumers, func(c *consumer) bool { return c.name == name })]
}

func (w *consumerWalk) memberOf(id string) *consumer {
	for _, c := range w.consumers {
		if c.member == id {
			return c
		}
	}
	return nil
}

// again is what a classic client does with an error: it joins again, without its id if that is not known any more.
func (c *consumer) again(code int16) {
	c.joined, c.unsynced, c.told, c.uses = false, false, nil, nil
	if code == kcode.UnknownMemberID || code == kcode.FencedInstanceID {
		c.member = ""
	}
}

func (w *consumerWalk) heardBeat(c *consumer, e ConsumerHeartbeat, r ConsumerHeartbeatResponse) {
	switch {
	case c.member != e.MemberID || e.Epoch < 0:
	case c.deaf:
		c.full = true
	case r.Code == kcode.None:
		c.joined, c.epoch = true, r.Epoch
		if r.Assigned {
			c.told = r.Partition
		}
	case r.Code == kcode.UnknownMemberID || r.Code == kcode.FencedMemberEpoch:
		c.joined, c.told, c.uses = false, nil, nil
	case r.Code == kcode.UnreleasedInstanceID: // another one of its kind lives until its session ends
	default:
		w.t.Fatalf("heartbeat %+v: %s %s", e, kcode.Name(r.Code), r.Message)
	}
}

func (c *consumer) heardJoin(r JoinResponse) {
	switch r.Code {
	case kcode.None:
		c.member, c.epoch, c.joined, c.unsynced = r.MemberID, r.Generation, true, true
		c.leads, c.others = r.Leader == r.MemberID && !r.SkipAssignment, r.Members
	case kcode.MemberIDRequired:
		c.member = r.MemberID
	case kcode.RebalanceInProgress:
	default:
		c.again(r.Code)
	}
}

func (w *consumerWalk) leaveAs(t *rapid.T, c *consumer) {
	switch {
	case c.member == "" || c.waiting != 0:
	case c.classic:
		w.tell(c, Leave{Ticket: w.next(), Group: "g0", Members: []LeaveMember{{c.member, c.instance}}})
		c.restart()
	default:
		epoch := int32(epochLeave)
		if c.instance != "" && rapid.Bool().Draw(t, "comes back") {
			epoch = epochAbsent
		}
		member := c.member
		c.restart()
		w.tell(c, ConsumerHeartbeat{Ticket: w.next(), Group: "g0", Epoch: epoch, ConsumerMemberInfo: ConsumerMemberInfo{MemberID: member, InstanceID: c.instance, ClientID: c.name}})
	}
}

// current tells whether a client is a member, and a classic one of the present generation: one that missed a generation learns of it with its next heartbeat, as in Kafka.
func (c *consumer) current(g *group) bool {
	if g.consumer == nil {
		return g.byID[c.member] != nil && c.epoch == g.generation
	}
	m := g.consumer.members[c.member]
	return m != nil && (!c.classic || c.epoch == m.epoch)
}

// checkReaders: no partition is used by two clients that are members.
func (w *consumerWalk) checkReaders() {
	g := w.machine.groups["g0"]
	if g == nil {
		return
	}
	readers := map[PartitionID]string{}
	for _, c := range w.consumers {
		member := c.current(g)
		for _, p := range c.uses {
			if other, ok := readers[p]; ok && member {
				w.t.Fatalf("%v is read by %s and %s", p, other, c.name)
			}
			if member {
				readers[p] = c.name
			}
		}
	}
}

// converge lets all clients go on until nothing changes any more.
func (w *consumerWalk) converge() {
	w.topics.set("t", 3)
	w.topics.set("u", 2)
	w.topics.set("other", 0)
	for round := range 50 {
		for _, c := range w.consumers {
			if c.classic && round == 25 { // it sees the new topics
				c.again(kcode.None)
			}
		}
		w.round()
		w.advance(3 * time.Second)
		w.checkReaders()
	}
	w.check()
	var read PartitionSet
	for _, c := range w.consumers {
		if !c.joined || c.waiting != 0 || c.unsynced {
			w.t.Fatalf("client %+v is no member in the end", c)
		}
		read = append(read, c.uses...)
	}
	g := w.machine.groups["g0"]
	if got := NewPartitionSet(read); g.state != Stable || !slices.Equal(got, w.topics.all()) {
		w.t.Fatalf("the group is %v in the end, and its members read %v of %v", g.state, got, w.topics.all())
	}
}

// TestStagedWalk: offsets of transactions count from their markers on, whatever else happens to them.
func TestStagedWalk(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWalk(t)
		model := map[Partition]int64{}            // committed
		staged := map[int64]map[Partition]int64{} // by producer
		drop := func(p Partition) {
			delete(model, p)
			for _, of := range staged {
				delete(of, p)
			}
		}
		w.heard = func(Event, any) {}
		commit := func(t *rapid.T, within *coordinator.Transaction) (Partition, int64) {
			p, at := Partition{"t", rapid.Int32Range(0, 2).Draw(t, "partition")}, rapid.Int64Range(0, 99).Draw(t, "offset")
			w.ask(Commit{Ticket: w.next(), Group: "g0", Generation: -1, Retention: -1, Within: within, Offsets: []CommitOffset{{Partition: p, Offset: at}}})
			return p, at
		}
		t.Repeat(map[string]func(*rapid.T){
			"": func(t *rapid.T) {
				w.check()
				checkStaged(t, w, model, staged)
			},
			"commit": func(t *rapid.T) { p, at := commit(t, nil); model[p] = at },
			"stage": func(t *rapid.T) {
				of := transactionOf(rapid.IntRange(1, 3).Draw(t, "producer"))
				p, at := commit(t, &of)
				if staged[of.ProducerID] == nil {
					staged[of.ProducerID] = map[Partition]int64{}
				}
				staged[of.ProducerID][p] = at
			},
			"end": func(t *rapid.T) {
				m := coordinator.Marker{Transaction: transactionOf(rapid.IntRange(1, 3).Draw(t, "producer")), Commit: rapid.Bool().Draw(t, "commit")}
				w.machine.EndTransaction(m)
				w.log = append(w.log, Record{Entity: endMark, Transaction: &m.Transaction, Value: fmt.Append(nil, m.Commit)})
				if m.Commit {
					for p, at := range staged[m.ProducerID] {
						model[p] = at
					}
				}
				delete(staged, m.ProducerID)
			},
			"delete offsets": func(t *rapid.T) {
				p := Partition{"t", rapid.Int32Range(0, 2).Draw(t, "partition")}
				if w.machine.groups["g0"] != nil {
					drop(p)
				}
				w.ask(DeleteOffsets{Ticket: w.next(), Group: "g0", Partitions: []Partition{p}})
			},
			"delete": func(t *rapid.T) {
				if w.machine.groups["g0"] != nil {
					clear(model)
					clear(staged)
				}
				w.ask(Delete{w.next(), "g0"})
			},
			"expire": func(t *rapid.T) {
				w.now = w.now.Add(DefaultOffsetRetention)
				for p := range model {
					if !w.machine.staged.has("g0", p) {
						delete(model, p)
					}
				}
				w.machine.clean(w.now)
				w.take(w.machine.effects())
			},
			"restart": func(t *rapid.T) { w.restart() },
		})
	})
}

func checkStaged(t *rapid.T, w *walk, model map[Partition]int64, staged map[int64]map[Partition]int64) {
	e := FetchOffsets{Ticket: w.next(), Group: "g0", Partitions: []Partition{{"t", 0}, {"t", 1}, {"t", 2}}}
	for _, stable := range []bool{false, true} {
		e.Stable = stable
		r := w.machine.Step(w.now, e).Answers[0].Response.(FetchOffsetsResponse)
		for i, p := range e.Partitions {
			open := slices.ContainsFunc(producersOf(staged), func(id int64) bool { _, ok := staged[id][p]; return ok })
			want, ok := model[p]
			if !ok || stable && open {
				want = -1
			}
			if unstable := r.Unstable != nil && r.Unstable[i]; r.Offsets[i].Offset != want || unstable != (stable && open) {
				t.Fatalf("stable=%t: %v is %d, unstable %t; want %d, open transactions %t", stable, p, r.Offsets[i].Offset, unstable, want, open)
			}
		}
	}
}

func producersOf(staged map[int64]map[Partition]int64) []int64 {
	var ids []int64
	for id := range staged {
		ids = append(ids, id)
	}
	return ids
}

package group

import (
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"sluice/core/kafka/kcode"
)

func (e Commit) apply(c *Coordinator, now time.Time) {
	r := CommitResponse{Code: c.refuseCommit(e, now)}
	if r.Code != kcode.None {
		c.answer(e.Ticket, e.Group, r)
		return
	}
	r.Codes = make([]int16, len(e.Offsets))
	for i, o := range e.Offsets {
		if utf16Len(o.Metadata) > c.config.MetadataBytes {
			r.Codes[i] = kcode.OffsetMetadataTooLarge
			continue
		}
		c.commit(e, o, now)
	}
	c.answer(e.Ticket, e.Group, r)
}

// commit stores one offset, or stages it until its transaction ends.
func (c *Coordinator) commit(e Commit, o CommitOffset, now time.Time) {
	offset := Offset{
		Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, TopicID: o.TopicID, CommitMs: now.UnixMilli(), ExpireMs: -1,
		Truncation: o.Truncation,
	}
	if e.Retention >= 0 {
		offset.ExpireMs = now.Add(e.Retention).UnixMilli()
	}
	c.stats.Commits++
	c.writeOffsetWithin(e.Group, o.Partition, offset, e.Within)
	if e.Within != nil {
		c.staged.put(e.Within.ProducerID, groupPartition{e.Group, o.Partition}, offset)
		return
	}
	g := c.groups[e.Group]
	if g == nil {
		g = c.create(e.Group, now)
	}
	c.putOffset(g, o.Partition, offset)
}

// utf16Len is the length of a string as Kafka's broker counts it.
func utf16Len(s string) int {
	n := utf8.RuneCountInString(s)
	for _, r := range s {
		if r > 0xffff {
			n++
		}
	}
	return n
}

// refuseCommit decides whether these offsets may be committed. A sender that names no generation is an administrator or a consumer without membership: it may as long as
// the group has no members. A transactional producer that names none is one from before KIP-447, and always may.
func (c *Coordinator) refuseCommit(e Commit, now time.Time) int16 {
	g := c.groups[e.Group]
	stranger := e.MemberID == "" && e.InstanceID == ""
	switch {
	case g == nil && e.Generation >= 0:
		return e.NotFoundCode
	case c.tooManyGroups(e.Group):
		return kcode.GroupMaxSizeReached
	case g != nil && g.share != nil:
		return e.NotFoundCode // its positions are not offsets that somebody commits
	case g != nil && g.consumer != nil:
		return g.consumer.refuseCommit(e)
	case g != nil && g.streams != nil:
		return g.streams.refuseCommit(e)
	case g == nil, e.Generation < 0 && g.state == Empty, e.Generation < 0 && stranger && e.Within != nil:
		return kcode.None
	case e.Generation < 0 && stranger:
		return kcode.UnknownMemberID
	}
	m, code := g.identify(e.MemberID, e.InstanceID)
	switch {
	case code != kcode.None:
		return code
	case e.Generation != g.generation:
		return kcode.IllegalGeneration
	case e.Within != nil:
		return kcode.None // the producer speaks for the member, and is no sign of its life
	case g.state == CompletingRebalance:
		// It has the new generation's number but no assignment yet: what it commits may be another's already.
		return kcode.RebalanceInProgress
	}
	c.alive(g, m, now)
	return kcode.None
}

func (c *Coordinator) putOffset(g *group, p Partition, o Offset) {
	of := g.offsets[p.Topic]
	if of == nil {
		of = map[int32]Offset{}
		g.offsets[p.Topic] = of
	}
	if _, ok := of[p.Index]; !ok {
		c.stats.Offsets++
	}
	of[p.Index] = o
}

// dropOffset forgets a committed offset, and what open transactions have written in its place.
func (c *Coordinator) dropOffset(g *group, p Partition) bool {
	staged := c.staged.drop(g.id, p)
	of := g.offsets[p.Topic]
	if _, ok := of[p.Index]; !ok {
		return staged
	}
	delete(of, p.Index)
	if len(of) == 0 {
		delete(g.offsets, p.Topic)
	}
	c.stats.Offsets--
	return true
}

// noOffset is the answer where nothing is committed.
var noOffset = Offset{Offset: -1, LeaderEpoch: -1, CommitMs: -1, ExpireMs: -1}

func (e FetchOffsets) apply(c *Coordinator, _ time.Time) {
	g := c.groups[e.Group]
	r := FetchOffsetsResponse{Partitions: e.Partitions}
	if g != nil && g.consumer != nil {
		if r.Code = g.consumer.refuseFetch(e); r.Code != kcode.None {
			c.answer(e.Ticket, e.Group, r)
			return
		}
	}
	if g != nil && g.streams != nil {
		if r.Code = g.streams.refuseFetch(e); r.Code != kcode.None {
			c.answer(e.Ticket, e.Group, r)
			return
		}
	}
	if e.All {
		r.Partitions = c.partitionsOf(e.Group, e.Stable)
	}
	r.Offsets = make([]Offset, len(r.Partitions))
	for i, p := range r.Partitions {
		r.Offsets[i] = noOffset
		if e.Stable && c.staged.has(e.Group, p) {
			if r.Unstable == nil {
				r.Unstable = make([]bool, len(r.Partitions))
			}
			r.Unstable[i] = true
			continue
		}
		if g == nil {
			continue
		}
		if o, ok := g.offsets[p.Topic][p.Index]; ok {
			r.Offsets[i] = o
		}
	}
	c.answer(e.Ticket, e.Group, r)
}

// partitionsOf returns the partitions of which a group has offsets, in order; staged: also those of open transactions.
func (c *Coordinator) partitionsOf(id string, staged bool) []Partition {
	var all []Partition
	g := c.groups[id]
	if g != nil {
		all = g.partitions()
	}
	if !staged {
		return all
	}
	for p := range c.staged.open[id] {
		if g == nil || !g.committed(p) {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, comparePartitions)
	return all
}

// committed tells whether the group has an offset of the partition.
func (g *group) committed(p Partition) bool {
	_, ok := g.offsets[p.Topic][p.Index]
	return ok
}

// BackupGroup is the group in which `sluice backup` commits the end offsets of its latest complete backup. Its offsets
// never expire, because the alert on the age of that backup would end with them.
const BackupGroup = "sluice.backup"

func (e ListOffsets) apply(c *Coordinator, _ time.Time) {
	var r ListOffsetsResponse
	if g := c.groups[BackupGroup]; g != nil {
		for _, offsets := range g.offsets {
			for _, o := range offsets {
				r.BackupMs = max(r.BackupMs, o.CommitMs)
			}
		}
	}
	left := e.Max
	for _, id := range c.ids() {
		offsets := c.groups[id].offsets
		for _, topic := range slices.Sorted(maps.Keys(offsets)) {
			if left -= len(offsets[topic]); left < 0 {
				r.Left++
				continue
			}
			r.Topics = append(r.Topics, TopicOffsets{Group: id, Topic: topic, Offsets: maps.Clone(offsets[topic])})
		}
	}
	c.answer(e.Ticket, "", r)
}

// partitions returns all partitions with an offset, in order.
func (g *group) partitions() []Partition {
	var all []Partition
	for topic, of := range g.offsets {
		for index := range of {
			all = append(all, Partition{topic, index})
		}
	}
	slices.SortFunc(all, comparePartitions)
	return all
}

func (e DeleteOffsets) apply(c *Coordinator, _ time.Time) {
	g := c.groups[e.Group]
	if g == nil {
		c.answer(e.Ticket, e.Group, DeleteOffsetsResponse{Code: kcode.GroupIDNotFound})
		return
	}
	if g.state != Empty && g.protocolType != ConsumerProtocol && g.streams == nil {
		c.answer(e.Ticket, e.Group, DeleteOffsetsResponse{Code: kcode.NonEmptyGroup})
		return
	}
	r := DeleteOffsetsResponse{Codes: make([]int16, len(e.Partitions))}
	for i, p := range e.Partitions {
		if g.subscribes(p.Topic) {
			r.Codes[i] = kcode.GroupSubscribedToTopic
			continue
		}
		if c.dropOffset(g, p) {
			c.buryOffset(g.id, p)
		}
	}
	c.answer(e.Ticket, e.Group, r)
}

// clean removes expired offsets and groups of which nothing is left. It follows KIP-211: the offsets of a group without members expire some time after it lost the
// last one, those of a simple group after their commit, and those of a consumer group with members
// only for topics that none of them reads any more.
func (c *Coordinator) clean(now time.Time) {
	for _, id := range c.ids() {
		g := c.groups[id]
		c.expireOffsets(g, now)
		if c.idle(g) {
			c.bury(g)
		}
	}
}

func (c *Coordinator) expireOffsets(g *group, now time.Time) {
	base, ok := g.expiryBase()
	if !ok || g.id == BackupGroup {
		return
	}
	nowMs, retentionMs := now.UnixMilli(), c.config.Retention().Milliseconds()
	for _, p := range g.partitions() {
		o := g.offsets[p.Topic][p.Index]
		expires := base(o) + retentionMs
		if o.ExpireMs >= 0 {
			expires = o.ExpireMs
		}
		if nowMs < expires || g.subscribes(p.Topic) || c.staged.has(g.id, p) {
			continue
		}
		c.dropOffset(g, p)
		c.buryOffset(g.id, p)
		c.stats.Expired++
	}
}

// expiryBase returns from when an offset's retention counts; false: the group's offsets do not expire now.
func (g *group) expiryBase() (func(Offset) int64, bool) {
	commit := func(o Offset) int64 { return o.CommitMs }
	switch {
	case g.protocolType == "":
		return commit, true
	case g.state == Empty:
		sinceMs := g.since.UnixMilli()
		return func(Offset) int64 { return sinceMs }, true
	case g.consumer != nil || g.streams != nil:
		return commit, true
	case g.state == Stable && g.protocolType == ConsumerProtocol && g.subscribed != nil:
		return commit, true
	}
	return nil, false
}

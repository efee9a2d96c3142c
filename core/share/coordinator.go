package share

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"sluice/core/coordinator"
	"sluice/core/kafka/kcode"
)

// Config is what a coordinator decides by.
type Config struct {
	TotalBytes int // of all positions of one coordinator, default 64 MiB; then no new ones are taken
	// TopicExists tells whether the metadata have a topic now. Nil: positions outlive their topics.
	TopicExists func(TopicID) bool
	// Partitions returns the number of partitions of a topic, 0 if the topic is unknown. If it is nil, a position is
	// created only for the partition that a request names, and added partitions are not detected.
	Partitions func(TopicID) int32
}

// DefaultTotalBytes is the default of Config.TotalBytes.
const DefaultTotalBytes = 64 << 20

const (
	// topicsInterval is how soon after a change of the metadata the positions of deleted topics are looked for; changes within it are one.
	topicsInterval = time.Second
	// topicsGrace is how long a topic may be missing before its positions go: this node's metadata may be late.
	topicsGrace = time.Minute
	// What positions take in memory, roughly.
	positionOverhead = 256
	batchBytes       = 24
)

// epochBase is the Unix time from which the epochs of positions count, in seconds: 2020.
const epochBase = 1_577_836_800

// Coordinator keeps the positions of the groups in one partition of __share_group_state. It is not safe for concurrent use.
type Coordinator struct {
	config  Config
	groups  map[string]map[Partition]*kept
	count   int
	weight  int
	epoch   int32 // the last that was given to a position
	topics  time.Time
	missing map[TopicID]time.Time // topics with positions that the metadata lack, and since when
	out     Effects               // of the step under way
}

// kept is a position with who may change it.
type kept struct {
	Position
	epoch     int32  // of the position
	leader    int32  // the newest leader epoch that has opened it
	sequence  uint64 // of that leader's last save; not stored
	snapshot  int32  // counts its records
	createdMs int64
	writtenMs int64
}

// Stats are what a coordinator holds now.
type Stats struct{ Groups, Positions int }

// Add adds other to s.
func (s *Stats) Add(other Stats) { s.Groups += other.Groups; s.Positions += other.Positions }

// New returns an empty coordinator. Replay the log into it, then call Start.
func New(c Config) *Coordinator {
	if c.TotalBytes == 0 {
		c.TotalBytes = DefaultTotalBytes
	}
	return &Coordinator{config: c, groups: map[string]map[Partition]*kept{}, missing: map[TopicID]time.Time{}}
}

// Start ends the replay of the log.
func (c *Coordinator) Start(now time.Time) Effects {
	c.topics = now.Add(topicsInterval)
	return c.effects()
}

// Step applies one event at a time that never goes back and returns its effects, which belong to the caller.
func (c *Coordinator) Step(now time.Time, e Event) Effects {
	e.apply(c, now)
	return c.effects()
}

// Wake looks for positions of deleted topics when that is due.
func (c *Coordinator) Wake(now time.Time) Effects {
	if !c.topics.IsZero() && !now.Before(c.topics) {
		c.topics = time.Time{}
		c.forgetDeleted(now)
	}
	return c.effects()
}

// Next returns when that is.
func (c *Coordinator) Next() (time.Time, bool) { return c.topics, !c.topics.IsZero() }

// EndTransaction changes nothing: the records of this topic are written outside of transactions.
func (c *Coordinator) EndTransaction(coordinator.Marker) []string { return nil }

// Size is the number of records that say all there is.
func (c *Coordinator) Size() int { return c.count }

// Stats returns the counts.
func (c *Coordinator) Stats() Stats { return Stats{Groups: len(c.groups), Positions: c.count} }

func (c *Coordinator) effects() Effects {
	out := c.out
	c.out = Effects{}
	return out
}

func (c *Coordinator) answer(t Ticket, group string, response any) {
	c.out.Answers = append(c.out.Answers, Answer{Ticket: t, Entity: group, Response: response})
}

func (e Open) apply(c *Coordinator, now time.Time) {
	k := c.groups[e.Group][e.Partition]
	switch {
	case k == nil && c.full():
		c.answer(e.Ticket, e.Group, OpenResponse{Code: kcode.CoordinatorNotAvailable})
		return
	case k == nil:
		k = c.initialize(e.Group, e.Partition, now)
	case e.LeaderEpoch < k.leader:
		c.answer(e.Ticket, e.Group, OpenResponse{Code: kcode.FencedLeaderEpoch})
		return
	}
	if e.LeaderEpoch > k.leader {
		k.leader, k.sequence = e.LeaderEpoch, 0
		c.write(e.Group, e.Partition, k, now)
	}
	c.answer(e.Ticket, e.Group, OpenResponse{Epoch: k.epoch, Position: k.copy()})
}

func (e Save) apply(c *Coordinator, now time.Time) {
	k := c.groups[e.Group][e.Partition]
	code := kcode.None
	switch {
	case k == nil || k.epoch != e.Epoch:
		code = FencedState
	case e.LeaderEpoch < k.leader:
		code = kcode.FencedLeaderEpoch
	case e.Sequence != 0 && e.Sequence < k.sequence: // its sender has stopped waiting, and has saved again
	default:
		k.sequence = e.Sequence
		c.set(k, e.Position)
		c.write(e.Group, e.Partition, k, now)
	}
	c.answer(e.Ticket, e.Group, SaveResponse{Code: code})
}

func (e Describe) apply(c *Coordinator, _ time.Time) {
	c.answer(e.Ticket, e.Group, DescribeResponse{Partitions: c.describe(e.Group)})
}

func (c *Coordinator) describe(group string) []Described {
	of := c.groups[group]
	list := make([]Described, 0, len(of))
	for _, p := range partitions(of) {
		list = append(list, Described{Partition: p, LeaderEpoch: of[p].leader, Start: of[p].Start, Done: of[p].Done()})
	}
	return list
}

func (e Reset) apply(c *Coordinator, now time.Time) {
	for _, o := range e.Offsets {
		k := c.groups[e.Group][o.Partition]
		if k == nil {
			k = c.initialize(e.Group, o.Partition, now)
		}
		k.epoch = c.nextEpoch(now)
		c.set(k, Position{Start: o.Start})
		c.write(e.Group, o.Partition, k, now)
	}
	c.answer(e.Ticket, e.Group, SaveResponse{})
}

func (e Forget) apply(c *Coordinator, _ time.Time) {
	for _, p := range partitions(c.groups[e.Group]) {
		if e.All || slices.Contains(e.Topics, p.Topic) {
			c.forget(e.Group, p)
			c.bury(e.Group, p)
		}
	}
	c.answer(e.Ticket, e.Group, SaveResponse{})
}

func (e List) apply(c *Coordinator, _ time.Time) {
	var r ListResponse
	left := e.Max
	for _, group := range slices.Sorted(maps.Keys(c.groups)) {
		if left -= len(c.groups[group]); left < 0 {
			r.Left++
			continue
		}
		r.Groups = append(r.Groups, Listed{group, c.describe(group)})
	}
	c.answer(e.Ticket, "", r)
}

func (TopicsChanged) apply(c *Coordinator, now time.Time) {
	if at := now.Add(topicsInterval); c.topics.IsZero() || at.Before(c.topics) {
		c.topics = at
	}
}

// forgetDeleted removes the positions in topics that have been missing for long enough. As long as one is missing it looks again.
func (c *Coordinator) forgetDeleted(now time.Time) {
	if c.config.TopicExists == nil {
		return
	}
	missing := map[TopicID]time.Time{}
	for _, group := range slices.Sorted(maps.Keys(c.groups)) {
		for _, p := range partitions(c.groups[group]) {
			if c.config.TopicExists(p.Topic) {
				continue
			}
			since, known := c.missing[p.Topic]
			if !known {
				since = now
			}
			if now.Sub(since) >= topicsGrace {
				c.forget(group, p)
				c.bury(group, p)
				continue
			}
			missing[p.Topic] = since
		}
	}
	if c.missing = missing; len(missing) > 0 {
		c.topics = now.Add(topicsGrace)
	}
}

// full tells whether another position would be too much: whoever may read can have as many as there are names for groups.
func (c *Coordinator) full() bool { return c.weight+positionOverhead > c.config.TotalBytes }

// initialize creates and returns the position of a group in p, which the caller must write. It also creates and writes
// the missing positions in the topic's other partitions.
//
// The positions thus show how many partitions the topic had when the group first used it. A partition beyond them was
// added later and starts at offset 0: share.auto.offset.reset=latest would skip the records that were produced before
// the first fetch (KAFKA-20742).
func (c *Coordinator) initialize(group string, p Partition, now time.Time) *kept {
	first, end, known := p.Index, p.Index+1, int32(0)
	if c.config.Partitions != nil {
		first, end, known = 0, max(end, c.config.Partitions(p.Topic)), c.knownPartitions(group, p.Topic)
	}
	for index := first; index < end; index++ {
		at := Partition{Topic: p.Topic, Index: index}
		if c.groups[group][at] != nil {
			continue
		}
		k := c.create(group, at, now)
		if added := known > 0 && index >= known; !added {
			k.Start = -1
		}
		if at != p {
			c.write(group, at, k, now)
		}
	}
	return c.groups[group][p]
}

// knownPartitions returns the highest partition of a topic in which a group has a position, plus one.
func (c *Coordinator) knownPartitions(group string, topic TopicID) (n int32) {
	for p := range c.groups[group] {
		if p.Topic == topic {
			n = max(n, p.Index+1)
		}
	}
	return n
}

func (c *Coordinator) create(group string, p Partition, now time.Time) *kept {
	k := &kept{epoch: c.nextEpoch(now), leader: -1, createdMs: now.UnixMilli()}
	c.keep(group, p, k)
	return k
}

// nextEpoch returns an epoch that no position has had: not even one that was deleted, of which nobody knows any more.
func (c *Coordinator) nextEpoch(now time.Time) int32 {
	c.epoch = max(c.epoch+1, int32(now.Unix()-epochBase))
	return c.epoch
}

func (c *Coordinator) keep(group string, p Partition, k *kept) {
	of := c.groups[group]
	if of == nil {
		of = map[Partition]*kept{}
		c.groups[group] = of
	}
	of[p] = k
	c.count++
	c.weight += positionOverhead + len(group) + batchBytes*len(k.Batches)
}

// set replaces a position.
func (c *Coordinator) set(k *kept, p Position) {
	c.weight += batchBytes * (len(p.Batches) - len(k.Batches))
	k.Position = p
}

func (c *Coordinator) forget(group string, p Partition) {
	of := c.groups[group]
	c.weight -= positionOverhead + len(group) + batchBytes*len(of[p].Batches)
	c.count--
	if delete(of, p); len(of) == 0 {
		delete(c.groups, group)
	}
}

func (k *kept) copy() Position { return Position{Start: k.Start, Batches: slices.Clone(k.Batches)} }

// partitions returns the partitions in order.
func partitions(of map[Partition]*kept) []Partition {
	return slices.SortedFunc(maps.Keys(of), func(a, b Partition) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Index, b.Index))
	})
}

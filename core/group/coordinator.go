package group

import (
	"time"

	"sluice/core/coordinator"
)

// Config is what a coordinator may decide by. The zero value of a field that has a default is replaced by it.
type Config struct {
	MinSession      time.Duration // group.min.session.timeout.ms, default 6 s
	MaxSession      time.Duration // group.max.session.timeout.ms, default 30 min
	InitialDelay    time.Duration // group.initial.rebalance.delay.ms, default none
	MaxSize         int           // group.max.size, default unbounded
	MaxConsumerSize int           // group.consumer.max.size, default MaxSize
	MaxStreamsSize  int           // group.streams.max.size, default MaxSize
	MaxShareSize    int           // group.share.max.size, default 200
	CleanInterval   time.Duration // offsets.retention.check.interval.ms, default 10 min
	GroupBytes      int           // metadata and assignments of one group, default 8 MiB: they are one record
	TotalBytes      int           // memory of all members of one coordinator, default 64 MiB
	MaxGroups       int           // groups of one coordinator, default 200,000
	MetadataBytes   int           // offset.metadata.max.bytes, default 4096
	OffsetRetention time.Duration // offsets.retention.minutes, default 7 days
	NewID           func() string // unique part of a new member's id; must be set
	// Retention, if set, overrides OffsetRetention and may change while the coordinator runs.
	Retention func() time.Duration
	// TopicExists tells whether the metadata have the topic of a committed offset now, by id or, when the id is zero, by name. Nil: offsets outlive their topics.
	TopicExists func(topic string, id TopicID) bool
	// Topics are the cluster's, of which consumer groups get partitions. Nil: there are none.
	Topics Topics
	// ConsumerTimes returns the settings of a consumer group. Nil: DefaultConsumerTimes.
	ConsumerTimes func(group string) ConsumerTimes
	// StreamsSettings returns those of a streams group. Nil: DefaultStreamsSettings.
	StreamsSettings func(group string) StreamsSettings
	// ShareTimes returns those of a share group. Nil: DefaultConsumerTimes.
	ShareTimes func(group string) ConsumerTimes
}

// The defaults, of Kafka 4.2 where it has them.
const (
	DefaultMinSession      = 6 * time.Second
	DefaultMaxSession      = 30 * time.Minute
	DefaultGroupBytes      = 8 << 20
	DefaultTotalBytes      = 64 << 20
	DefaultMetadataBytes   = 4096
	DefaultOffsetRetention = 7 * 24 * time.Hour
	// Limit: Groups of one group coordinator.
	DefaultMaxGroups     = 200_000 // about 300 MiB with one offset each
	DefaultMaxShareSize  = 200
	DefaultCleanInterval = 10 * time.Minute
)

// newMemberJoinTimeout bounds how long a new member may wait for its first generation: it has no
// session yet, and whoever gave up and asked again would otherwise stay for ever. As Kafka.
const newMemberJoinTimeout = 5 * time.Minute

// Coordinator is the state of one partition of __consumer_offsets. It is not safe for concurrent use.
type Coordinator struct {
	config Config
	groups map[string]*group
	timers timers
	stats  Stats
	staged staged
	weight int // of all members
	modern int // members of consumer groups and streams groups
	handed int // member ids that were handed out and have not joined yet
	upkeep upkeep
	out    Effects // of the step under way
}

// The types of the runtime that this coordinator runs on.
type (
	Ticket  = coordinator.Ticket
	Effects = coordinator.Effects
	Record  = coordinator.Record
	Answer  = coordinator.Answer
)

// Stats counts since the coordinator was made, except Groups, Members and Offsets, which are what it holds now.
type Stats struct {
	Groups     [states]int // by state
	Members    int
	Offsets    int
	Rebalances int64 // generations completed
	Commits    int64 // offsets committed
	Expired    int64 // offsets expired
	Rejected   int64 // requests rejected because of MaxGroups or TotalBytes
	// Usage is the used fraction of MaxGroups or TotalBytes, whichever is higher. Add keeps the maximum.
	Usage float64
}

// Add adds other to s.
func (s *Stats) Add(other Stats) {
	for i, n := range other.Groups {
		s.Groups[i] += n
	}
	s.Members += other.Members
	s.Offsets += other.Offsets
	s.Rebalances += other.Rebalances
	s.Commits += other.Commits
	s.Expired += other.Expired
	s.Rejected += other.Rejected
	s.Usage = max(s.Usage, other.Usage)
}

// New returns an empty coordinator. Replay the log into it, then call Start.
func New(c Config) *Coordinator {
	if c.NewID == nil {
		panic("BUG: coordinator without a source of member ids")
	}
	c.MinSession = orDefault(c.MinSession, DefaultMinSession)
	c.MaxSession = orDefault(c.MaxSession, DefaultMaxSession)
	c.MaxConsumerSize = orDefault(c.MaxConsumerSize, c.MaxSize)
	c.MaxStreamsSize = orDefault(c.MaxStreamsSize, c.MaxSize)
	c.MaxShareSize = orDefault(c.MaxShareSize, DefaultMaxShareSize)
	c.CleanInterval = orDefault(c.CleanInterval, DefaultCleanInterval)
	c.MaxGroups = orDefault(c.MaxGroups, DefaultMaxGroups)
	c.GroupBytes = orDefault(c.GroupBytes, DefaultGroupBytes)
	c.TotalBytes = orDefault(c.TotalBytes, DefaultTotalBytes)
	c.MetadataBytes = orDefault(c.MetadataBytes, DefaultMetadataBytes)
	if c.Topics == nil {
		c.Topics = noTopics{}
	}
	c.OffsetRetention = orDefault(c.OffsetRetention, DefaultOffsetRetention)
	if c.Retention == nil {
		c.Retention = func() time.Duration { return c.OffsetRetention }
	}
	return &Coordinator{config: c, groups: map[string]*group{}, staged: newStaged()}
}

func orDefault[T int | time.Duration](v, other T) T {
	if v == 0 {
		return other
	}
	return v
}

// weigh counts a member that is new or has changed.
func (c *Coordinator) weigh(m *member) {
	weight := memberOverhead + len(m.id) + len(m.instanceID) + len(m.clientID) + len(m.clientHost) + metadataBytes(m.protocols)
	c.weight += weight - m.weight
	m.weight = weight
}

// Step applies one event at a time that never goes back and returns its effects, which belong to the caller.
func (c *Coordinator) Step(now time.Time, e Event) Effects {
	e.apply(c, now)
	return c.effects()
}

func (c *Coordinator) effects() Effects {
	out := c.out
	c.out = Effects{}
	return out
}

// Wake handles every deadline that has passed.
func (c *Coordinator) Wake(now time.Time) Effects {
	for t := c.timers.due(now); t != nil; t = c.timers.due(now) {
		t.fire(now)
	}
	c.keepUp(now)
	return c.effects()
}

// Next returns the earliest deadline.
func (c *Coordinator) Next() (time.Time, bool) {
	next, ok := c.upkeep.next()
	if at, timer := c.timers.next(); timer && (!ok || at.Before(next)) {
		return at, true
	}
	return next, ok
}

// Size is the number of records that say all there is: one for each group and offset, a few for each member of a consumer group or streams group, and those that open transactions have written.
func (c *Coordinator) Size() int {
	n := c.stats.Offsets + c.staged.size() + memberRecords*c.modern
	for _, groups := range c.stats.Groups {
		n += groups
	}
	return n
}

// Stats returns the counts.
func (c *Coordinator) Stats() Stats {
	s := c.stats
	s.Usage = c.usage()
	return s
}

func (c *Coordinator) answer(t Ticket, group string, response any) {
	if t != 0 {
		c.out.Answers = append(c.out.Answers, Answer{Ticket: t, Entity: group, Response: response})
	}
}

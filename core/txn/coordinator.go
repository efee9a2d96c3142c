// Package txn is the transaction coordinator of one partition of __transaction_state, as a pure state machine that runs on package coordinator.
//
// It knows the producer of each transactional id and which partitions belong to its open transaction. It decides once whether a transaction is committed or
// aborted, and sees to it that each partition learns of it. It writes no markers itself: they are messages, and their outcome comes back as events.
//
// The behaviour is that of Kafka 4.2: KIP-98, KIP-360 (a producer goes on after an error) and KIP-890 (an epoch for each transaction).
package txn

import (
	"maps"
	"slices"
	"time"

	"sluice/core/coordinator"
)

// The types of the runtime that this coordinator runs on.
type (
	Ticket  = coordinator.Ticket
	Effects = coordinator.Effects
	Record  = coordinator.Record
	Answer  = coordinator.Answer
	// Producer is a producer id with one of its epochs.
	Producer = coordinator.Transaction
)

// NoProducer is where no producer is known.
var NoProducer = Producer{ProducerID: -1, Epoch: -1}

// Config is what a coordinator decides by. Zero values are replaced by the defaults.
type Config struct {
	MaxTimeout time.Duration // transaction.max.timeout.ms, default 15 min
	Expiration time.Duration // transactional.id.expiration.ms, default 7 days
	IDs        int           // transactional ids of one coordinator, default 100,000: anybody who may write can make new ones
}

// The defaults, of Kafka 4.2 where it has them.
const (
	DefaultMaxTimeout = 15 * time.Minute
	DefaultExpiration = 7 * 24 * time.Hour
	DefaultIDs        = 100_000
)

const (
	// partitionsMax of one transaction. All of them are in each of its records, and each needs a marker.
	// Limit: Partitions in one transaction.
	partitionsMax = 20_000
	// patience is how long a request waits for the end of the transaction before. It is shorter than the timeouts of clients, which try again.
	patience = 5 * time.Second
	// waitingMax requests wait for the end of one transaction. A producer sends to a few nodes, and each of them asks once.
	waitingMax = 64
)

// Coordinator is the state of one partition of __transaction_state. It is not safe for concurrent use.
type Coordinator struct {
	config Config
	epoch  int32 // leader epoch of the partition: markers carry it
	byID   map[string]*transaction
	timers timers
	stats  Stats
	out    Effects // of the step under way
}

// Stats counts since the coordinator was made, except IDs, which are those that it has now.
type Stats struct {
	IDs       [states]int // by state
	Committed int64
	Aborted   int64
	TimedOut  int64 // of those aborted
	Evicted   int64 // idle ids that expired early to make room
	Rejected  int64 // new ids that did not fit
}

// Add adds other to s.
func (s *Stats) Add(other Stats) {
	for i, n := range other.IDs {
		s.IDs[i] += n
	}
	s.Committed += other.Committed
	s.Aborted += other.Aborted
	s.TimedOut += other.TimedOut
	s.Evicted += other.Evicted
	s.Rejected += other.Rejected
}

// New returns an empty coordinator for a term in which the partition has the leader epoch. Replay the log into it, then call Start.
func New(c Config, epoch int32) *Coordinator {
	return &Coordinator{config: c.withDefaults(), epoch: epoch, byID: map[string]*transaction{}}
}

// Start ends the replay of the log. Timeouts go on from where they were. The markers of transactions that are decided are sent again.
func (c *Coordinator) Start(now time.Time) Effects {
	for _, id := range c.ids() {
		t := c.byID[id]
		if t.state.prepared() {
			c.sendMarkers(t)
		}
		c.schedule(t, now)
	}
	return c.effects()
}

// Step applies one event at a time that never goes back and returns its effects, which belong to the caller.
func (c *Coordinator) Step(now time.Time, e Event) Effects {
	e.apply(c, now)
	return c.effects()
}

// Wake handles every deadline that has passed.
func (c *Coordinator) Wake(now time.Time) Effects {
	for t := c.timers.due(now); t != nil; t = c.timers.due(now) {
		c.wake(t, now)
	}
	return c.effects()
}

// Next returns the earliest deadline.
func (c *Coordinator) Next() (time.Time, bool) { return c.timers.next() }

// EndTransaction changes nothing: the records of this topic are written outside of transactions.
func (c *Coordinator) EndTransaction(coordinator.Marker) []string { return nil }

// Size is the number of records that say all there is.
func (c *Coordinator) Size() int { return len(c.byID) }

// Stats returns the counts.
func (c *Coordinator) Stats() Stats { return c.stats }

func (c *Coordinator) ids() []string { return slices.Sorted(maps.Keys(c.byID)) }

func (c *Coordinator) effects() Effects {
	out := c.out
	c.out = Effects{}
	return out
}

func (c *Coordinator) answer(t Ticket, id string, response any) {
	c.out.Answers = append(c.out.Answers, Answer{Ticket: t, Entity: id, Response: response})
}

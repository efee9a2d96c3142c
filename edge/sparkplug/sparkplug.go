// Package sparkplug keeps the state of Sparkplug B edge nodes at a gateway, and adds to each of their records the
// header with which it can be decoded on its own.
//
// The state changes in the order of the buffer, and each change is written in the same batch as its message. After a
// crash the state therefore matches the stored messages exactly. The protocol's rules are in core/payload/sparkplug.
package sparkplug

import (
	"cmp"
	"log/slog"
	"math"
	"sync"
	"time"

	"sluice/core/payload/sparkplug"
	"sluice/core/record"
	"sluice/edge/ingest"
)

// Config is the section "sparkplug" of a gateway's file.
type Config struct {
	// Send a rebirth request to a Sparkplug B node after a sequence gap or an unknown alias.
	RequestRebirth bool `yaml:"requestRebirth"`
	// MQTT topic filter for the devices, `group/node` or `group/node/device`, whose metrics
	// [commands may write](../devices/sparkplug.md#write-metrics), such as `plant/#`. It requires `commands.enabled`.
	Writable string `yaml:"writable"`
	// Maximum number of edge nodes whose aliases are kept. 0 means 10,000.
	MaxNodes int `yaml:"maxNodes"`
	// Maximum memory for their state, but no more than an eighth of `buffer.budgetBytes`. 0 means 32MiB.
	MaxBytes int64 `yaml:"maxBytes"`
}

// Options of New.
type Options struct {
	Door        *ingest.Door
	Journal     *ingest.Journal
	BudgetBytes int64 // of the buffer; 0 if it has none
	Logger      *slog.Logger
}

// Tracker implements ingest.Tracker.
type Tracker struct {
	config   Config
	door     *ingest.Door
	logger   *slog.Logger
	metrics  *meters
	nodesMax int
	bytesMax int

	sync.Mutex // the door holds it from Track until the message is queued
	nodes      map[string]*node
	bytes      int
	clock      uint64    // counts messages, to order nodes by their last one whatever the system's clock does
	warned     time.Time // when an eviction was last logged
	writes     writes
}

// node is an edge node with its devices.
type node struct {
	id      string
	sender  string // the user, or else the client id, that is charged for the node
	session sparkplug.Session
	bytes   int
	seen    uint64
	faults  Faults
	heard   bool                                    // since the gateway's start
	reply   func(topic string, payload []byte) bool // of its last message; see ingest.Input.Reply
}

// New registers a tracker with the door and the journal. Call it before the journal is replayed.
func New(c Config, o Options) *Tracker {
	t := &Tracker{
		config: c, door: o.Door, logger: o.Logger, metrics: newMeters(), nodesMax: cmp.Or(c.MaxNodes, nodesMax),
		bytesMax: int(min(cmp.Or(c.MaxBytes, bytesMax), math.MaxInt)),
		nodes:    map[string]*node{}, writes: newWrites(),
	}
	if o.BudgetBytes > 0 {
		t.bytesMax = int(min(int64(t.bytesMax), o.BudgetBytes/budgetShare))
	}
	o.Door.TrackWith(t)
	o.Journal.RegisterOptional(journalKind, ledger{t})
	return t
}

// Tracks implements ingest.Tracker.
func (t *Tracker) Tracks(topic string) bool {
	parsed, ok := sparkplug.ParseTopic(topic)
	return ok && parsed.FromNode()
}

// Track implements ingest.Tracker.
func (t *Tracker) Track(in *ingest.Input, notes []byte) []byte {
	topic, _ := sparkplug.ParseTopic(in.Topic)
	sender := cmp.Or(in.User, in.Client)
	n, outcome := t.observe(topic, sender, in.Payload, in.Time)
	if outcome.Header != nil {
		in.Headers = append(in.Headers, record.Header{Key: sparkplug.Header, Value: outcome.Header})
	}
	if outcome.Changed {
		notes = appendNote(notes, opMessage, in.Topic, sender, in.Payload)
	} else if seq, known := n.session.Sequence(); known {
		notes = appendNote(notes, opSequence, n.id, "", []byte{seq})
	}
	t.count(n, outcome, in.Time)
	t.followWrites(n, topic, in, outcome.Changed)
	notes = t.makeRoom(notes)
	if outcome.Rebirth && t.config.RequestRebirth && t.nodes[n.id] == n { // the rate limit needs the node's state
		t.requestRebirth(topic, in)
	}
	return notes
}

// Lose implements ingest.Tracker. A birth that is not stored may have reassigned aliases, so they are forgotten. The
// next message reveals the loss of any other one by its sequence number.
func (t *Tracker) Lose(in *ingest.Input) []byte {
	topic, _ := sparkplug.ParseTopic(in.Topic)
	n := t.nodes[topic.NodeID()]
	if n == nil || topic.Type != "NBIRTH" && topic.Type != "DBIRTH" {
		return nil
	}
	t.remove(n)
	return appendNote(nil, opRemove, n.id, "", nil)
}

// observe applies a message to its node, which it creates if necessary.
func (t *Tracker) observe(topic sparkplug.Topic, sender string, data []byte, now time.Time) (*node, sparkplug.Outcome) {
	id := topic.NodeID()
	n := t.nodes[id]
	if n == nil {
		n = &node{id: id, sender: sender}
		t.nodes[id] = n
	}
	outcome := n.session.Observe(topic, data, now)
	if outcome.Changed {
		n.sender = sender
	}
	t.touch(n)
	return n, outcome
}

// touch makes n the most recent node and updates its size.
func (t *Tracker) touch(n *node) {
	t.clock++
	size := nodeBytes + len(n.id) + len(n.sender) + n.session.Size()
	t.bytes += size - n.bytes
	n.seen, n.bytes = t.clock, size
}

func (t *Tracker) remove(n *node) {
	t.bytes -= n.bytes
	delete(t.nodes, n.id)
}

// requestRebirth publishes the command where the node's message came from: to its broker, or else to the gateway's
// subscribers. It is not stored.
func (t *Tracker) requestRebirth(topic sparkplug.Topic, from *ingest.Input) {
	if t.send(from.Reply, topic.CommandTopic(), sparkplug.RebirthRequest(from.Time)) {
		t.metrics.rebirths.Inc()
	}
}

func (t *Tracker) send(reply func(string, []byte) bool, topic string, payload []byte) bool {
	if reply != nil {
		return reply(topic, payload)
	}
	// It fails only while the gateway stops.
	return t.door.Deliver(&ingest.Input{Topic: topic, Payload: payload, Time: time.Now()}) == nil
}

package stream

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload"
	"sluice/core/payload/decode"
)

// replayGrace lengthens the wait for a partition that returns nothing. A replay has no live alerts to delay.
const replayGrace = 8 * time.Second

// Replay evaluates rules over past records, and collects the resulting changes.
type Replay struct {
	engines map[string]*Engine // by topic
	newest  map[string]int64   // the time of each topic's newest record, in ms
	changes []Change
}

// NewReplay returns a replay of rules that have passed CheckRules.
func NewReplay(rules []Rule, decoder *decode.Decoder) *Replay {
	r := &Replay{engines: map[string]*Engine{}, newest: map[string]int64{}}
	for _, rule := range rules {
		if r.engines[rule.Topic] == nil {
			r.engines[rule.Topic] = NewReplayEngine(rule.Topic, rules)
			r.engines[rule.Topic].SetDecoder(decoder)
		}
	}
	return r
}

// Topics returns the topics of the rules, sorted.
func (r *Replay) Topics() []string { return slices.Sorted(maps.Keys(r.engines)) }

// Engine returns the engine of one of the topics, which counts what the rules have skipped.
func (r *Replay) Engine(topic string) *Engine { return r.engines[topic] }

// Add evaluates a record of one of the topics.
func (r *Replay) Add(topic string, record Record) {
	e := r.engines[topic]
	e.Add(record)
	in := payload.Message{Headers: record.Headers, Time: record.Time}
	r.newest[topic] = max(r.newest[topic], in.Arrival().UnixMilli()) // the device's clock may be wrong
	r.collect(e)
}

func (r *Replay) collect(e *Engine) {
	if changes := e.Changes(); len(changes) > 0 {
		r.changes = append(r.changes, changes...)
		e.Confirm()
	}
}

// Read evaluates a topic between the offsets of its partitions, merged by time. The client must keep control records,
// and consume nothing else. prepare is called before each record, and ends the replay with its error.
func (r *Replay) Read(
	ctx context.Context, client *kgo.Client, topic string, starts, ends []kadm.ListedOffset,
	prepare func(*kgo.Record) error,
) error {
	merger, offsets := NewMerger(), map[int32]kgo.Offset{}
	for i, s := range starts {
		merger.Begin(s.Partition, s.Offset, ends[i].Offset)
		offsets[s.Partition] = kgo.NewOffset().At(s.Offset)
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})
	clock := func() time.Time { return time.Now().Add(-replayGrace) }
	for !merger.CaughtUp(clock()) && ctx.Err() == nil {
		poll, cancel := context.WithTimeout(ctx, time.Second)
		err := merger.Fetch(poll, client, topic)
		cancel()
		if err != nil {
			return err
		}
		for record := merger.Pop(clock()); record != nil; record = merger.Pop(clock()) {
			if err := prepare(record); err != nil {
				return err
			}
			if !record.Attrs.IsControl() {
				r.Add(topic, RecordOf(record, time.Now().UnixMilli()))
			}
		}
	}
	return ctx.Err()
}

// Finish evaluates the time after each rule's last reading, and returns all changes. began is when the reading of the
// topics began, or zero if time ends with the last record.
func (r *Replay) Finish(began time.Time) []Change {
	for _, topic := range r.Topics() {
		now := r.newest[topic]
		if !began.IsZero() {
			now = began.UnixMilli()
		}
		r.engines[topic].Finish(r.newest[topic], now)
		r.collect(r.engines[topic])
	}
	return r.changes
}

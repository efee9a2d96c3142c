package fleet

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/record"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

// Entry is the newest record of a key. It owns its bytes.
type Entry struct {
	Key   string
	Value []byte // nil: the key was deleted
	Time  time.Time

	Headers   []record.Header
	Partition int32
	Offset    int64
}

func entryOf(r *kgo.Record) Entry {
	e := Entry{Key: string(r.Key), Value: bytes.Clone(r.Value), Time: r.Timestamp, Partition: r.Partition}
	for _, h := range r.Headers {
		e.Headers = append(e.Headers, record.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}
	e.Offset = r.Offset
	return e
}

// probes are the ListOffsets timestamps of the newest record and of the end. A rollback with regrowth can leave the
// end unchanged, and a clock that went back leaves the newest record unchanged.
var probes = [...]int64{-3, -1}

// probed is what the probes returned just before a topic was read up to a position.
type probed struct {
	at      topiclog.Position
	results [len(probes)]string
	turn    int
}

// CatchUp is [topiclog.Read] for a gateway that polls over a metered link. While nothing changes, a poll costs one
// ListOffsets request: the probes take turns, and a change is found by the first poll, or at worst by the second. The
// handler is not called by a poll that finds no change. It fails while a restore is writing the topic; discard the
// position and the handler's records after an error.
func (s *Session) CatchUp(ctx context.Context, topic Topic, at *topiclog.Position, h topiclog.Handler) (err error) {
	logs := s.logs(topic)
	if p, ok := s.known.probed[topic.Name]; ok && !s.wrote && reflect.DeepEqual(p.at, *at) {
		result, err := probe(ctx, logs, probes[p.turn])
		if err != nil || result == p.results[p.turn] {
			p.turn = (p.turn + 1) % len(probes)
			s.known.probed[topic.Name] = p
			return err
		}
	}
	var p probed
	for i, timestamp := range probes {
		if p.results[i], err = probe(ctx, logs, timestamp); err != nil {
			return err
		}
	}
	before := *at
	if err := topiclog.Read(ctx, logs, at, h); err != nil {
		return err
	}
	if hasRecords(*at) && (at.TopicID != before.TopicID || !hasRecords(before)) {
		if err := logs[0].CheckRestored(ctx, func() ([]topiclog.Log, error) { return s.restores(ctx) }); err != nil {
			return err
		}
		if err := topiclog.Read(ctx, logs, at, h); err != nil { // a restore may have ended just now
			return err
		}
	}
	p.at = *at
	s.known.probed[topic.Name] = p
	return nil
}

func (s *Session) restores(ctx context.Context) ([]topiclog.Log, error) {
	usual := s.known.topics // which the next poll needs, and which Topics would replace
	defer func() { s.known.topics = usual }()
	s.known.topics = map[string]Topic{}
	found, missing, err := s.Topics(ctx, systopic.Restores)
	return s.logs(found[systopic.Restores]), cmp.Or(err, missing[systopic.Restores])
}

func hasRecords(at topiclog.Position) bool {
	return slices.ContainsFunc(at.Offsets, func(next int64) bool { return next > 0 })
}

// probe includes error responses in its result, because older brokers do not support every probe.
func probe(ctx context.Context, logs []topiclog.Log, timestamp int64) (result string, err error) {
	for _, l := range logs {
		offset, found, err := l.Offset(ctx, timestamp)
		if err != nil && !IsPermanent(err) {
			return "", fmt.Errorf("get the end offset of %s: %w", l.Topic, err)
		}
		result += fmt.Sprintln(l.TopicID, offset, found, err)
	}
	return result, nil
}

// Read calls each with the records, committed or not, from the offsets in from to the end that the topic has now, and
// returns that end. A partition without an offset is read from its start. Offsets do not survive a change of the log,
// so use [Session.CatchUp] to continue later.
func (s *Session) Read(ctx context.Context, topic Topic, from []int64, each func(Entry)) ([]int64, error) {
	ends, err := s.Ends(ctx, topic)
	if err != nil {
		return nil, err
	}
	for i, l := range s.logs(topic) {
		at := int64(0)
		if i < len(from) && from[i] <= ends[i] {
			at = from[i]
		}
		l.Uncommitted = true
		if err := l.Scan(ctx, at, ends[i], func(r *kgo.Record) { each(entryOf(r)) }); err != nil {
			return nil, fmt.Errorf("read %s: %w", topic.Name, err)
		}
	}
	return ends, nil
}

// Latest returns the newest committed record of each key, without the keys that were deleted.
func (s *Session) Latest(ctx context.Context, topic Topic) (map[string]Entry, error) {
	table := topiclog.Table[Entry]{Decode: func(r *kgo.Record) (Entry, error) { return entryOf(r), nil }}
	err := topiclog.Read(ctx, s.logs(topic), new(topiclog.Position), &table)
	return maps.Collect(table.All()), err
}

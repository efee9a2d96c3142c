package admin

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/payload/display"
)

// Limits of one search. Its result has a cursor from which the next search continues.
const (
	searchBytesMax = 512 << 20
	searchTimeout  = 10 * time.Second
	// keyFoundTimeout applies once a search by key has a match, so that the match is shown promptly.
	keyFoundTimeout = time.Second
	// resultBytesMax limits the memory for matches, because a node may have little.
	resultBytesMax      = 32 << 20
	searchPartitionsMax = 100
	// A backward search reads windowMin records first, and enlarges the window while it has less than windowBytes.
	windowMin   = 10
	windowMax   = 100_000
	windowBytes = 4 << 20
)

// MessageQuery selects records of a topic, and determines how they are shown.
type MessageQuery struct {
	Topic     string
	Partition *int32    // nil for all
	From      *Position // read forwards from here; nil reads backwards from the end
	Key       string    // the exact key; "" for any
	Contains  string    // text in the key or value
	Limit     int
	Cursor    string // FoundMessages.More of the previous search

	Decode     string // a decoder of package display, "text", "hex", or "raw" for the whole value as it is stored
	ValueBytes int    // values are truncated to this length
	Indent     bool
	Schemas    display.Schemas // decodes records that name a schema; may be nil
}

// FoundMessages are ordered by timestamp: ascending if the query has From, otherwise descending.
type FoundMessages struct {
	Messages     []Message `json:"messages"`
	Scanned      int64     `json:"looked"`
	ScannedBytes int64     `json:"lookedBytes"`
	// More is the cursor for the next search, or "" if everything was read.
	More string `json:"more"`
	// Stopped is the limit that ended the search early: limit, time or bytes.
	Stopped string `json:"stopped,omitempty"`
	// Omitted is the number of partitions that were not searched. They can be selected one by one.
	Omitted int `json:"omittedPartitions,omitempty"`
}

type search struct {
	MessageQuery
	reader      topicReader
	view        viewer
	ranges      []*offsetRange
	started     time.Time
	matches     int
	resultBytes int
}

// offsetRange is the part of a partition that remains to be read: [low, high).
type offsetRange struct {
	partition int32
	low, high int64
	window    int64
	matches   []Message  // in search order, at most Limit
	reached   *time.Time // the timestamp of the last record read, in search order
}

func (r *offsetRange) done() bool { return r.low >= r.high }

// SearchMessages reads a topic until it has enough matches or reaches a limit.
func (c *Client) SearchMessages(ctx context.Context, q MessageQuery) (out FoundMessages, err error) {
	q.Limit = max(1, q.Limit)
	s := search{
		MessageQuery: q, reader: topicReader{Client: c, topic: q.Topic}, started: time.Now(),
		view: viewer{topic: q.Topic, decode: q.Decode, bytes: q.ValueBytes, indent: q.Indent},
	}
	s.view.useSchemas(ctx, q.Schemas)
	if out.Omitted, err = s.open(ctx); err == nil {
		out.Stopped, err = s.run(ctx)
	}
	if err != nil {
		return out, fmt.Errorf("read %s: %w", q.Topic, err)
	}
	out.Messages, out.More = s.merge()
	out.Scanned, out.ScannedBytes = s.reader.records, s.reader.bytes
	if out.More == "" {
		out.Stopped = ""
	} else if out.Stopped == "" {
		out.Stopped = "limit"
	}
	return out, nil
}

func (s *search) forward() bool { return s.From != nil }

// open determines the ranges to read.
func (s *search) open(ctx context.Context) (omitted int, err error) {
	if err := s.reader.refreshLeaders(ctx); err != nil {
		return 0, err
	}
	from, adm := Position{Kind: AtStart}, s.reader.adm
	if s.forward() {
		from = *s.From
	}
	starts, err := from.List(ctx, adm, s.Topic)
	if err != nil {
		return 0, err
	}
	ends, err := awaitOffsets(ctx, func() (kadm.ListedOffsets, error) { return adm.ListEndOffsets(ctx, s.Topic) })
	if err != nil {
		return 0, err
	}
	for _, start := range starts {
		end := ends[s.Topic][start.Partition].Offset
		s.ranges = append(s.ranges, &offsetRange{partition: start.Partition, low: start.Offset, high: end, window: windowMin})
	}
	if p := s.Partition; p != nil {
		if *p < 0 || int(*p) >= len(s.ranges) {
			return 0, invalid("partition %d does not exist: the topic has partitions 0 to %d", *p, len(s.ranges)-1)
		}
		s.ranges = s.ranges[*p : *p+1]
	}
	if err := s.resume(); err != nil {
		return 0, err
	}
	s.keyPartitionFirst(len(starts))
	s.ranges = slices.DeleteFunc(s.ranges, (*offsetRange).done)
	omitted = max(0, len(s.ranges)-searchPartitionsMax)
	s.ranges = s.ranges[:len(s.ranges)-omitted]
	return omitted, nil
}

// keyPartitionFirst starts with the partition that Kafka's default partitioner chooses for the key.
func (s *search) keyPartitionFirst(partitions int) {
	if s.Key == "" || partitions == 0 {
		return
	}
	likely := kgo.StickyKeyPartitioner(nil).ForTopic(s.Topic).Partition(&kgo.Record{Key: []byte(s.Key)}, partitions)
	if i := slices.IndexFunc(s.ranges, func(r *offsetRange) bool { return int(r.partition) == likely }); i > 0 {
		s.ranges = slices.Concat(s.ranges[i:i+1], s.ranges[:i], s.ranges[i+1:])
	}
}

// resume applies a cursor of the form partition:offset,…
func (s *search) resume() error {
	if s.Cursor == "" {
		return nil
	}
	offsets := make(map[int32]int64)
	for item := range strings.SplitSeq(s.Cursor, ",") {
		var partition int32
		var offset int64
		if _, err := fmt.Sscanf(item, "%d:%d", &partition, &offset); err != nil {
			return invalid("invalid cursor %q: use the `more` field of an earlier response", s.Cursor)
		}
		offsets[partition] = offset
	}
	s.ranges = slices.DeleteFunc(s.ranges, func(r *offsetRange) bool { _, ok := offsets[r.partition]; return !ok })
	for _, r := range s.ranges {
		if s.forward() {
			r.low = max(r.low, offsets[r.partition])
		} else {
			r.high = min(r.high, offsets[r.partition])
		}
	}
	return nil
}

// run reads the partitions in turns. It returns the limit that stopped it, if any.
func (s *search) run(ctx context.Context) (stopped string, err error) {
	step, filtered := s.stepBackward, s.Key != "" || s.Contains != ""
	if s.forward() {
		step = s.stepForward
	}
	for busy := true; busy; {
		busy = false
		for _, r := range s.ranges {
			if r.done() || len(r.matches) >= s.Limit || filtered && s.outranked(r) {
				continue
			}
			if stopped := s.exceeded(); stopped != "" {
				return stopped, nil
			}
			if err := step(ctx, r); err != nil {
				return "", fmt.Errorf("partition %d: %w", r.partition, err)
			}
			busy = true
		}
	}
	return "", nil
}

// outranked reports whether enough matches precede the unread records of a partition to fill the result.
func (s *search) outranked(r *offsetRange) bool {
	if s.matches < s.Limit || r.reached == nil {
		return false
	}
	unread, ahead := Message{Timestamp: r.reached}, 0
	for _, other := range s.ranges {
		for _, m := range other.matches {
			if !s.before(unread, m) {
				ahead++
			}
		}
	}
	return ahead >= s.Limit
}

func (s *search) exceeded() string {
	elapsed := time.Since(s.started)
	switch {
	case elapsed > searchTimeout || s.matches > 0 && s.Key != "" && elapsed > keyFoundTimeout:
		return "time"
	case s.reader.bytes > searchBytesMax || s.resultBytes > resultBytesMax:
		return "bytes"
	}
	return ""
}

func (s *search) stepBackward(ctx context.Context, r *offsetRange) error {
	from, bytesBefore := max(r.low, r.high-r.window), s.reader.bytes
	var matches []Message
	dropped := false
	r.reached = nil
	first, err := s.reader.read(ctx, r.partition, from, r.high, func(rec fetchedRecord) {
		if r.reached == nil {
			r.reached = new(time.UnixMilli(rec.timestamp))
		}
		if rec.offset < r.low || !s.accepts(rec) {
			return
		}
		if matches = append(matches, s.view.message(r.partition, rec)); len(matches) >= 2*s.Limit {
			matches, dropped = slices.Clone(matches[s.Limit:]), true // the oldest would not be shown
		}
	})
	if err != nil {
		return err
	}
	r.high = max(r.low, min(from, first))
	slices.Reverse(matches)
	if room := s.Limit - len(r.matches); len(matches) > room {
		matches, dropped = matches[:room], true
	}
	if dropped && len(matches) > 0 {
		r.high = matches[len(matches)-1].Offset
	}
	s.add(r, matches)
	switch read := s.reader.bytes - bytesBefore; {
	case read < windowBytes:
		r.window = min(4*r.window, windowMax)
	case read > 4*windowBytes:
		r.window = max(1, r.window/4)
	}
	return nil
}

func (s *search) stepForward(ctx context.Context, r *offsetRange) error {
	var matches []Message
	room := s.Limit - len(r.matches)
	var reached time.Time
	_, next, err := s.reader.fetch(ctx, r.partition, r.low, r.high, func(rec fetchedRecord) {
		reached, r.reached = time.UnixMilli(rec.timestamp), &reached
		if rec.offset >= r.low && len(matches) < room && s.accepts(rec) {
			matches = append(matches, s.view.message(r.partition, rec))
		}
	})
	if err != nil {
		return err
	}
	r.low = next
	if len(matches) == room {
		r.low = matches[room-1].Offset + 1
	}
	s.add(r, matches)
	return nil
}

func (s *search) add(r *offsetRange, matches []Message) {
	for _, m := range matches {
		s.resultBytes += len(stringOrEmpty(m.Value)) + len(m.ValueB64)
	}
	s.matches += len(matches)
	r.matches = append(r.matches, matches...)
}

func (s *search) accepts(r fetchedRecord) bool {
	text := []byte(s.Contains)
	return (s.Key == "" || s.view.hasKey(r, s.Key)) && (bytes.Contains(r.Value, text) || bytes.Contains(r.Key, text))
}

// merge orders the matches by timestamp. It keeps the order within each partition, so that a cursor can resume it.
func (s *search) merge() (out []Message, cursor string) {
	out = []Message{}
	for len(out) < s.Limit {
		var next *offsetRange
		for _, r := range s.ranges {
			if len(r.matches) > 0 && (next == nil || s.before(r.matches[0], next.matches[0])) {
				next = r
			}
		}
		if next == nil {
			break
		}
		out, next.matches = append(out, next.matches[0]), next.matches[1:]
	}
	var remaining []string
	for _, r := range s.ranges {
		if len(r.matches) > 0 && s.forward() {
			r.low = r.matches[0].Offset
		} else if len(r.matches) > 0 {
			r.high = r.matches[0].Offset + 1
		}
		if r.done() {
			continue
		}
		offset := r.high
		if s.forward() {
			offset = r.low
		}
		remaining = append(remaining, fmt.Sprintf("%d:%d", r.partition, offset))
	}
	return out, strings.Join(remaining, ",")
}

// before reports whether a precedes b in the result. A record without a timestamp counts as the oldest.
func (s *search) before(a, b Message) bool {
	var at, bt time.Time
	if a.Timestamp != nil {
		at = *a.Timestamp
	}
	if b.Timestamp != nil {
		bt = *b.Timestamp
	}
	if s.forward() {
		return at.Before(bt)
	}
	return at.After(bt)
}

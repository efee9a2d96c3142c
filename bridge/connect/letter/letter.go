// Package letter writes, reads and replays the dead letters of sink connectors. ../FORMAT.md has their layout.
//
// Every record fits: one that exceeds the limit of the dead-letter topic is split into parts. A letter is replayed
// through a topic that only its connector reads, so the other consumers of the source topic never get it twice.
package letter

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The headers of a dead letter. HeaderConnector is always the first one.
const (
	HeaderConnector = "sluice.connector"
	HeaderError     = "sluice.error"
	HeaderTopic     = "sluice.topic"
	HeaderTopicID   = "sluice.topic-id"
	HeaderEpoch     = "sluice.leader-epoch"
	HeaderTimestamp = "sluice.timestamp" // of the original record, in milliseconds
	HeaderPartition = "sluice.partition"
	HeaderOffset    = "sluice.offset"
	HeaderPart      = "sluice.part" // such as 2/3; only in a letter that was split
)

var ownHeaders = []string{HeaderConnector, HeaderError, HeaderTopic, HeaderTopicID, HeaderEpoch, HeaderTimestamp,
	HeaderPartition, HeaderOffset, HeaderPart}

// reasonBytesMax limits the reason, in which a database may quote the whole record.
const reasonBytesMax = 1000

// Letter is a record that a connector rejected.
type Letter struct {
	Connector string
	Reason    string
	TopicID   string      // of Record.Topic; empty in letters of earlier releases
	Record    *kgo.Record // as it was in its topic
}

// Is reports whether a record of a dead-letter topic comes from a connector, and not from a gateway.
func Is(r *kgo.Record) bool { return len(r.Headers) > 0 && r.Headers[0].Key == HeaderConnector }

// ID is equal for two letters if the same connector rejected the same record. That happens after a crash.
func (l Letter) ID() string {
	r := l.Record
	return fmt.Sprintf("%s/%s/%s/%d/%d/%d", l.Connector, r.Topic, l.TopicID, r.Partition, r.LeaderEpoch, r.Offset)
}

func (l Letter) headers() []kgo.RecordHeader {
	reason := l.Reason
	if len(reason) > reasonBytesMax {
		reason = reason[:reasonBytesMax] + "..."
	}
	number := func(n int64) []byte { return strconv.AppendInt(nil, n, 10) }
	return []kgo.RecordHeader{
		{Key: HeaderConnector, Value: []byte(l.Connector)},
		{Key: HeaderError, Value: []byte(strings.ToValidUTF8(reason, "?"))},
		{Key: HeaderTopic, Value: []byte(l.Record.Topic)},
		{Key: HeaderTopicID, Value: []byte(l.TopicID)},
		{Key: HeaderEpoch, Value: number(int64(l.Record.LeaderEpoch))},
		{Key: HeaderTimestamp, Value: number(l.Record.Timestamp.UnixMilli())},
		{Key: HeaderPartition, Value: number(int64(l.Record.Partition))},
		{Key: HeaderOffset, Value: number(l.Record.Offset)},
	}
}

// whole returns the letter as one record. It omits headers of the original that could be mistaken for its own.
func (l Letter) whole(topic string) *kgo.Record {
	r := &kgo.Record{Topic: topic, Key: l.Record.Key, Value: l.Record.Value, Headers: l.headers()}
	for _, h := range l.Record.Headers {
		if !slices.Contains(ownHeaders, h.Key) {
			r.Headers = append(r.Headers, h)
		}
	}
	return r
}

// split returns the letter as records with values of at most size bytes. They have the same key, and thus partition.
func (l Letter) split(topic string, size int) []*kgo.Record {
	original := kmsg.Record{Key: l.Record.Key, Value: l.Record.Value}
	for _, h := range l.Record.Headers {
		original.Headers = append(original.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
	}
	chunks := slices.Collect(slices.Chunk(original.AppendTo(nil), size))
	parts := make([]*kgo.Record, len(chunks))
	for i, chunk := range chunks {
		part := kgo.RecordHeader{Key: HeaderPart, Value: fmt.Appendf(nil, "%d/%d", i+1, len(chunks))}
		parts[i] = &kgo.Record{Topic: topic, Key: []byte(l.ID()), Value: chunk, Headers: append(l.headers(), part)}
	}
	return parts
}

// Parse returns the letter in a record for which Is is true. If the record is only a part of a letter, part is the
// value of HeaderPart; use a Reader to join the parts.
func Parse(r *kgo.Record) (l Letter, part string) {
	l.Record = &kgo.Record{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, LeaderEpoch: -1}
	for _, h := range r.Headers {
		if !slices.Contains(ownHeaders, h.Key) {
			l.Record.Headers = append(l.Record.Headers, h)
			continue
		}
		text := string(h.Value)
		number, _ := strconv.ParseInt(text, 10, 64) // 0 for the headers that hold text
		switch h.Key {
		case HeaderConnector:
			l.Connector = text
		case HeaderError:
			l.Reason = text
		case HeaderTopic:
			l.Record.Topic = text
		case HeaderTopicID:
			l.TopicID = text
		case HeaderEpoch:
			l.Record.LeaderEpoch = int32(number)
		case HeaderTimestamp:
			l.Record.Timestamp = time.UnixMilli(number)
		case HeaderPartition:
			l.Record.Partition = int32(number)
		case HeaderOffset:
			l.Record.Offset = number
		case HeaderPart:
			part = text
		}
	}
	return l, part
}

// Reader joins the parts of letters. The zero value is ready for use.
type Reader struct {
	partial map[string]*partial // by ID
}

type partial struct {
	parts int
	data  []byte
}

// Add takes the next record for which Is is true, and returns a letter if the record is one or completes one. If
// earlier parts are missing or damaged, the last part returns an error and a letter without key, value and headers.
func (d *Reader) Add(r *kgo.Record) (l Letter, complete bool, err error) {
	l, part := Parse(r)
	if part == "" {
		return l, true, nil
	}
	l.Record.Key, l.Record.Value = nil, nil
	var n, of int
	if _, err := fmt.Sscanf(part, "%d/%d", &n, &of); err != nil {
		return l, false, fmt.Errorf("dead letter %s: invalid header %s: %.20q", l.ID(), HeaderPart, part)
	}
	if d.partial == nil {
		d.partial = map[string]*partial{}
	}
	p := d.partial[l.ID()]
	if p == nil || n == 1 { // a connector that was interrupted starts again with the first part
		p = &partial{}
		d.partial[l.ID()] = p
	}
	if n == p.parts+1 {
		p.parts, p.data = n, append(p.data, r.Value...)
	}
	if n != of {
		return l, false, nil
	}
	delete(d.partial, l.ID())
	var original kmsg.Record
	if p.parts != of || original.ReadFrom(p.data) != nil {
		return l, false, fmt.Errorf("dead letter %s was split into %d records, and some of them are missing or corrupt",
			l.ID(), of)
	}
	l.Record.Key, l.Record.Value = original.Key, original.Value
	for _, h := range original.Headers {
		l.Record.Headers = append(l.Record.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
	}
	return l, true, nil
}

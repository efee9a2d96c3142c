// Package position tracks how far a reader has processed a partition, in a way that survives changes to the log.
//
// A stored offset is wrong once its topic was recreated, restored from a backup, or rolled back with the core's disks.
// A [Position] has enough history to detect this. A [Tracker] verifies and translates positions for a Kafka client,
// and a [Reader] combines both for readers without a consumer group. When in doubt they read records again instead of
// skipping them, and report it to a [Log]. A restore describes its copies with a [Recorder].
//
// The package does not store positions: store each one atomically with the data that it covers.
package position

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/topiclog"
)

const (
	// anchorsMax is how many leader epochs a rollback may undo before the partition must be read from its start.
	anchorsMax = 8
	// originsMax is how many earlier topics of the same name a position remembers, in case their backups are restored.
	originsMax = 3
)

// Partition names a partition of a topic.
type Partition struct {
	Topic string
	ID    int32
}

// Position is the place of a reader in a partition. The zero value is the start of the log. A position without a
// TopicID is taken to be in the current topic.
type Position struct {
	TopicID string `json:"topic_id"` // see FormatID
	Next    int64  `json:"next"`     // all records below this offset are processed
	Trail   Trail  `json:"trail,omitzero"`
}

// Trail is the history of a position. Positions that earlier releases stored have none.
type Trail struct {
	last    mark               // the last record
	anchors [anchorsMax]mark   // the first record read in each leader epoch, newest first
	origins [originsMax]origin // newest first
}

// mark identifies a record. The zero value is no record.
type mark struct {
	next  int64 // the record's offset plus one
	epoch int32
	sum   uint32
}

// origin is the final position in an earlier topic of the same name.
type origin struct {
	topicID string
	next    int64
	last    mark
}

// FormatID returns the text form of a topic id. It equals that of kadm.TopicID.
func FormatID(id [16]byte) string { return base64.StdEncoding.EncodeToString(id[:]) }

func markOf(r *kgo.Record) mark { return mark{r.Offset + 1, r.LeaderEpoch, topiclog.MarkOf(r).Sum} }

// Advance moves the position past a record, unless it is past it already. Pass control records too: otherwise a
// transaction marker that retention deletes is reported as lost.
func (p *Position) Advance(r *kgo.Record) {
	if r.Offset < p.Next {
		return
	}
	p.Next = r.Offset + 1
	if !r.Attrs.IsControl() {
		p.Trail.add(markOf(r))
	}
}

// Last returns the offset after the last record, or 0 if there is none, and the record's Sum in a [topiclog.Mark].
func (t Trail) Last() (next int64, sum uint32) { return t.last.next, t.last.sum }

func (t *Trail) add(m mark) {
	t.last = m
	if t.anchors[0].next == 0 || t.anchors[0].epoch != m.epoch {
		copy(t.anchors[1:], t.anchors[:])
		t.anchors[0] = m
	}
}

// marks returns the marked records, newest first.
func (t *Trail) marks() []mark {
	all := append([]mark{t.last}, t.anchors[:]...)
	return slices.Compact(slices.DeleteFunc(all, func(m mark) bool { return m.next == 0 }))
}

// rewind moves the position back, and drops the marks that it no longer covers.
func (p *Position) rewind(next int64) {
	marks := p.Trail.marks()
	p.Next, p.Trail = next, Trail{origins: p.Trail.origins}
	for _, m := range slices.Backward(marks) {
		if m.next <= next {
			p.Trail.add(m)
		}
	}
}

// Remember adds the position in another topic of the same name, whose records a restore may bring back.
func (p *Position) Remember(older Position) {
	if older.TopicID == "" || older.TopicID == p.TopicID || older.Next <= 0 {
		return
	}
	others := p.Trail.originsExcept(older.TopicID)
	p.Trail.origins = [originsMax]origin{{older.TopicID, older.Next, older.Trail.last}}
	copy(p.Trail.origins[1:], others)
}

func (t *Trail) originsExcept(topicID string) []origin {
	return slices.DeleteFunc(slices.Clone(t.origins[:]), func(o origin) bool { return o.topicID == topicID })
}

func (t *Trail) origin(topicID string) (origin, bool) {
	for _, o := range t.origins {
		if o.topicID == topicID {
			return o, true
		}
	}
	return origin{}, false
}

func (t *Trail) hasOrigins() bool { return t.origins[0].topicID != "" }

// moveTo returns the position in another topic of the same name: its start, unless the reader has been there before.
func (p Position) moveTo(topicID string) Position {
	moved := Position{TopicID: topicID}
	if o, ok := p.Trail.origin(topicID); ok {
		moved.Next = o.next
		moved.Trail.add(o.last)
	}
	copy(moved.Trail.origins[:], p.Trail.originsExcept(topicID))
	moved.Remember(p)
	return moved
}

func (m mark) String() string { return fmt.Sprintf("%d:%d:%x", m.next, m.epoch, m.sum) }

// String returns the stored form, which FORMAT.md describes.
func (t Trail) String() string {
	var items []string
	for _, o := range slices.Backward(t.origins[:]) {
		if o.topicID != "" {
			items = append(items, fmt.Sprintf("%s:%d:%s", o.topicID, o.next, o.last))
		}
	}
	for _, m := range slices.Backward(t.marks()) {
		items = append(items, m.String())
	}
	return strings.Join(items, ",")
}

// ParseTrail is the inverse of [Trail.String].
func ParseTrail(text string) (Trail, error) {
	var p Position
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		fields := strings.Split(item, ":")
		m, ok := parseMark(fields[max(0, len(fields)-3):])
		switch {
		case ok && len(fields) == 3 && m.next > p.Trail.last.next:
			p.Trail.add(m)
			continue
		case ok && len(fields) == 5:
			if next, err := strconv.ParseInt(fields[1], 10, 64); err == nil {
				p.Remember(Position{fields[0], next, Trail{last: m}})
				continue
			}
		}
		return Trail{}, fmt.Errorf("the stored consumer position is corrupt: invalid item %q in its field `trail`. Set "+
			"that field to an empty string",
			item)
	}
	return p.Trail, nil
}

func parseMark(fields []string) (m mark, ok bool) {
	_, err := fmt.Sscanf(strings.Join(fields, " ")+"\n", "%d %d %x\n", &m.next, &m.epoch, &m.sum)
	return m, err == nil && m.next >= 0
}

// MarshalText implements encoding.TextMarshaler.
func (t Trail) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Trail) UnmarshalText(text []byte) (err error) {
	*t, err = ParseTrail(string(text))
	return err
}

const metadataVersion = "position1"

// Metadata returns the position as the metadata of a group's committed offset. Commit Next with it, and a leader
// epoch that is not negative.
func (p Position) Metadata() string {
	return fmt.Sprintf("%s %s %d %s", metadataVersion, p.TopicID, p.Next, p.Trail)
}

// FromCommit returns the position of a group's committed offset. The metadata is ignored if the offset differs from it
// or has no leader epoch: then a group reset or a restore has set the offset, in the current topic.
func FromCommit(offset int64, leaderEpoch int32, metadata string) Position {
	p := Position{Next: max(offset, 0)}
	fields := strings.Split(metadata, " ")
	if len(fields) < 4 || fields[0] != metadataVersion || fields[2] != strconv.FormatInt(offset, 10) || leaderEpoch < 0 {
		return p
	}
	p.TopicID = fields[1]
	p.Trail, _ = ParseTrail(fields[3]) // without it, the position is like one of an earlier release
	return p
}

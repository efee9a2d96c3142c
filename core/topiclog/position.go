package topiclog

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Reason says why a position is no longer valid. It is a phrase for a log line.
type Reason string

// The reasons for a reset.
const (
	Recreated  Reason = "the topic was deleted, recreated or restored"
	RolledBack Reason = "the log was rolled back or truncated"
	Overtaken  Reason = "compaction or retention has passed the reader's position"
)

// Position is how far a topic was read. The zero value is its start. Store it as JSON, atomically with the state that
// it covers. Read and Follow replace its slices and never modify them, so a copy stays valid.
//
// To begin elsewhere, set TopicID and Offsets. Such a position is trusted once, and marked by the next Read.
type Position struct {
	TopicID [16]byte `json:"topic_id"`
	Offsets []int64  `json:"offsets"`          // of the next record, by partition
	Marks   []Mark   `json:"marks,omitempty"`  // of the last record, by partition
	Loaded  bool     `json:"loaded,omitempty"` // the end of the topic was reached at least once
}

// Mark identifies a record by its content. Offsets and leader epochs cannot: a core that starts from a copy of its
// disks uses both again. The zero value is no record.
type Mark struct {
	Next   int64  `json:"next"` // the record's offset plus one
	TimeMs int64  `json:"ms"`
	Sum    uint32 `json:"sum"` // CRC32C of the key, the value and TimeMs; if zero, only TimeMs is compared
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// MarkOf returns the mark of a record. A restore preserves its TimeMs and Sum.
func MarkOf(r *kgo.Record) Mark {
	var timestamp [8]byte
	binary.BigEndian.PutUint64(timestamp[:], uint64(r.Timestamp.UnixMilli()))
	sum := crc32.Update(crc32.Checksum(r.Key, castagnoli), castagnoli, r.Value)
	return Mark{r.Offset + 1, r.Timestamp.UnixMilli(), crc32.Update(sum, castagnoli, timestamp[:])}
}

// Verify returns "" if the log still has the marked record, and therefore the same records before it. It also returns
// "" for the zero Mark, and if retention has deleted the record.
func (l Log) Verify(ctx context.Context, m Mark) (Reason, error) {
	if m.Next == 0 {
		return "", nil
	}
	found, f, err := l.markAt(ctx, m.Next-1)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return RolledBack, nil
	case err != nil || f.From >= m.Next:
		return "", err
	case found.Next == 0 && f.End >= m.Next:
		return Overtaken, nil
	case found.Next == 0 || found.TimeMs != m.TimeMs || m.Sum != 0 && found.Sum != m.Sum:
		return RolledBack, nil
	}
	return "", nil
}

// markAt fetches the one batch with an offset.
func (l Log) markAt(ctx context.Context, offset int64) (Mark, Fetched, error) {
	l.FetchBytes, l.Uncommitted = 1, true
	f, err := l.Fetch(ctx, offset, 0)
	if err != nil || f.From > offset {
		return Mark{}, f, err
	}
	m, err := f.markAt(offset)
	return m, f, err
}

// markAt returns the mark of the record at an offset, committed or not, or the zero Mark.
func (f Fetched) markAt(offset int64) (Mark, error) {
	f.From, f.log.Uncommitted = offset, true
	records, _, err := f.Records()
	if len(records) == 0 || records[0].Offset != offset {
		return Mark{}, err
	}
	return MarkOf(records[0]), nil
}

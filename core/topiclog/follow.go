package topiclog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/leader"
	"sluice/core/wait"
)

const (
	// pollWait is how long Follow waits for records before it reports again that the handler is current.
	pollWait = 5 * time.Second
	// missingWait is how soon Follow finds a topic that has just been created.
	missingWait = time.Second
	// resetsMax keeps a log that changes during every attempt from causing a busy loop.
	resetsMax = 3
)

// Handler receives a topic. Its methods are called from the goroutine of Read or Follow.
type Handler interface {
	// Apply receives each committed record once, in the order of its partition. The record shares memory with the rest
	// of its fetch, so copy the bytes that are kept.
	Apply(*kgo.Record)
	// Reset discards all records so far. The topic is then read from its start.
	Reset(Reason)
	// CaughtUp reports that all records were applied that the topic had a moment ago. The position covers them.
	CaughtUp()
}

// Read applies the records from a position to the current end of a topic, and advances the position. logs are all
// partitions of the topic in order, or none if it does not exist. After an error, Read may be called again with the
// same position and handler, also over another connection.
func Read(ctx context.Context, logs []Log, at *Position, h Handler) error {
	return read(ctx, logs, at, h, 0, nil)
}

// Refresh is Read with a client. It retries during elections, and a topic that does not exist is empty. While a restore
// is writing the topic, it applies the records so far, but fails instead of calling CaughtUp.
func Refresh(ctx context.Context, client *kgo.Client, topic string, at *Position, h Handler) error {
	_, err := refresh(ctx, client, topic, at, h, 0)
	return err
}

// Follow is Refresh without an end: it returns only with an error, such as that of ctx. Report that, back off and call
// it again. It waits for the end of a restore. While nothing is written, CaughtUp is called about every five seconds.
//
// Its long polls delay the client's other fetches, so do not share the client with another reader.
func Follow(ctx context.Context, client *kgo.Client, topic string, at *Position, h Handler) error {
	for hold := time.Duration(0); ; {
		switch partitions, err := refresh(ctx, client, topic, at, h, hold); {
		case err == nil && partitions > 0:
			hold = pollWait / time.Duration(partitions)
		case err != nil && !errors.Is(err, errRestoring) || !wait.Sleep(ctx, missingWait):
			return cmp.Or(ctx.Err(), err)
		default:
			hold = 0
		}
	}
}

func refresh(
	ctx context.Context, client *kgo.Client, topic string, at *Position, h Handler, hold time.Duration,
) (partitions int, err error) {
	err = leader.Retry(ctx, func() error {
		defer func() { hold = 0 }() // so that the position is verified after a failure
		logs, err := Describe(ctx, client, topic)
		if partitions = len(logs); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("describe topic %s: %w", topic, err)
		}
		return read(ctx, logs, at, h, hold, client)
	})
	return partitions, err
}

// read looks for a restore if it has a client. One look after the first records of a log is enough, because a restore
// announces itself before it writes them.
func read(ctx context.Context, logs []Log, at *Position, h Handler, hold time.Duration, client *kgo.Client) error {
	for resets := 0; ; resets++ {
		at.Loaded = at.Loaded && (client == nil || at.hasRead())
		reason, err := at.readAll(ctx, logs, h, hold)
		if err == nil && reason == "" && client != nil && !at.Loaded && at.hasRead() {
			if err = checkNoRestore(ctx, client, logs[0]); err == nil {
				reason, err = at.readAll(ctx, logs, h, 0) // a restore may have ended just now
			}
		}
		switch {
		case err != nil:
			return err
		case reason == "":
			at.Loaded = true
			h.CaughtUp()
			return nil
		case resets == resetsMax:
			return fmt.Errorf("read topic %s: %s, again and again while it was read", logs[0].Topic, reason)
		}
		*at, hold = Position{}, 0
		h.Reset(reason)
	}
}

func (p *Position) hasRead() bool {
	return slices.ContainsFunc(p.Offsets, func(next int64) bool { return next > 0 })
}

func (p *Position) readAll(ctx context.Context, logs []Log, h Handler, hold time.Duration) (Reason, error) {
	if len(logs) == 0 && len(p.Offsets) > 0 {
		return Recreated, nil
	}
	for i, l := range logs {
		if reason, err := p.readLog(ctx, l, i, h, hold); err != nil {
			return "", fmt.Errorf("read partition %d of topic %s: %w", l.Partition, l.Topic, err)
		} else if reason != "" {
			return reason, nil
		}
	}
	return "", nil
}

// readLog reads one partition up to the end that its first fetch reports, so that a busy topic is caught up with too.
func (p *Position) readLog(ctx context.Context, l Log, i int, h Handler, hold time.Duration) (Reason, error) {
	if len(p.Offsets) > 0 && p.TopicID != l.TopicID {
		_, _, err := l.markAt(ctx, 0) // fails if it is the metadata that is out of date
		return Recreated, err
	}
	for end := int64(math.MaxInt64); ; hold = 0 {
		from, mark := element(p.Offsets, i), element(p.Marks, i)
		f, err := l.Fetch(ctx, from, hold)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			return RolledBack, nil
		} else if err != nil {
			return "", err
		}
		records, next, err := f.Records()
		if err != nil {
			return "", err
		}
		if end = min(end, f.End); next == from && from < end {
			return "", errStalled(from, end)
		}
		if next == from && hold > 0 {
			return "", nil // a core that restarts ends a long poll with an error
		}
		// The mark is verified after the fetch: the client may have reconnected to a rolled-back core just before it.
		if reason, err := p.continues(ctx, f, from, mark); reason != "" || err != nil {
			return reason, err
		}
		if mark, err = f.lastMark(ctx, records, next, mark); err != nil {
			return "", err
		}
		for _, r := range records {
			if !r.Attrs.IsControl() {
				h.Apply(r)
			}
		}
		p.TopicID, p.Offsets, p.Marks = l.TopicID, with(p.Offsets, i, next), with(p.Marks, i, mark)
		if next >= end {
			return "", nil
		}
	}
}

// continues returns "" if a fetch directly continues what was read. Once a topic is loaded, a gap means that compaction
// has removed unread records, and one of them may have been a tombstone.
func (p *Position) continues(ctx context.Context, f Fetched, from int64, mark Mark) (Reason, error) {
	if reason, err := f.log.Verify(ctx, mark); reason != "" || err != nil {
		return reason, err
	}
	if f.From > from && (from > 0 || p.Loaded) {
		return Overtaken, nil
	}
	if !p.Loaded {
		return "", nil
	}
	batches, err := f.Batches()
	if slices.ContainsFunc(batches, func(b Batch) bool { return b.Gap }) {
		return Overtaken, nil
	}
	return "", err
}

// lastMark returns the mark of the record before next, even if that is aborted or a transaction marker: a rollback may
// replace those with committed records. If compaction has removed it, the latest known mark stays.
func (f Fetched) lastMark(ctx context.Context, records []*kgo.Record, next int64, known Mark) (m Mark, err error) {
	if len(records) > 0 {
		known = MarkOf(records[len(records)-1])
	}
	switch {
	case known.Next == next:
	case next > f.From:
		m, err = f.markAt(next - 1)
	case known.Next == 0:
		m, _, err = f.log.markAt(ctx, next-1)
	}
	return cmp.Or(m, known), err
}

func element[T any](list []T, i int) (value T) {
	if i < len(list) {
		return list[i]
	}
	return value
}

// with returns a copy of a list with one element set.
func with[T any](list []T, i int, value T) []T {
	out := make([]T, max(len(list), i+1))
	copy(out, list)
	out[i] = value
	return out
}

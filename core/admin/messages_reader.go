package admin

import (
	"context"
	"errors"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/leader"
	"sluice/core/record"
	"sluice/core/topiclog"
)

// topicReader reads offset ranges of a topic. A kgo consumer cannot read backwards, and does not report the end of a
// range whose last offsets were compacted away.
type topicReader struct {
	*Client
	topic   string
	logs    []topiclog.Log
	records int64 // read so far
	bytes   int64
}

// fetchedRecord is valid only during the call that it is passed to.
type fetchedRecord struct {
	record.Record
	offset, timestamp int64
	transaction       string // see Message.Transaction
}

func (r *topicReader) refreshLeaders(ctx context.Context) error {
	logs, err := topiclog.Describe(ctx, r.kafka, r.topic)
	r.logs = logs
	return err
}

// read visits the records in [from, until), and the earlier records of the first batch. It returns that batch's offset.
func (r *topicReader) read(
	ctx context.Context, partition int32, from, until int64, visit func(fetchedRecord),
) (first int64, err error) {
	first = math.MaxInt64
	for next := from; next < until && err == nil; {
		var base int64
		base, next, err = r.fetch(ctx, partition, next, until, visit)
		first = min(first, base)
	}
	return first, err
}

// fetch visits the records of one response that precede until. It returns the first batch's offset and the next offset.
func (r *topicReader) fetch(
	ctx context.Context, partition int32, offset, until int64, visit func(fetchedRecord),
) (first, next int64, err error) {
	var batches []topiclog.Batch
	err = leader.Retry(ctx, func() error {
		var l topiclog.Log // without a leader, if the partition is new
		if int(partition) < len(r.logs) {
			l = r.logs[partition]
		}
		f, err := l.Fetch(ctx, offset, 0)
		if l.Uncommitted = true; err == nil && f.From >= f.End { // at or after an open transaction
			f, err = l.Fetch(ctx, offset, 0)
		}
		if err == nil {
			batches, err = f.Batches()
		} else if errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.LeaderNotAvailable) {
			err = errors.Join(err, r.refreshLeaders(ctx))
		}
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	first, next = math.MaxInt64, until
	for _, b := range batches {
		r.bytes += int64(len(b.Batch))
	}
	for _, b := range batches {
		if b.BaseOffset() >= until {
			return first, until, nil
		}
		first, next = min(first, b.BaseOffset()), min(until, b.NextOffset())
		if b.IsControl() {
			continue
		}
		transaction := ""
		if b.Aborted {
			transaction = "aborted"
		} else if b.Open {
			transaction = "open"
		}
		err := b.Each(func(rec record.Record) error {
			if at := b.BaseOffset() + int64(rec.OffsetDelta); at < until {
				r.records++
				visit(fetchedRecord{rec, at, b.Timestamp(rec), transaction})
			}
			return nil
		})
		if err != nil {
			return 0, 0, err
		}
	}
	return first, next, nil
}

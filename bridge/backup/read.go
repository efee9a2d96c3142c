package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"sluice/core/topiclog"
)

const (
	// fetchBytes is the size that one Fetch requests. A larger batch is still returned whole.
	fetchBytes = 4 << 20
	fetchWait  = 500 * time.Millisecond
	// emptyMax limits consecutive empty responses before the end of the log. More are accepted until the timeout,
	// because the records may have to be downloaded from tiered storage.
	emptyMax = 20
)

// readCommitted is the isolation level at which a Fetch stops before the first open transaction.
const readCommitted = 1

// fetched is the result of one Fetch.
type fetched struct {
	batches     []byte  // complete and unchanged, without aborted transactions and control batches
	next        int64   // the offset after them
	first, last BatchID // of all batches
	epoch       int32   // leader epoch of the last batch
	gap         bool    // compaction has removed records
	expired     bool    // there are no batches, because the log now starts at next or later
}

// fetch reads about size bytes of batches, starting at the offset at, which is below end.
func (c *cluster) fetch(ctx context.Context, of topicPartition, at, end int64, size int32) (fetched, error) {
	for n, began := 0, time.Now(); n < emptyMax || time.Since(began) < c.timeout; n++ {
		var resp topiclog.Fetched
		err := c.retry(ctx, of, func(t kadm.TopicDetail) (err error) {
			l := topiclog.Log{Topic: of.topic, TopicID: t.ID, Partition: int32(of.partition), FetchBytes: size}
			if p, ok := t.Partitions[l.Partition]; ok && p.Leader >= 0 {
				l.Leader = c.client.Broker(int(p.Leader))
			}
			resp, err = l.Fetch(ctx, at, fetchWait)
			return err
		})
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange):
			return fetched{}, fmt.Errorf("%s: the log was truncated: offset %d no longer exists", of, at)
		case err != nil:
			return fetched{}, err
		case resp.From > at:
			return fetched{next: min(resp.From, end), expired: true}, nil
		}
		if batches, err := resp.Batches(); err != nil || len(batches) > 0 {
			return committedOf(batches), wrap(err, "%s, from offset %d", of, at)
		}
	}
	return fetched{}, fmt.Errorf("%s: the log ends at offset %d, but fetching offset %d returns no records; "+
		"if the topic is tiered, check the store with `sluice doctor`", of, end, at)
}

func wrap(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf(format+": %w", append(args, err)...)
}

var errNoPartition = errors.New("the response does not contain the partition")

func committedOf(batches []topiclog.Batch) (f fetched) {
	for i, b := range batches {
		if f.last = (BatchID{b.BaseOffset(), b.CRC()}); i == 0 {
			f.first = f.last
		}
		f.next, f.epoch, f.gap = b.NextOffset(), b.LeaderEpoch(), f.gap || b.Gap
		if !b.IsControl() && !b.Aborted && b.Count() > 0 {
			f.batches = append(f.batches, b.Batch...)
		}
	}
	return f
}

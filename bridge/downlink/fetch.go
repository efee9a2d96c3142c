package downlink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
	"sluice/core/devicemsg"
)

// fetchBytes is the size of one fetch. A larger batch still comes whole.
const fetchBytes = 128 << 10

// fetched is the result of one fetch.
type fetched struct {
	records []devicemsg.Record
	next    int64
	behind  bool // the topic has more committed records
}

// fetch reads committed records from an offset, or from the start of the topic if retention has passed that offset.
// It returns kerr.OffsetOutOfRange if the offset is beyond the end.
func (c *cluster) fetch(ctx context.Context, t topic, offset int64, wait time.Duration) (fetched, error) {
	f, err := c.fetchAt(ctx, t, offset, wait)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		if start, startErr := c.start(ctx, t); startErr != nil {
			err = startErr
		} else if start > offset {
			f, err = c.fetchAt(ctx, t, start, 0)
		}
	}
	if err != nil {
		c.forget(t.name)
		return f, fmt.Errorf("read %s: %w", t.name, err)
	}
	return f, nil
}

func (c *cluster) fetchAt(ctx context.Context, t topic, offset int64, wait time.Duration) (fetched, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis, req.IsolationLevel = 1, fetchBytes, int32(wait.Milliseconds()), 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.name, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(client.ForLongPolls(ctx), c.client().Broker(int(t.leader)))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return fetched{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return fetched{}, errIncomplete
	}
	part, next := kgo.ProcessFetchPartition(
		kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: t.name},
		&resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	f := fetched{next: next, behind: next < part.LastStableOffset}
	for _, r := range part.Records {
		f.records = append(f.records,
			devicemsg.Record{Offset: r.Offset, Appended: r.Timestamp, Key: r.Key, Value: r.Value})
	}
	return f, part.Err
}

func (c *cluster) start(ctx context.Context, t topic) (int64, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Timestamp = -2 // the earliest offset
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, c.client().Broker(int(t.leader)))
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errIncomplete
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// read gives the queue the records of the command topic until something fails.
func (l *Link) read(ctx context.Context) error {
	if err := l.awaitClock(ctx); err != nil {
		return err
	}
	l.cluster.forget(l.topic)
	t, err := l.cluster.topic(ctx, l.topic)
	if err != nil {
		return err
	}
	if err := l.acquire(ctx, t); err != nil {
		return err
	}
	if err := l.verifyPosition(ctx, t); err != nil {
		return err
	}
	// The first fetch does not wait, because stored commands are held until the end of the topic is reached.
	for wait := time.Duration(0); ; wait = l.o.Poll {
		from := l.o.Queue.Position().Next
		f, err := l.cluster.fetch(ctx, t, from, wait)
		if err != nil {
			return err
		}
		if f.next == from && wait > 0 {
			continue
		}
		if err := l.o.Queue.Accept(ctx, f.records, f.next, f.behind); err != nil {
			return err
		}
		if !f.behind {
			if err := l.renewClaim(ctx, t); errors.Is(err, errSuperseded) {
				return nil // the next call waits for the other gateway to go away
			} else if err != nil {
				return err
			}
		}
		l.reading.Set(nil)
	}
}

// awaitClock waits for the core's time, which the statuses carry.
func (l *Link) awaitClock(ctx context.Context) error {
	changed := l.o.Clock.Changed()
	if _, verified := l.o.Clock.Now(); !verified {
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// verifyPosition rewinds the queue if the topic is no longer the one that it has read.
func (l *Link) verifyPosition(ctx context.Context, t topic) error {
	p := l.o.Queue.Position()
	same, err := l.hasHistory(ctx, t, p)
	if err != nil || same {
		return err
	}
	if p.TopicID != "" {
		l.o.Logger.Warn("the command topic was recreated or restored; reading it from the start, "+
			"and skipping the commands that were already read", "topic", t.name)
	}
	stored, _, err := l.foreignClaim(ctx, t)
	if err != nil {
		return err
	}
	l.o.Queue.Rewind(t.idText(), stored.LastMs)
	return nil
}

// hasHistory reports whether the topic still has the records that were read up to a position, apart from retention.
func (l *Link) hasHistory(ctx context.Context, t topic, p devicemsg.Position) (bool, error) {
	if p.TopicID != t.idText() {
		return false, nil
	}
	f, err := l.cluster.fetch(ctx, t, p.Last, 0)
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return false, nil
	case err != nil:
		return false, err
	case !f.behind && f.next < p.Next:
		return false, nil
	case p.LastMs == 0 || len(f.records) == 0:
		return true, nil
	case f.records[0].Offset == p.Last:
		return f.records[0].Appended.UnixMilli() == p.LastMs, nil
	}
	return f.records[0].Offset >= p.Next, nil
}

package fleet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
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

// Read calls each with the records from the offsets in from (by partition; missing ones begin at the start) to the end that the topic has now, and returns
// where the next reading begins.
func (s *Session) Read(ctx context.Context, topic Topic, from []int64, each func(Entry)) ([]int64, error) {
	ends, err := s.Ends(ctx, topic)
	if err != nil {
		return nil, err
	}
	for partition, end := range ends {
		at := int64(0)
		if partition < len(from) && from[partition] <= end { // behind the end: the topic was made anew
			at = from[partition]
		}
		for at < end {
			if at, err = s.fetch(ctx, topic, int32(partition), at, end, each); err != nil {
				return nil, fmt.Errorf("read %s: %w", topic.Name, err)
			}
		}
		ends[partition] = at
	}
	return ends, nil
}

// fetch reads some records before end and returns the offset after them.
func (s *Session) fetch(ctx context.Context, topic Topic, partition int32, at, end int64, each func(Entry)) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, fetchBytes, 500
	t, p := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, at, fetchBytes
	t.Topic, t.TopicID, t.Partitions = topic.Name, topic.ID, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	answer, err := s.to(ctx, topic.Leaders[partition], req)
	if err != nil {
		return 0, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return 0, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return 0, errors.New("the Fetch response does not contain the requested partition")
	}
	fetched := resp.Topics[0].Partitions[0]
	switch err := kerr.ErrorForCode(fetched.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange): // somebody has deleted what was there
		return s.offset(ctx, topic.Name, partition, topic.Leaders[partition], -2)
	case err != nil:
		return 0, err
	}
	return entries(fetched.RecordBatches, at, end, func(e Entry) { e.Partition = partition; each(e) })
}

// entries reads fetched batches from the offset at up to end: each may itself have written what follows. The last batch may be cut off.
func entries(batches []byte, at, end int64, each func(Entry)) (int64, error) {
	for len(batches) > 0 && at < end {
		batch, rest, err := record.Next(batches)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = batch.Validate()
		}
		if err != nil {
			return 0, err
		}
		if err := batch.Each(func(r record.Record) error {
			if offset := batch.BaseOffset() + int64(r.OffsetDelta); !batch.IsControl() && offset >= at && offset < end {
				headers := slices.Clone(r.Headers)
				for i := range headers {
					headers[i].Value = bytes.Clone(headers[i].Value)
				}
				each(Entry{Key: string(r.Key), Value: bytes.Clone(r.Value), Time: time.UnixMilli(batch.Timestamp(r)), Headers: headers, Offset: offset})
			}
			return nil
		}); err != nil {
			return 0, err
		}
		at, batches = min(batch.NextOffset(), end), rest
	}
	return at, nil
}

// Latest returns the newest record of each key, without the keys that were deleted.
func (s *Session) Latest(ctx context.Context, topic Topic) (map[string]Entry, error) {
	latest := map[string]Entry{}
	_, err := s.Read(ctx, topic, nil, func(e Entry) {
		if e.Value == nil {
			delete(latest, e.Key)
			return
		}
		latest[e.Key] = e
	})
	return latest, err
}

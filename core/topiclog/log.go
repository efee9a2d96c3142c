// Package topiclog follows a topic whose log may change under its reader.
//
// An offset is wrong once its topic was recreated, restored from a backup, or rolled back with the core's disks. A
// [Position] detects this, also after the log has grown again. [Read] and [Follow] pass each committed record to a
// [Handler] once and in order, or reset the handler and start over. A [Table] is a handler that keeps a compacted topic
// as a map. They are built on [Log], which sends single requests and causes no traffic of its own.
//
// The package does not store positions. Readers that must continue in the middle of a changed log use bridge/position.
package topiclog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// defaultFetchBytes is the default of Kafka's consumers for one partition.
	defaultFetchBytes = 1 << 20
	// earliest is the timestamp with which ListOffsets returns the start of a log.
	earliest = -2
)

var errOmitted = errors.New("the response does not contain the requested partition")

// Log is one partition of a topic. Its requests are not retried, and have the timeouts of Leader.
type Log struct {
	Topic       string
	TopicID     [16]byte
	Partition   int32
	Leader      kmsg.Requestor // nil during an election
	FetchBytes  int32          // 1 MiB if zero; a larger batch is still returned whole
	Uncommitted bool           // include aborted and open transactions
}

// Describe returns the partitions of a topic in order, or kerr.UnknownTopicOrPartition. It bypasses the client's cached
// metadata, which may describe a deleted topic.
func Describe(ctx context.Context, client *kgo.Client, topic string) ([]Log, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 {
		return nil, errOmitted
	}
	t := resp.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil || len(t.Partitions) == 0 {
		return nil, cmp.Or[error](err, kerr.LeaderNotAvailable)
	}
	logs := make([]Log, len(t.Partitions))
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(logs) {
			return nil, errOmitted
		}
		logs[p.Partition] = Log{Topic: topic, TopicID: t.TopicID, Partition: p.Partition}
		if p.Leader >= 0 {
			logs[p.Partition].Leader = client.Broker(int(p.Leader))
		}
	}
	return logs, nil
}

func (l Log) isolation() int8 {
	if l.Uncommitted {
		return 0
	}
	return 1
}

// Offset looks up a timestamp as ListOffsets does: -1 is the end of the log, -2 its start, and -3 its newest record.
// It returns the offset, and the timestamp of the record that was found.
func (l Log) Offset(ctx context.Context, timestamp int64) (offset, found int64, err error) {
	if l.Leader == nil {
		return 0, 0, kerr.LeaderNotAvailable
	}
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	req.IsolationLevel, p.Partition, p.Timestamp = l.isolation(), l.Partition, timestamp
	req.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: l.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, l.Leader)
	if err != nil {
		return 0, 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, 0, errOmitted
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, listed.Timestamp, kerr.ErrorForCode(listed.ErrorCode)
}

// Fetched is the response to one fetch.
type Fetched struct {
	From int64 // the requested offset, or the start of the log if retention has passed that offset
	End  int64 // the end of what can be read: the last stable offset, or the high watermark if Uncommitted

	log      Log
	response *kmsg.FetchResponseTopicPartition
}

// Fetch reads from an offset on, and waits for at most wait if there are no records yet. It returns
// kerr.OffsetOutOfRange only if the offset is beyond the end of the log.
func (l Log) Fetch(ctx context.Context, offset int64, wait time.Duration) (Fetched, error) {
	for {
		f, err := l.fetch(ctx, offset, wait)
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return f, err
		}
		start, _, failed := l.Offset(ctx, earliest)
		if failed != nil || start <= offset {
			return f, cmp.Or(failed, err)
		}
		offset, wait = start, 0
	}
}

func (l Log) fetch(ctx context.Context, offset int64, wait time.Duration) (Fetched, error) {
	if l.Leader == nil {
		return Fetched{}, kerr.LeaderNotAvailable
	}
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.MinBytes, req.MaxWaitMillis, req.IsolationLevel = 1, int32(wait.Milliseconds()), l.isolation()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = l.Partition, offset, cmp.Or(l.FetchBytes, defaultFetchBytes)
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: l.Topic, TopicID: l.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, l.Leader)
	if err != nil {
		return Fetched{}, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return Fetched{}, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errOmitted)
	}
	f := Fetched{From: offset, log: l, response: &resp.Topics[0].Partitions[0]}
	if f.End = f.response.LastStableOffset; l.Uncommitted {
		f.End = f.response.HighWatermark
	}
	return f, kerr.ErrorForCode(f.response.ErrorCode)
}

// Scan visits the records from one offset up to another, which is not beyond the end of the log. It omits transaction
// markers and records that retention has deleted, and does not notice a change of the log.
func (l Log) Scan(ctx context.Context, from, until int64, visit func(*kgo.Record)) error {
	for from < until {
		f, err := l.Fetch(ctx, from, 0)
		if err != nil {
			return err
		}
		records, next, err := f.Records()
		if err != nil || next == from {
			return cmp.Or(err, errStalled(from, until))
		}
		for _, r := range records {
			if r.Offset < until && !r.Attrs.IsControl() {
				visit(r)
			}
		}
		from = next
	}
	return nil
}

func errStalled(offset, end int64) error {
	return fmt.Errorf("the log ends at offset %d, but fetching offset %d returns no records", end, offset)
}

var decompressor = sync.OnceValue(func() kgo.Decompressor { return kgo.DefaultDecompressor() })

// Records returns the records from From on, including transaction markers, and the offset to fetch next.
func (f Fetched) Records() (records []*kgo.Record, next int64, err error) {
	o := kgo.ProcessFetchPartitionOpts{
		KeepControlRecords: true, Offset: f.From, Topic: f.log.Topic, Partition: f.log.Partition}
	if !f.log.Uncommitted {
		o.IsolationLevel = kgo.ReadCommitted()
	}
	fetched, next := kgo.ProcessFetchPartition(o, f.response, decompressor(), nil)
	if fetched.Err != nil {
		return nil, 0, fmt.Errorf("decode the records from offset %d: %w", f.From, fetched.Err)
	}
	return fetched.Records, next, nil
}

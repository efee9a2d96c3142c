package stream

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// lookahead is how many records of a partition say where it is in time: one device with a wrong clock must not.
	lookahead = 8
	// waitMax is how long others wait for a partition that brings nothing although it has more: it may have no leader.
	waitMax = 2 * time.Second
	// queueMax is how many records of a partition wait for the other partitions before it is paused.
	queueMax = 5000
)

// Merger puts the records of a topic's partitions in the order of their time while there is a backlog. Otherwise the partitions that are read
// first would make the readings of the others late.
type Merger struct {
	parts  map[int32]*part
	list   []*part // the same, for the search before each record
	queued int
}

type part struct {
	queue []*kgo.Record
	next  int64 // the offset after the last one that was taken out
	read  int64 // the offset after the last one that came in
	end   int64 // of the partition, as far as is known
	came  time.Time
	low   int64 // time of the head of the queue, of the next few records the earliest
}

// NewMerger makes a merger without partitions.
func NewMerger() *Merger { return &Merger{parts: map[int32]*part{}} }

// Begin adds a partition that is read from an offset on, and has records before another one.
func (m *Merger) Begin(partition int32, from, end int64) {
	p := m.parts[partition]
	if p == nil {
		p = &part{}
		m.parts[partition], m.list = p, append(m.list, p)
	}
	p.next, p.read, p.end, p.came = from, from, end, time.Now()
}

// Fetch waits for records until ctx ends, and returns what is wrong with partitions.
func (m *Merger) Fetch(ctx context.Context, client *kgo.Client, topic string) (problem error) {
	return m.take(m.poll(ctx, client, topic))
}

func (m *Merger) poll(ctx context.Context, client *kgo.Client, topic string) kgo.Fetches {
	if m.queued > 0 {
		full, free := m.full()
		client.PauseFetchPartitions(map[string][]int32{topic: full})
		client.ResumeFetchPartitions(map[string][]int32{topic: free})
	}
	return client.PollRecords(ctx, 10_000)
}

func (m *Merger) take(fetches kgo.Fetches) (problem error) {
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if p.Err != nil && !errors.Is(p.Err, context.DeadlineExceeded) && !errors.Is(p.Err, context.Canceled) {
			problem = fmt.Errorf("read %s-%d: %w", p.Topic, p.Partition, p.Err)
		}
		m.push(p.Partition, p.Records, p.HighWatermark, time.Now())
	})
	return problem
}

// push adds what was fetched of a partition.
func (m *Merger) push(partition int32, records []*kgo.Record, end int64, now time.Time) {
	p := m.parts[partition]
	if p == nil || len(records) == 0 {
		return
	}
	p.queue = append(p.queue, records...)
	p.read, p.end, p.came = records[len(records)-1].Offset+1, max(p.end, end), now
	m.queued += len(records)
	p.look()
}

func (p *part) look() {
	if len(p.queue) == 0 {
		p.queue = nil
		return
	}
	p.low = p.queue[0].Timestamp.UnixMilli()
	for _, r := range p.queue[1:min(lookahead, len(p.queue))] {
		p.low = min(p.low, r.Timestamp.UnixMilli())
	}
}

// behind tells whether a partition has more than what came in.
func (p *part) behind(now time.Time) bool { return p.read < p.end && now.Sub(p.came) < waitMax }

// next returns the partition whose record is next, or nil.
func (m *Merger) next(now time.Time) (first *part) {
	for _, p := range m.list {
		if len(p.queue) == 0 {
			if p.behind(now) {
				return nil
			}
			continue
		}
		if first == nil || p.low < first.low {
			first = p
		}
	}
	return first
}

// excuse takes a period out of the time for which partitions have been waited for.
func (m *Merger) excuse(d time.Duration) {
	for _, p := range m.parts {
		p.came = p.came.Add(d)
	}
}

// Pop takes the next record, nil when there is none or another partition has to be waited for.
func (m *Merger) Pop(now time.Time) *kgo.Record {
	first := m.next(now)
	if first == nil {
		return nil
	}
	r := first.queue[0]
	first.queue[0], first.queue = nil, first.queue[1:]
	first.next = r.Offset + 1
	first.look()
	m.queued--
	return r
}

// CaughtUp tells whether everything that the topic has was taken out.
func (m *Merger) CaughtUp(now time.Time) bool {
	for _, p := range m.parts {
		if len(p.queue) > 0 || p.behind(now) {
			return false
		}
	}
	return true
}

// full are the partitions that are to be paused, and free those that can go on.
func (m *Merger) full() (full, free []int32) {
	for n, p := range m.parts {
		if len(p.queue) >= queueMax {
			full = append(full, n)
		} else if len(p.queue) < queueMax/2 {
			free = append(free, n)
		}
	}
	return full, free
}

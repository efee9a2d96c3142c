package main

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// spans asks the leaders of partitions for offsets. Those that do not answer now are left out.
func (r *reading) spans(ctx context.Context, topic string, from map[int32]position, ends map[int32]int64) map[int32]span {
	r.noteBeyond(topic, ends)
	partitions := sortedKeys(from)
	starts := r.offsets(ctx, topic, partitions, -2)
	at := func(p position) map[int32]int64 {
		if p.kind != atTime {
			return nil
		}
		return r.offsets(ctx, topic, partitions, p.time.UnixMilli())
	}
	begins, stops := at(r.from), map[int32]int64(nil)
	if r.until != nil {
		stops = at(*r.until)
	}
	out := make(map[int32]span, len(partitions))
	for _, p := range partitions {
		start, ok := starts[p]
		end := ends[p]
		begin, known := begins[p]
		stop, sure := stops[p]
		if !ok || from[p].kind == atTime && !known || r.until != nil && r.until.kind == atTime && !sure {
			continue
		}
		s := span{start: start, from: from[p].between(start, end, orEnd(begin, end)), until: end}
		if r.until != nil {
			s.until = r.until.between(start, end, orEnd(stop, end))
		}
		out[p] = s
	}
	return out
}

// noteBeyond says once for each topic that the offset of --from lies behind the ends of all its partitions. Such a number is often meant as a time.
func (r *reading) noteBeyond(topic string, ends map[int32]int64) {
	if r.from.kind != atOffset || len(ends) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	t, end := r.mu.topics[topic], slices.Max(slices.Collect(maps.Values(ends)))
	if t.ahead || t.again || r.from.offset <= end {
		return
	}
	t.ahead = true
	r.note("--from %d is an offset, and lies behind the end of %s, which is %d; a time is written as %s or -90m", r.from.offset, topic, end, timeMeant(r.from.offset))
}

// timeMeant writes a number as a time if it looks like milliseconds or seconds since 1970, and returns an example otherwise.
func timeMeant(n int64) string {
	const first, last = 1e9, 1e10 // seconds: the years 2001 to 2286
	switch {
	case n >= first*1000 && n < last*1000:
		return time.UnixMilli(n).UTC().Format(time.RFC3339Nano)
	case n >= first && n < last:
		return time.Unix(n, 0).UTC().Format(time.RFC3339)
	}
	return "2026-01-31T14:00:00Z"
}

// orEnd is where a time lies that no record has reached.
func orEnd(at, end int64) int64 {
	if at < 0 {
		return end
	}
	return at
}

// offsets asks for the first offset of a time in ms; -2 is the start, -1 the end.
func (r *reading) offsets(ctx context.Context, topic string, partitions []int32, at int64) map[int32]int64 {
	return listOffsets(ctx, r.asks, topic, partitions, at, r.committed)
}

// listOffsets asks the leaders of partitions for the first offset of a time in ms; -2 is the start, -1 the end. Those that do not answer are left out.
//
// The client library would repeat a node's whole request until the time is up when the node refuses one partition.
func listOffsets(ctx context.Context, client *kgo.Client, topic string, partitions []int32, at int64, committed bool) map[int32]int64 {
	const (
		patience = 5 * time.Second // a node that died just now is still asked
		tries    = 5               // a new leader serves within a second
		between  = 250 * time.Millisecond
	)
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	out := make(map[int32]int64, len(partitions))
	left := slices.Clone(partitions)
	for try := 0; try < tries && len(left) > 0 && ctx.Err() == nil; try++ {
		if try > 0 {
			time.Sleep(between)
		}
		var mu sync.Mutex
		var asks sync.WaitGroup
		leaders := byLeader(ctx, client, topic, left)
		left = nil
		for leader, led := range leaders {
			left = append(left, led...)
			asks.Go(func() {
				found := offsetsAtNode(ctx, client.Broker(int(leader)), topic, led, at, committed)
				mu.Lock()
				defer mu.Unlock()
				maps.Copy(out, found)
			})
		}
		asks.Wait()
		left = slices.DeleteFunc(left, func(p int32) bool { _, ok := out[p]; return ok })
	}
	return out
}

// byLeader groups partitions by their leaders. Partitions without a known leader are left out.
func byLeader(ctx context.Context, client *kgo.Client, topic string, partitions []int32) map[int32][]int32 {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Topics) != 1 {
		return nil
	}
	wanted := slices.Sorted(slices.Values(partitions))
	out := make(map[int32][]int32)
	for _, p := range resp.Topics[0].Partitions {
		if _, ok := slices.BinarySearch(wanted, p.Partition); ok && p.Leader >= 0 {
			out[p.Leader] = append(out[p.Leader], p.Partition)
		}
	}
	return out
}

// offsetsAtNode asks one node once.
func offsetsAtNode(ctx context.Context, node *kgo.Broker, topic string, partitions []int32, at int64, committed bool) map[int32]int64 {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	if committed {
		req.IsolationLevel = 1
	}
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	for _, partition := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = partition, at
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return nil
	}
	out := make(map[int32]int64, len(partitions))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				out[p.Partition] = p.Offset
			}
		}
	}
	return out
}

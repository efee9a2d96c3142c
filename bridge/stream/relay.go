package stream

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// relayAfter is how long both sources must have read without a failure. Each has verified its positions meanwhile,
	// so their offsets are those of one log.
	relayAfter = 15 * time.Second
	// relayPauseMax is how long the stored rules wait for a sign of the other source. It exceeds a turn and a write.
	relayPauseMax = 3 * time.Second
	// relayRecordsMax limits the records that wait for the stored rules.
	relayRecordsMax = 4 * queueMax
)

var errRelayEnded = errors.New("the shared fetch has ended")

// relay passes what the source of the rules from files fetches on to the source of the stored rules, if one bridge
// evaluates both for a topic. Either side ends it on any doubt, and the stored rules then read for themselves again.
type relay struct {
	topicID string
	from    map[int32]int64 // where its records begin
	wake    chan struct{}

	mu      sync.Mutex
	taken   bool
	ended   bool
	fetches kgo.Fetches
	records int
}

func (r *relay) end() {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ended, r.fetches = true, nil
	}
}

// settled reports whether the source has been reading all partitions for some time.
func (s *source) settled() bool { return time.Since(s.connected) >= relayAfter && s.problem() == nil }

// readUpTo returns the log that the source reads, and the offsets after the records that it has fetched.
func (s *source) readUpTo() (topicID string, next map[int32]int64) {
	next = map[int32]int64{}
	for n, p := range s.merge.parts {
		topicID, next[n] = s.positions[n].TopicID, p.read
	}
	return topicID, next
}

// offer passes on the result of a poll, even an empty one, which shows that nothing is missing.
func (s *source) offer(fetches kgo.Fetches) {
	r := s.relay
	if r != nil && s.settled() && len(r.from) == len(s.merge.parts) && r.add(fetches) {
		return
	}
	r.end()
	s.relay = nil
	if s.settled() && s.backlog() < queueMax { // the stored rules must not wait for a backlog
		s.relay = &relay{wake: make(chan struct{}, 1)}
		s.relay.topicID, s.relay.from = s.readUpTo()
		s.s.relays.Store(s.topic, s.relay)
	}
}

// add reports whether the relay continues. One that nobody has taken keeps no records, and so ends with the first.
func (r *relay) add(fetches kgo.Fetches) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := fetches.NumRecords()
	r.records += n
	if r.ended || !r.taken && n > 0 || r.records > relayRecordsMax {
		return false
	}
	if n > 0 {
		r.fetches = append(r.fetches, fetches...)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return true
}

// join takes the relay of the topic, and closes the source's client once that has fetched the records before the relay.
func (s *source) join() {
	if !s.settled() {
		return
	}
	if s.relay == nil {
		offered, _ := s.s.relays.Load(s.topic)
		s.relay, _ = offered.(*relay)
	}
	r := s.relay
	if r == nil {
		return
	}
	topicID, next := s.readUpTo()
	r.mu.Lock()
	r.taken = true
	usable := !r.ended && topicID == r.topicID && len(next) == len(r.from)
	r.mu.Unlock()
	switch {
	case !usable:
		r.end()
		s.relay = nil
	case !slices.ContainsFunc(slices.Collect(maps.Keys(next)), func(n int32) bool { return next[n] < r.from[n] }):
		s.relayed = true
		s.client.Close()
	}
}

// receive gives the merger the relay's records. It returns errRelayEnded if the source must read for itself.
func (s *source) receive(ctx context.Context) error {
	r := s.relay
	select {
	case <-r.wake:
	case <-time.After(relayPauseMax):
		return errRelayEnded
	case <-ctx.Done():
		return ctx.Err()
	}
	s.notePoll()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended || s.merge.queued > queueMax*len(s.merge.parts)+relayRecordsMax {
		return errRelayEnded
	}
	r.fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		records := p.Records
		for len(records) > 0 && records[0].Offset < s.merge.parts[p.Partition].read {
			records = records[1:]
		}
		s.merge.push(p.Partition, records, p.HighWatermark, s.asOf)
	})
	r.fetches, r.records = nil, 0
	return nil
}

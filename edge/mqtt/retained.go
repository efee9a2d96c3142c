package mqtt

import (
	"slices"
	"strings"
	"sync"
	"time"

	"sluice/edge/ingest"
)

// retained are the retained messages by topic, and in the order in which they came. A new subscriber walks along that order at its own pace, so that any
// number of them costs it no memory.
type retained struct {
	mu     sync.RWMutex
	topics map[string]*kept
	order  []*kept
	gone   int // of order
	last   uint64
}

// kept is a retained message with its place in the order; m is nil when another one, or none, has taken its place.
type kept struct {
	m   *message
	seq uint64
}

// set keeps m as its topic's message; an empty payload removes it (MQTT-3.3.1-6). Beyond most, new topics are not kept, and the answer is false.
func (r *retained) set(m *message, most int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.topics[m.Topic]
	if old == nil && len(m.Payload) > 0 && len(r.topics) >= most {
		return false
	}
	if old != nil {
		old.m = nil
		delete(r.topics, m.Topic)
		if r.gone++; r.gone > len(r.order)/2 {
			r.order = slices.DeleteFunc(r.order, func(k *kept) bool { return k.m == nil })
			r.gone = 0
		}
	}
	if len(m.Payload) > 0 {
		r.last++
		k := &kept{m, r.last}
		r.topics[m.Topic] = k
		r.order = append(r.order, k)
	}
	return true
}

func (r *retained) get(topic string) *message {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if k := r.topics[topic]; k != nil {
		return k.m
	}
	return nil
}

func (r *retained) count() int {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return len(r.topics)
}

func (r *retained) newest() uint64 {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.last
}

// backlog is what a subscription still gets of the messages that were retained when it began. One that came later is live.
type backlog struct {
	sub         *subscription
	done, until uint64
}

// begin returns the backlog of a subscription that begins now, nil when there is none.
func (r *retained) begin(sub *subscription) *backlog {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if len(r.topics) == 0 {
		return nil
	}
	return &backlog{sub: sub, until: r.last}
}

// lookMax bounds one search for the next message of a backlog: locks are held meanwhile.
const lookMax = 5000

// next returns the next message of the backlog. Without one, more says that the search must go on.
func (r *retained) next(b *backlog) (m *message, more bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	now := time.Now()
	if !strings.ContainsAny(b.sub.Filter, "+#") {
		k := r.topics[b.sub.Filter]
		if k == nil || k.seq <= b.done || k.seq > b.until || k.m.expired(now) {
			return nil, false
		}
		b.done = b.until
		return k.m, true
	}
	at, _ := slices.BinarySearchFunc(r.order, b.done+1, func(k *kept, seq uint64) int {
		if k.seq < seq {
			return -1
		}
		return 1
	})
	for n := 0; at < len(r.order) && r.order[at].seq <= b.until; at++ {
		if n++; n > lookMax {
			return nil, true
		}
		k := r.order[at]
		b.done = k.seq
		if k.m != nil && !k.m.expired(now) && ingest.Match(b.sub.Filter, k.m.Topic) {
			return k.m, true
		}
	}
	return nil, false
}

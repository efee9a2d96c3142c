package uplink

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/client"
)

// topicInfo is what the cluster says of a topic. A topic that cannot exist has impossible set.
type topicInfo struct {
	id         [16]byte
	leaders    []int32 // by partition; -1 = none now
	impossible bool
	reason     string // why it is impossible, for the dead letters
}

// refreshed brings metadata.
type refreshed struct {
	resp *kmsg.MetadataResponse
	err  error
}

func (r refreshed) apply(u *Uplink) error {
	u.metaBusy = false
	if r.err != nil {
		u.metaTries++
		u.metaAt = time.Now().Add(backoff(u.metaTries))
		u.unreachable(r.err)
		return nil
	}
	u.reachable()
	u.cluster.stale, u.cluster.lacking = false, false
	for i := range r.resp.Topics {
		u.learn(&r.resp.Topics[i])
	}
	for _, l := range u.lanes {
		l.blocked = false
	}
	if u.cluster.stale {
		u.metaTries++
		u.metaAt = time.Now().Add(backoff(u.metaTries))
	} else {
		u.metaTries = 0
		u.metaAt = time.Now().Add(metadataMin)
	}
	u.setError("")
	u.askSettings(time.Now())
	return nil
}

// unreachable notes that the cluster did not answer.
func (u *Uplink) unreachable(err error) {
	u.offline = true
	u.m.errors.Inc()
	u.setError("cannot reach the cluster: " + err.Error())
	if client.IsRejected(err) {
		u.mu.Lock()
		u.status.Rejected = err.Error()
		u.mu.Unlock()
	}
	u.warn("unreachable", "uplink cannot reach the cluster", "brokers", u.o.Brokers, "err", err)
}

// reachable notes that the cluster has answered something.
func (u *Uplink) reachable() {
	u.offline = false
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.repeats["unreachable"].After(u.status.Reached) {
		u.o.Logger.Info("uplink reaches the cluster again")
	}
	u.status.Rejected, u.status.Reached = "", time.Now()
}

// learn takes what metadata says of one topic.
func (u *Uplink) learn(t *kmsg.MetadataResponseTopic) {
	if t.Topic == nil {
		return
	}
	name := *t.Topic
	err := kerr.ErrorForCode(t.ErrorCode)
	switch {
	case t.IsInternal:
		u.forbid(name, internalReason)
		return
	case errors.Is(err, kerr.InvalidTopicException), errors.Is(err, kerr.PolicyViolation):
		u.explain(name, err)
		return
	case err != nil && len(t.Partitions) == 0:
		u.lacks(name)
		if u.missing[name].IsZero() {
			u.missing[name] = time.Now()
		}
		if time.Since(u.missing[name]) > topicPatience && name != u.o.DeadLetter && !u.o.FormatFinal() { // else they wait aside
			u.alarm("topic "+name,
				fmt.Sprintf("topic %s cannot be used (%v): its records go to the dead-letter topic", name, err))
			u.cluster.topics[name] = &topicInfo{impossible: true, reason: err.Error()}
			return
		}
		u.setError(fmt.Sprintf("topic %s: %v", name, err))
		u.warn("topic "+name, "uplink is waiting for a topic", "topic", name, "err", err)
		return
	}
	delete(u.missing, name)
	info := &topicInfo{id: t.TopicID, leaders: make([]int32, len(t.Partitions))}
	for _, p := range t.Partitions {
		if int(p.Partition) >= len(info.leaders) || p.Partition < 0 {
			u.cluster.stale = true // a view in the middle of a change
			return
		}
		info.leaders[p.Partition] = p.Leader
		if p.Leader < 0 {
			u.lacks(name)
		}
	}
	u.cluster.topics[name] = info
	u.partitions(func(p *partition) {
		if p.Topic == name && !p.follow(info) && len(p.queue) > 0 {
			u.cluster.stale = true
		}
	})
}

// follow takes the leader and notices a topic that was deleted and created again. It returns false when the topic has fewer partitions.
func (p *partition) follow(info *topicInfo) bool {
	if p.Partition < 0 { // a topic that was not there
		return true
	}
	if int(p.Partition) >= len(info.leaders) {
		p.leader = -1
		if p.gone.IsZero() {
			p.gone = time.Now()
		}
		return false
	}
	p.gone = time.Time{}
	if p.leader != info.leaders[p.Partition] {
		p.leader = info.leaders[p.Partition]
		p.notBefore = time.Time{} // a new leader need not wait out the old one's back-off
	}
	if p.id != info.id {
		if p.id != ([16]byte{}) {
			p.ask, p.end, p.length = true, 0, 0
		}
		p.id = info.id
	}
	return true
}

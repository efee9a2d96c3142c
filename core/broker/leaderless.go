package broker

import (
	"context"
	"sync"
	"time"

	"sluice/core/meta"
)

const (
	// electionWait is how long an answer about the leader of a shard waits for an election, which takes up to a second after a machine has died. Some clients ask three or four times
	// within half a second, and then fail what they were asked to write. Those that write on the same connection wait as well, so it is not longer.
	electionWait = 1500 * time.Millisecond
	// reportWait is how long an answer waits for a new leader to say that it serves. It says so in the metadata, which may be electing a leader themselves.
	reportWait = 200 * time.Millisecond
	// leaderPoll is for what nobody is woken by: a node that seemed gone, and is not.
	leaderPoll = 100 * time.Millisecond
)

// leaderless knows since when shards have had no leader. An answer waits for an election, but not for a shard that has lost its majority: its clients ask again and
// again, and would have nothing else answered on their connections.
type leaderless struct {
	wait time.Duration
	mu   struct {
		sync.Mutex
		since map[meta.ShardID]leaderLoss
	}
}

// leaderLoss is the time when the leader of a term was first missed.
type leaderLoss struct {
	term    uint64
	at      time.Time
	elected time.Time // when the next one was first known; zero: not yet
}

func newLeaderless() *leaderless {
	l := &leaderless{wait: electionWait}
	l.mu.since = make(map[meta.ShardID]leaderLoss)
	return l
}

// left says how long to wait for the successor of a term's leader. Once it is elected it only has to say that it serves.
func (l *leaderless) left(id meta.ShardID, term uint64, elected bool) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	loss, ok := l.mu.since[id]
	if !ok || loss.term != term {
		loss = leaderLoss{term: term, at: time.Now()}
	}
	if elected && loss.elected.IsZero() {
		loss.elected = time.Now()
	}
	l.mu.since[id] = loss
	left := l.wait - time.Since(loss.at)
	if !loss.elected.IsZero() {
		left = min(left, reportWait-time.Since(loss.elected))
	}
	return left
}

func (l *leaderless) found(id meta.ShardID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.since, id)
}

// electedLeader returns a leader that clients can reach. A node that has restarted does not lead the shards that it has
// not opened yet, although the metadata still says so.
func (b *Broker) electedLeader(image *meta.Image, id meta.ShardID) (leader meta.NodeID, term uint64, ok bool) {
	_, open := b.ctl.Groups().Group(id)
	leader, term, ok = b.ctl.LeaderOf(id)
	return leader, term, ok && b.reachable(image, leader) && (open || leader != b.self())
}

// served tells whether a shard has a leader that takes requests. One that has just been elected refuses them until it has applied what was committed before it, and
// some clients come back three times within that. It reports itself when it is done.
func (b *Broker) served(image *meta.Image, id meta.ShardID) bool {
	leader, term, ok := b.electedLeader(image, id)
	if !ok {
		return false
	}
	if g, ok := b.ctl.Groups().Group(id); ok && leader == b.self() {
		_, serving := g.Serving()
		return serving
	}
	s := image.Shard(id)
	return s.Leader == leader && s.Term == term
}

// missLeader notes from when on the leader of a shard is missed, if it is.
func (b *Broker) missLeader(image *meta.Image, id meta.ShardID) {
	if s := image.Shard(id); s != nil && !b.served(image, id) {
		b.leaderless.left(id, s.Term, false)
	}
}

// awaitLeader waits while a shard elects a leader.
func (b *Broker) awaitLeader(ctx context.Context, id meta.ShardID) {
	for waited := false; ; waited = true {
		var elected <-chan struct{}
		if g, ok := b.ctl.Groups().Group(id); ok {
			elected = g.Changed()
		}
		reported := b.ctl.Changed()
		image := b.ctl.Image()
		s := image.Shard(id)
		if s == nil {
			return
		}
		if b.served(image, id) {
			if waited {
				b.leaderless.found(id)
			}
			return
		}
		_, _, known := b.electedLeader(image, id)
		left := b.leaderless.left(id, s.Term, known)
		if left <= 0 {
			return
		}
		select {
		case <-elected:
		case <-reported:
		case <-time.After(min(left, leaderPoll)):
		case <-ctx.Done():
			return
		}
	}
}

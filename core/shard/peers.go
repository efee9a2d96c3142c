package shard

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"sluice/core/wait"
)

// peers is what a leader has seen of its followers' answers.
type peers struct {
	last func() uint64 // the leader's last index

	mu   sync.Mutex
	byID map[raft.ServerID]*peer
	lost map[raft.ServerID]time.Time // the last request that failed
	// reached is when a member answered anything the last time, also that it does not follow: one that knows a newer term has to be sent something, so that this leader hears of it.
	reached map[raft.ServerID]time.Time
	// confirmed is the term in which a member has answered with success; it has what it says since.
	confirmed map[raft.ServerID]uint64
	back      map[raft.ServerID]back
	// asked is when the newest request was sent that a member has answered with success.
	asked map[raft.ServerID]time.Time
	// answer is notified at each such answer.
	answer wait.Notifier

	holdings holdings
	holds    wait.Notifier // notified when holdings change
}

type peer struct {
	lastIndex uint64
	complete  bool
	rests     bool
	target    uint64 // the leader's last index when the request before was sent
	answered  time.Time
	caughtUp  time.Time
}

func newPeers(last func() uint64) *peers {
	return &peers{last: last, byID: map[raft.ServerID]*peer{}, lost: map[raft.ServerID]time.Time{}, reached: map[raft.ServerID]time.Time{},
		confirmed: map[raft.ServerID]uint64{}, back: map[raft.ServerID]back{}, asked: map[raft.ServerID]time.Time{},
		holdings: holdings{byID: map[raft.ServerID]holding{}}}
}

// sending is called before a request is sent.
func (p *peers) sending() (last uint64, at time.Time) { return p.last(), time.Now() }

// heard is called with the answer to a request before which sending returned last. A follower has
// caught up when it has all that the leader had when it sent the request before this one: under
// load no follower ever has what the leader has now.
func (p *peers) heard(id raft.ServerID, last uint64, at time.Time, resp *raft.AppendEntriesResponse) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reached[id] = now; !resp.Success {
		return
	}
	p.asked[id] = at
	p.answer.Notify()
	f := p.byID[id]
	if f == nil {
		f = &peer{target: last}
		p.byID[id] = f
	}
	f.answered = now
	p.returnedLocked(id, now)
	f.lastIndex = resp.LastLog
	switch string(resp.Addr) { // of answers to heartbeats only
	case markComplete:
		f.complete, f.rests = true, string(resp.ID) == markRests
	case markIncomplete:
		f.complete, f.rests = false, string(resp.ID) == markRests
	}
	if f.lastIndex >= f.target {
		f.caughtUp = now
	}
	f.target = last
}

// answers notes that a member has answered something else than a leader's request.
func (p *peers) answers(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached[id] = time.Now()
}

// next returns a channel that is closed when a member answers the next time. Fetch it before looking at answeredSince.
func (p *peers) next() <-chan struct{} { return p.answer.Wait() }

// answeredSince tells whether a member has answered a request that was sent after a time.
func (p *peers) answeredSince(id raft.ServerID, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.asked[id].After(since)
}

// missed notes that a request has failed.
func (p *peers) missed(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost[id] = time.Now()
}

// lostSince tells whether a request to a member has failed after that time.
func (p *peers) lostSince(id raft.ServerID, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lost[id].After(since)
}

// forget drops what is known of a server.
func (p *peers) forget(id raft.ServerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byID, id)
	delete(p.confirmed, id)
	p.holdings.forget(id)
}

// rests tells whether a follower is not to be given the lead.
func (p *peers) rests(id raft.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.byID[id]
	return f != nil && f.rests
}

// times returns when a follower answered last, and when it was last in sync.
func (p *peers) times(id raft.ServerID) (answered, caughtUp time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.byID[id]; f != nil {
		answered, caughtUp = f.answered, f.caughtUp
	}
	return answered, caughtUp
}

// get returns what is known of a follower: whether it answers, is in sync, and its last index.
func (p *peers) get(id raft.ServerID) (answers, inSync, complete bool, lastIndex uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.byID[id]
	if f == nil {
		return false, false, false, 0
	}
	now := time.Now()
	answers = now.Sub(f.answered) <= inSyncWindow
	inSync = answers && f.complete && now.Sub(f.caughtUp) <= inSyncWindow
	return answers, inSync, f.complete, f.lastIndex
}

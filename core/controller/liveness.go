package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"sluice/core/meta"
	"sluice/core/placement"
	"sluice/core/shard"
)

const (
	// pingTimeout is how long the leader waits for an answer: a node that takes longer is not waited for when a change is answered, until it answers a
	// ping again.
	pingTimeout = time.Second
	// fenceAfter without an answer a node counts as gone: clients are no longer told of it. Kafka's session
	// timeout is 9 s.
	fenceAfter = 3 * time.Second
)

// live tells whether a node is worth waiting for.
func (l *lead) live(id meta.NodeID) bool {
	if id == l.c.Self() {
		return true
	}
	n, ok := l.c.Image().Node(id)
	if !ok || n.Fenced {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.mu.down[n.Server()]
}

// room returns what a node has last said of its disk.
func (l *lead) room(id meta.NodeID) placement.Room {
	if id == l.c.Self() {
		return l.c.replicas.Room()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.room[id]
}

// takesPartitions tells whether a node is a good place for new partitions.
func (l *lead) takesPartitions(id meta.NodeID) bool { return l.live(id) && !l.room(id).Full }

func (l *lead) setDown(s meta.Server, down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.down[s] = down
	if down {
		delete(l.mu.alive, s)
		return
	}
	l.mu.seen[s] = time.Now()
	if _, ok := l.mu.alive[s]; !ok {
		l.mu.alive[s] = time.Now()
	}
}

// run looks after the other nodes while this one leads.
func (l *lead) run(ctx context.Context) {
	for {
		tick, changed := l.c.tick.Wait(), l.c.Metadata().Changed()
		if l.serving() == nil {
			l.round(ctx)
		}
		select {
		case <-tick:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (l *lead) round(ctx context.Context) {
	image := l.c.Image()
	if image.ClusterID() == "" {
		l.initCluster(ctx)
	}
	l.begin(image)
	var wg sync.WaitGroup
	for _, n := range image.Nodes() {
		switch {
		case n.ID != l.c.Self():
			wg.Go(func() { l.ping(ctx, n) })
		case n.Fenced && n.Server() == l.c.Server() && !l.c.leaving.Load(): // by the leader before, and nobody else would take that back
			l.setFenced(ctx, n, false)
		}
	}
	wg.Wait()
}

// initCluster gives a new cluster its level and its id. The id comes last: without it all of this is done again.
//
// Producer ids begin at a number that no earlier cluster has come to, as none gives out 1,000 a second for long. A cluster that was restored from a backup may be
// found by producers of the lost one, who go on with their ids: the records of another producer with the same id would be taken for duplicates.
func (l *lead) initCluster(ctx context.Context) {
	_, err := l.propose(ctx, meta.RequestID{}, &meta.SetLevel{Level: l.c.level})
	if err == nil {
		_, err = l.propose(ctx, meta.RequestID{}, &meta.AllocateProducerIDs{Count: time.Now().UnixMilli()})
	}
	if err == nil {
		_, _ = l.propose(ctx, meta.RequestID{}, &meta.Init{ClusterID: l.c.id.clusterID()})
	}
}

// begin forgets what was seen in an earlier term: nobody is blamed for the time without a leader.
func (l *lead) begin(image *meta.Image) {
	term, _ := l.c.Metadata().Serving()
	l.mu.Lock()
	defer l.mu.Unlock()
	if term != l.mu.term {
		l.mu.term = term
		clear(l.mu.seen)
		clear(l.mu.down)
		clear(l.mu.alive)
		clear(l.mu.room)
		l.assumeStableLocked(image)
	}
	for _, n := range image.Nodes() {
		if _, ok := l.mu.seen[n.Server()]; !ok {
			l.mu.seen[n.Server()] = time.Now()
		}
	}
}

// ping asks a node for a sign of life and commits what follows from the answer.
func (l *lead) ping(ctx context.Context, n meta.Node) {
	began := time.Now()
	alive, leaving := l.checkAlive(ctx, n)
	gone := !alive && (leaving || l.silent(n.Server()) > fenceAfter)
	switch {
	case ctx.Err() != nil:
	case alive && n.Fenced:
		l.setFenced(ctx, n, false)
	case gone && !n.Fenced:
		l.fence(ctx, n, began)
	}
}

// fence says that a node is gone, unless it was heard of since a time, and tells whether it said so. A registration holds the same lock as this does:
// without, one that was committed while a ping was on its way would be undone, and a node that has just become ready be gone until the next
// ping. Clients would be told for good that there are too few brokers.
func (l *lead) fence(ctx context.Context, n meta.Node, since time.Time) bool {
	if err := l.planning.Acquire(ctx, 1); err != nil {
		return false
	}
	defer l.planning.Release(1)
	if l.heardSince(n.Server(), since) {
		return false
	}
	l.setFenced(ctx, n, true)
	return true
}

func (l *lead) setFenced(ctx context.Context, n meta.Node, fenced bool) {
	l.c.log.Info("node liveness changed", "node", n.ID, "fenced", fenced)
	_, _ = l.propose(ctx, meta.RequestID{}, &meta.FenceNode{Server: n.Server(), Fenced: fenced})
}

// checkAlive asks a node for a sign of life and notes what it says. leaving is true when it says that it is stopping.
func (l *lead) checkAlive(ctx context.Context, n meta.Node) (alive, leaving bool) {
	call, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var pong pingAnswer
	err := l.c.peers.Call(call, n.ID, "ping", nil, &pong)
	itself := err == nil && pong.Server == n.Server()
	stalled := pong.DiskStalled && !l.needed(n.Server())
	alive, leaving = itself && !pong.Leaving && !stalled, itself && pong.Leaving
	l.setDown(n.Server(), !alive)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.room[n.ID] = pong.Room
	return alive, leaving
}

// needed reports whether a shard cannot fail over from a server. Fencing it would also end the reads from that shard.
func (l *lead) needed(server meta.Server) bool {
	return slices.ContainsFunc(l.c.Image().Shards(), func(s *meta.Shard) bool {
		return s.Has(server) && len(s.Voters) < shard.FailoverVoters
	})
}

func (l *lead) heardSince(s meta.Server, since time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.seen[s].After(since)
}

func (l *lead) silent(s meta.Server) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.mu.seen[s])
}

// assumeStableLocked takes the nodes that the leader before did not miss for stable: a drain shall not wait at every election.
func (l *lead) assumeStableLocked(image *meta.Image) {
	for _, n := range image.Nodes() {
		if !n.Fenced {
			l.mu.alive[n.Server()] = time.Now().Add(-l.c.o.JoinStable)
		}
	}
}

// stable tells whether a node has been alive for a while.
func (l *lead) stable(n meta.Node) bool {
	if n.ID == l.c.Self() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	since, ok := l.mu.alive[n.Server()]
	return ok && time.Since(since) >= l.c.o.JoinStable
}

// longDead tells whether a server has been silent for so long that its replicas are made elsewhere.
func (l *lead) longDead(s meta.Server) bool {
	after := l.c.deadAfter()
	return after > 0 && !l.live(s.Node) && l.silent(s) > after
}

package shard

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
)

// A leader whose entries do not get through, though its heartbeats do, is followed by one that can write, and is not given the lead back.
func TestLeaderBehindANarrowLinkGivesWay(t *testing.T) {
	simulated(t, givesWay)
}

func givesWay(t *testing.T) error {
	c := newCluster(t, 3, nil)
	defer c.close()
	old := c.leader()
	old.mustPut("before=1")
	c.narrow(old.id, 20<<10)
	written := make(chan error, 1)
	go func() {
		_, err := old.group.Propose([]byte("large=" + strings.Repeat("x", 1<<20))).Wait(context.Background()) // it would take a minute
		written <- err
	}()
	next := c.leader(c.others(old.id)...)
	if !old.group.rest.lasts(time.Now()) {
		return errors.New("the leader lost its lease before it gave way")
	}
	next.mustPut("after=1")
	if err := <-written; err == nil {
		t.Error("what only the old leader has was acknowledged")
	}
	c.until("the new leader knows that the old one rests", func() bool {
		next = c.leader()
		return next.group.peers.rests(serverID(old.self))
	})
	replicas := next.group.Replicas()
	if _, leads := next.group.leads(); !leads {
		return errors.New("the leader has changed once more")
	}
	for _, r := range replicas {
		if r.Rests != (r.Server == old.self) {
			t.Errorf("%v rests: %t", r.Server, r.Rests)
		}
	}
	return nil
}

func TestRest(t *testing.T) {
	now := time.Now()
	var r rest
	if r.lasts(now) {
		t.Error("it rests before it has begun")
	}
	for _, want := range []time.Duration{restMin, 2 * restMin, 4 * restMin, 8 * restMin, restMax, restMax} { // it comes again at once each time
		r.begin(now)
		if !r.lasts(now.Add(want-1)) || r.lasts(now.Add(want)) {
			t.Errorf("it rests for %v, not %v", r.long, want)
		}
		now = now.Add(want)
	}
	now = now.Add(3 * restMax)
	if r.begin(now); r.long != restMin {
		t.Errorf("after a long time without trouble it rests for %v", r.long)
	}
}

func TestLinkHistory(t *testing.T) {
	now := time.Now()
	var l linkHistory
	l.look(1, now)
	if l.hasTurned(now.Add(wellFor / 2)) {
		t.Error("a link that was narrow from the start has turned")
	}
	if l.look(1, now.Add(time.Hour)); l.hasTurned(now.Add(time.Hour)) {
		t.Error("it has turned because the term has grown old")
	}
	if l.look(2, now); !l.hasTurned(now.Add(wellFor)) {
		t.Error("a link that was wide enough has not turned")
	}
}

// The links of all nodes were narrow in turn, not long ago. That is no reason to stay behind a link that is narrow now.
func TestLeaderGivesWayToOneThatRestsWhenItsLinkHasTurned(t *testing.T) {
	simulated(t, func(t *testing.T) error {
		c := newCluster(t, 3, nil)
		defer c.close()
		old := c.leader()
		old.mustPut("a=1")
		term, _ := old.group.leads()
		began := time.Now()
		for _, m := range c.nodes {
			m.group.rest.begin(began)
		}
		c.until("the leader knows that the others rest, and has led well", func() bool {
			for _, id := range c.others(old.id) {
				if !old.group.peers.rests(serverID(c.nodes[id].self)) {
					return c.leader() != old
				}
			}
			return time.Since(began) > wellFor+watchInterval
		})
		if now, leads := old.group.leads(); !leads || now != term {
			return errors.New("the leader has changed by itself")
		}
		old.node.leaveLink()
		next := c.leader(c.others(old.id)...)
		if old.group.next.Load() == nil {
			return errors.New("the leader has changed without giving way")
		}
		// The next one finds its link narrow at once, as it would if all were. It stays.
		c.until("the new leader knows that the others rest", func() bool {
			s, known := next.group.successor()
			return known && next.group.peers.rests(s.ID)
		})
		next.node.leaveLink()
		c.until("the watcher has taken it", func() bool { return len(next.group.linkIsNarrow) == 0 })
		next.mustPut("a=2")
		if next.group.next.Load() != nil {
			return errors.New("the new leader has given way too")
		}
		return nil
	})
}

package shard

import (
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// A write may wait because the link is narrow, or because the machines have too much to do. The kernel tells the two apart: the other machine's kernel acknowledges
// bytes whether or not its processes get to run.

const (
	// linkHoldsFor is how long bytes wait for their acknowledgement, beyond the link's round trip, before the link counts as the cause. Linux delays an
	// acknowledgement for 200 ms at most.
	linkHoldsFor = 250 * time.Millisecond
	// linkInterval separates the looks at the connections while a write has waited for longer than that.
	linkInterval = 50 * time.Millisecond
)

// delivery is what the kernel knows of the bytes that were written to a connection.
type delivery struct {
	acked, written uint64
	refused        time.Duration // for which the other process had no room for more
	roundTrip      time.Duration // the shortest
}

// linkProbe follows the bytes that a connection had been given at one time.
type linkProbe struct {
	at time.Time
	delivery
}

// holds tells whether the link has kept bytes of the connection for linkHoldsFor.
func (p *linkProbe) holds(d delivery, now time.Time) bool {
	if d.acked >= p.written || d.refused != p.refused {
		*p = linkProbe{now, d}
		return false
	}
	return now.Sub(p.at) >= linkHoldsFor+d.roundTrip
}

// heldBack returns the servers whose entries wait in the link. It belongs to the watcher.
func (s *stream) heldBack(now time.Time) map[raft.ServerAddress]bool {
	held := make(map[raft.ServerAddress]bool)
	for _, c := range s.withEntries() {
		if d, ok := deliveryOf(socketOf(c.Conn)); ok && c.probe.holds(d, now) {
			held[c.to] = true
		}
	}
	return held
}

// linkHolds tells whether the link keeps entries from so many voters that the others are no majority.
func (g *Group) linkHolds(now time.Time) bool {
	held := g.cur.Load().trans.stream.heldBack(now)
	if len(held) == 0 {
		return false
	}
	voters, reached := 0, 0
	for _, s := range g.raft().GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; !held[s.Address] {
			reached++
		}
	}
	return reached <= voters/2
}

// socketOf returns the TCP connection beneath TLS and other wrappers, or nil.
func socketOf(c net.Conn) *net.TCPConn {
	for {
		switch is := c.(type) {
		case *net.TCPConn:
			return is
		case interface{ NetConn() net.Conn }:
			c = is.NetConn()
		default:
			return nil
		}
	}
}

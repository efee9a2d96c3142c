package source

import (
	"slices"

	"github.com/mochi-mqtt/server/v2/packets"
)

// acks finds out which PUBACKs the broker has received, by a PINGREQ that follows them. The broker will not send those
// messages again, so their receipts go: an identical message with the same packet id is then a new one.
//
// Receipts go only from memory, which saves a sync. After a power cut the journal restores them.
type acks struct {
	open   map[uint16]int // by packet id: received messages whose PUBACK the broker may not have
	pings  int            // without a response
	probed []uint16       // PUBACKs that precede those pings
}

// appendPing appends a PINGREQ if the keep-alive interval requires one, or if PUBACKs wait for one and none is on its
// way.
func (c *connection) appendPing(out []byte, due bool) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &c.acks
	if !due && (len(c.written) == 0 || a.pings > 0) && len(c.written) < recentMax {
		return out
	}
	a.probed = append(a.probed[max(0, len(a.probed)-recentMax):], c.written...)
	a.pings, c.written = a.pings+1, c.written[:0]
	return append(out, packets.Pingreq<<4, 0)
}

func (c *connection) pinged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &c.acks
	if a.pings = max(0, a.pings-1); a.pings > 0 {
		return
	}
	done := map[uint16]bool{}
	for _, id := range a.probed {
		if a.open[id]--; a.open[id] <= 0 { // otherwise the broker has used the id again
			done[id] = true
			delete(a.open, id)
		}
	}
	a.probed = a.probed[:0]
	c.memory.recent = slices.DeleteFunc(c.memory.recent, func(r receipt) bool { return done[r.id] })
	c.queue(nil) // wakes the writer, whose latest PUBACKs may wait for a ping
}

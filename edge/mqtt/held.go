package mqtt

import "github.com/mochi-mqtt/server/v2/packets"

// A persistent QoS 2 subscriber remembers packet ids across a crash of the gateway. So each PUBLISH is held until the
// store has its id, or another message could get that id and be discarded as a duplicate. Each PUBREL is held until the
// store has the PUBREC, or the message could be sent again after the subscriber has forgotten it.

// heldDelivery is a delivery that the next commit releases.
type heldDelivery struct {
	session  *session
	outbound *outbound
}

func (s *session) mustHold(o *outbound) bool { return o.qos == 2 && s.lasts.Load() }

func (s *session) holdLocked(o *outbound) {
	o.held = true
	s.out.held = append(s.out.held, o)
	s.server.store.touch(s)
	s.server.store.hurry()
}

// release sends what was held for a delivery.
func (s *session) release(o *outbound) {
	s.out.Lock()
	defer s.out.Unlock()
	o.held = false
	if c := s.conn.Load(); c != nil && o.counted { // its PUBLISH went over this connection, so it is not in resend
		c.sendPubrel(o.id)
	}
	s.pumpLocked()
}

func (c *conn) sendPubrel(id uint16) {
	c.write(func(b []byte) []byte { return appendAck(b, packets.Pubrel, id, c.version, 0) })
}

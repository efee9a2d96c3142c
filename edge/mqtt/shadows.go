package mqtt

import (
	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/ingest"
	"sluice/edge/internal/shadow"
)

// isShadowTopic reports whether a topic belongs to a shadow. Subscribers receive only the gateway's messages there.
func (s *Server) isShadowTopic(topic string) bool {
	if s.shadows == nil {
		return false
	}
	_, _, ok := shadow.Parse(topic)
	return ok
}

// attachShadow also sends the delta to a session that has kept its subscription.
func (t *twoWay) attachShadow() {
	sess := t.conn.session
	if t.conn.server.shadows == nil {
		return
	}
	t.shadow = t.conn.server.shadows.Attach(t.device, t.sendShadow)
	sess.out.Lock()
	_, _, subscribed := sess.subscriptionLocked(t.shadow.DeltaTopic())
	sess.out.Unlock()
	if subscribed {
		t.conn.mayWait()
		t.shadow.Subscribed()
	}
}

// subscribed sends the delta if one of the granted filters matches its topic.
func (t *twoWay) subscribed(subs []*subscription, codes []byte) {
	if t == nil || t.shadow == nil {
		return
	}
	for i, sub := range subs {
		if codes[i] < 0x80 && ingest.Match(sub.Filter, t.shadow.DeltaTopic()) {
			t.conn.mayWait()
			t.shadow.Subscribed()
			return
		}
	}
}

func (t *twoWay) sendShadow(topic string, payload []byte) {
	sess := t.conn.session
	sess.out.Lock()
	qos, ids, subscribed := sess.subscriptionLocked(topic)
	sess.out.Unlock()
	if subscribed && sess.conn.Load() == t.conn {
		sess.send(&message{Topic: topic, Payload: payload, QoS: 1}, qos, false, ids)
	}
}

// shadowRequest executes a request. An accepted update is not done: it is then stored like any other message.
func (c *conn) shadowRequest(p *publishPacket, topic string) (done bool, err error) {
	thing, op, _ := shadow.Parse(topic)
	if c.twoWay.shadow == nil || thing != c.twoWay.device || op == "" {
		p.name = topic
		return true, c.refuse(p, packets.ErrNotAuthorized)
	}
	c.mayWait()
	if c.twoWay.shadow.Request(op, p.payload) && op == shadow.OpUpdate {
		return false, nil
	}
	return true, c.acknowledge(p, topic, packets.CodeSuccess)
}

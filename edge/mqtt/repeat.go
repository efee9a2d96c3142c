package mqtt

import (
	"bytes"

	"github.com/mochi-mqtt/server/v2/packets"
)

// repeatsRetained reports whether a broker is sending a retained message again, as it does with all of them at each
// connection. That is a topic's first retained message, if it equals the stored one. Its record would look like a new
// reading of a sensor that may be dead.
func (c *conn) repeatsRetained(p *publishPacket, topic string) bool {
	if !c.bridge || !p.retain || p.dup { // the receipts recognise a message that was in flight
		return false
	}
	if c.retainedTopics[topic] || len(c.retainedTopics) >= c.server.config.RetainedMax {
		return false
	}
	if c.retainedTopics == nil {
		c.retainedTopics = map[string]bool{}
	}
	c.retainedTopics[topic] = true
	stored := c.server.retained.get(topic)
	return stored != nil && bytes.Equal(stored.Payload, p.payload)
}

// skipRepeat acknowledges such a message without storing it.
func (c *conn) skipRepeat(p *publishPacket) error {
	c.server.metrics.resent.Inc()
	switch p.qos {
	case 0:
		return nil
	case 1:
		c.unacked.Add(1)
		return c.answer(packets.Puback, 0, p.id, nil)
	}
	return c.answer(packets.Pubrec, 0, p.id, nil)
}

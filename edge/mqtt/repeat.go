package mqtt

import (
	"bytes"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// repeatWindow is how long after a topic's first retained message a broker may send further copies. Mosquitto 2.0 sends
// two of each after a restart.
const repeatWindow = 10 * time.Second

// repeatsRetained reports whether a broker is sending a retained message again, as it does with all of them at each
// connection. Those are a topic's first retained messages, for as long as they equal the stored one. Their records
// would look like new readings of a sensor that may be dead.
func (c *conn) repeatsRetained(p *publishPacket, topic string) bool {
	if !c.bridge || !p.retain || p.dup { // the receipts recognise a message that was in flight
		return false
	}
	until, seen := c.repeatsUntil[topic]
	if !seen {
		until = c.read.Add(repeatWindow)
	}
	if !c.read.Before(until) || !seen && len(c.repeatsUntil) >= c.server.config.RetainedMax {
		return false
	}
	stored := c.server.retained.get(topic)
	repeats := stored != nil && bytes.Equal(stored.Payload, p.payload)
	if !repeats {
		until = time.Time{}
	}
	if c.repeatsUntil == nil {
		c.repeatsUntil = map[string]time.Time{}
	}
	c.repeatsUntil[topic] = until
	return repeats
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

package source

import "sluice/edge/ingest"

// retainedTopics has the hashes of the topics on which a broker has sent a retained message.
type retainedTopics map[uint64]bool

// classify tells the retained messages that a broker repeats for a subscription, which keep in.Retain, from new ones
// that it retains. Those get in.RetainedAtSource, so that the state at an MQTT target follows.
func (c *connection) classify(in *ingest.Input) {
	if c.conn.Level == 5 && !in.Retain {
		return
	}
	topic := hashOf(in.Topic, nil)
	known := c.retained[topic]
	if in.Retain && len(c.retained) < topicsMax {
		c.retained[topic] = true
	}
	switch {
	case c.conn.Level == 5: // both kinds have the flag, and a repeated message is the first on its topic
		in.RetainedAtSource = true
		in.Retain = c.repeats && !known && len(in.Payload) > 0
	case known: // MQTT 3.1.1 flags only repeated messages, so a topic is taken to stay retained
		in.RetainedAtSource = true
	}
}

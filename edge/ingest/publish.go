package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"sluice/core/payload"
)

// Publish sends a route's messages to another MQTT broker.
type Publish struct {
	// Name of an entry of `mqttTargets`.
	Target string `yaml:"target"`
	// MQTT topic at that broker, with the same placeholders as `routing[].topic`. `${2..}` is the MQTT topic from its
	// second level on. The default is the message's own topic.
	Topic string `yaml:"topic"`
	// Whether the broker retains the messages. If not set, each message keeps its own flag.
	Retain *bool `yaml:"retain"`
}

func (p Publish) topic() string { return cmp.Or(p.Topic, "${topic}") }

func (p Publish) validate() error {
	if p.Target == "" {
		return errors.New("target: must name an entry of mqttTargets")
	}
	if _, err := parseTemplate(p.Topic); err != nil {
		return fmt.Errorf("topic: %w", err)
	}
	if strings.ContainsAny(p.Topic, "+#") {
		return fmt.Errorf("topic: %q: must not contain + or #: use a placeholder such as ${topic} or ${2..}", p.Topic)
	}
	return nil
}

// Outbox encodes messages for other brokers.
type Outbox interface {
	// Append appends a message to an entry's buffer.Entry.Outbound.
	Append(dst []byte, to *Publish, topic string, in *Input) []byte
}

// PublishWith sets the outbox. Call it before the first message. Without one, Rule.Publish has no effect.
func (d *Door) PublishWith(o Outbox) { d.outbox = o }

func (d *Door) publish(c *route, in *Input, s *Scratch) {
	for i := 0; d.outbox != nil && i < len(c.publish); i++ {
		topic := string(c.publish[i].append(nil, in))
		s.Entry.Outbound = d.outbox.Append(s.Entry.Outbound, &c.rule.Publish[i], topic, in)
	}
}

// publishReadings publishes the record of each reading in s.Entry, with the measure as a further topic level.
func (d *Door) publishReadings(c *route, in *Input, readings []payload.Reading, s *Scratch) {
	if len(c.publish) == 0 {
		return
	}
	one := *in
	for i, r := range readings {
		one.Topic, one.Payload, one.ContentType = in.Topic+"/"+r.Measure, s.Entry.Messages[i].Value, "application/json"
		d.publish(c, &one, s)
	}
}

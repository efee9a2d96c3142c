package source

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/internal/mqttclient"
)

// protocol is that of a source in presence.
const protocol = "mqtt-source"

// sentCommand is a command that awaits its PUBACK.
type sentCommand struct {
	id       string
	packetID uint16
}

// attach offers the source's commands to a new connection, including one that the last connection has not delivered.
func (s *source) attach(c *connection) {
	if s.commands == nil {
		return
	}
	old := s.link
	if s.link = s.commands.AttachInput(s.config.Name, c); old != nil {
		old.Close()
	}
}

// publish implements ingest.Input.Reply with QoS 0, which Sparkplug requires for commands.
func (s *source) publish(topic string, payload []byte) bool {
	c := s.current.Load()
	return c != nil && c.queue(c.conn.AppendPublish(nil, &mqttclient.Message{Topic: topic, Payload: payload}, 0))
}

// queue passes a packet to the writer, and reports false if there is no room.
func (c *connection) queue(packet []byte) bool {
	select {
	case c.replies <- packet:
		return true
	default:
		return false
	}
}

// Ready implements command.Receiver. Packets that wait for the writer could delay the command beyond its expiry.
func (c *connection) Ready(*devicemsg.Command) command.Readiness {
	if c.current.Load() != c || len(c.replies) > 1 {
		return command.NotReady
	}
	return command.Acknowledged
}

// Send implements command.Receiver.
func (c *connection) Send(_ context.Context, cmd *devicemsg.Command, _ command.Readiness, left time.Duration) error {
	matches := func(filter string) bool { return ingest.Match(filter, cmd.Topic) }
	if cmd.Topic == "" || !slices.ContainsFunc(c.config.Commands, matches) {
		return fmt.Errorf("topic %q: a command for an MQTT source needs a topic that matches the source's "+
			"commands setting %q", cmd.Topic, c.config.Commands)
	}
	sent := &sentCommand{cmd.ID, firstCommandID}
	if last := c.sent.Load(); last != nil && last.packetID < math.MaxUint16 {
		sent.packetID = last.packetID + 1
	}
	// The broker must not keep the command for a sleeping device beyond its expiry.
	seconds := uint32(max(left.Seconds(), 1))
	properties := binary.BigEndian.AppendUint32([]byte{packets.PropMessageExpiryInterval}, seconds)
	if cmd.ContentType != "" {
		properties = mqttclient.AppendText(append(properties, packets.PropContentType), cmd.ContentType)
	}
	m := mqttclient.Message{Topic: cmd.Topic, Properties: append(properties, c.mark...), Payload: cmd.Payload}
	packet := c.conn.AppendPublish(nil, &m, sent.packetID)
	if limit := c.conn.Ack.Properties.MaximumPacketSize; limit > 0 && int64(len(packet)) > int64(limit) {
		return fmt.Errorf("the command is larger than the broker's maximum packet size of %d bytes", limit)
	}
	if c.sent.Store(sent); c.current.Load() != c || !c.queue(packet) {
		return command.ErrNotSent
	}
	return nil
}

func (c *connection) commandAcked(p mqttclient.Packet) error {
	id, reason, err := mqttclient.ParsePuback(p)
	sent := c.sent.Load()
	if err != nil || sent == nil || sent.packetID != id {
		return err
	}
	a := command.Answer{ID: sent.id, Device: c.config.Name, State: devicemsg.Delivered, Exact: true}
	if reason != 0 {
		a.State, a.Response = devicemsg.Failed, fmt.Appendf(nil, "PUBACK with reason code %#02x", reason)
	}
	if reason == packets.CodeNoMatchingSubscribers.Code {
		a.Response = append(a.Response, ": no client of the broker subscribes to the topic"...)
	}
	_ = c.commands.Answer(a) // it fails only if the command has been forgotten, and is then counted
	return nil
}

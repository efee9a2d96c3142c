package mqtt

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/core/devicemsg"
	"sluice/edge/command"
	"sluice/edge/ingest"
	"sluice/edge/internal/shadow"
	"sluice/edge/rejected"
)

// The standard topics of commands, followed by the command's id. They do not name the device, because a command is
// written only to that device's connection. The $ keeps subscriptions to # from matching them.
const (
	commandPrefix  = "$sluice/commands/"
	responsePrefix = "$sluice/responses/"
	failedSuffix   = "/failed"
)

// pubackGrace is how long the next command waits for the PUBACK of one that was answered or has ended. Many clients
// respond first and acknowledge just afterwards; some never acknowledge.
const pubackGrace = time.Second

// twoWay connects an MQTT connection to presence and to its device's commands.
//
// Commands bypass the session's queue and store. The command queue decides whether one is sent again, because it must
// not be after its expiry or on a restored gateway.
type twoWay struct {
	conn    *conn
	device  string
	offline func(reason string)
	link    *command.Link // nil without commands
	shadow  *shadow.Link  // nil without shadows
	blocked atomic.Bool   // a command waits for a place in the client's Receive Maximum

	// The command that awaits its PUBACK; guarded by session.out.
	packetID  uint16
	commandID string
	passedAt  time.Time // when the queue first offered a later command
}

// beginTwoWay is called after the CONNACK. An anonymous client without an id has no name that anyone could use.
func (c *conn) beginTwoWay(p *connectPacket) {
	s := c.server
	if s.presence == nil {
		return
	}
	client := c.session.id
	if p.Properties.AssignedClientID != "" {
		client = ""
	}
	t := &twoWay{conn: c, device: s.presence.Name(c.login.Name, client), offline: func(string) {}}
	c.session.out.Lock()
	c.twoWay = t
	c.session.out.Unlock()
	if t.device == "" {
		return
	}
	t.offline = s.presence.Connect(t.device, client)
	if s.commands != nil {
		t.link = s.commands.Attach(t.device, c.login.Name, t)
	}
	t.attachShadow()
}

// end is called once, with the error that ended the connection.
func (t *twoWay) end(err error) {
	if t == nil {
		return
	}
	if t.link != nil {
		t.link.Close()
	}
	if t.shadow != nil {
		t.shadow.Close()
	}
	var why *stop
	switch {
	case errors.Is(err, errDone):
		t.offline("the device disconnected")
	case errors.As(err, &why):
		t.offline(why.code.Reason)
	default:
		t.offline("the connection was lost")
	}
}

// wake is called when the connection may be able to take a command that it could not take before.
func (t *twoWay) wake() {
	if t != nil && t.link != nil {
		t.link.Wake()
	}
}

// isCommandTopic reports whether a topic or filter lies below the standard command topic. Every device may subscribe
// there, and nothing but commands is delivered there.
func (s *Server) isCommandTopic(topic string) bool {
	return s.commands != nil && strings.HasPrefix(topic, commandPrefix)
}

func topicOfCommand(c *devicemsg.Command) string {
	if c.Topic != "" {
		return c.Topic
	}
	return commandPrefix + c.ID
}

// subscriptionLocked returns the highest QoS and the identifiers of the subscriptions that match a topic.
func (s *session) subscriptionLocked(topic string) (qos byte, ids []int, ok bool) {
	for _, sub := range s.out.subs {
		if ingest.Match(sub.Filter, topic) {
			qos, ids, ok = max(qos, sub.QoS), append(ids, sub.ids()...), true
		}
	}
	return min(qos, 1), ids, ok
}

// reservedLocked reports whether a command uses the packet id.
func (s *session) reservedLocked(id uint16) bool {
	c := s.conn.Load()
	return c != nil && c.twoWay != nil && c.twoWay.packetID == id
}

// Ready implements command.Receiver.
func (t *twoWay) Ready(c *devicemsg.Command) command.Readiness {
	sess := t.conn.session
	t.conn.server.mu.Lock()
	login, current := sess.login, sess.holder == t.conn
	t.conn.server.mu.Unlock()
	if current && c.Topic != "" && !login.MaySubscribe(sess.id, c.Topic) {
		return command.NotPermitted
	}
	sess.out.Lock()
	defer sess.out.Unlock()
	return t.readyLocked(c)
}

func (t *twoWay) readyLocked(c *devicemsg.Command) command.Readiness {
	sess := t.conn.session
	qos, _, subscribed := sess.subscriptionLocked(topicOfCommand(c))
	switch {
	// A backlog of output could hold the command beyond its expiry. The queue asks again every second.
	case !subscribed || sess.conn.Load() != t.conn || t.conn.waiting() > outBytesMin:
		return command.NotReady
	case qos == 0:
		return command.Unacknowledged
	case t.packetID != 0 && t.givesUpLocked(c):
	case t.packetID != 0 || sess.out.used >= sess.out.window:
		t.blocked.Store(true)
		return command.NotReady
	}
	return command.Acknowledged
}

// givesUpLocked reports whether next may take the place of the command that awaits its PUBACK.
func (t *twoWay) givesUpLocked(next *devicemsg.Command) bool {
	if t.passedAt.IsZero() && next.ID != t.commandID {
		t.passedAt = time.Now()
	}
	return !t.passedAt.IsZero() && time.Since(t.passedAt) >= pubackGrace
}

// Send implements command.Receiver.
func (t *twoWay) Send(_ context.Context, c *devicemsg.Command, as command.Readiness, left time.Duration) error {
	sess := t.conn.session
	sess.out.Lock()
	defer sess.out.Unlock()
	if t.readyLocked(c) != as {
		return command.ErrNotSent
	}
	o := &outbound{msg: &message{
		Topic: topicOfCommand(c), Payload: c.Payload, Props: commandProperties(c),
		ExpiresMs: time.Now().Add(left).UnixMilli(),
	}}
	if o.qos, o.ids, _ = sess.subscriptionLocked(o.msg.Topic); o.qos > 0 {
		if o.id = sess.freeIDLocked(); o.id == 0 {
			return command.ErrNotSent
		}
	}
	if !t.conn.publish(o, false, false) {
		return fmt.Errorf("the command is larger than the device's maximum packet size of %d bytes", t.conn.maxPacket)
	}
	if o.qos > 0 {
		if t.packetID == 0 {
			sess.out.used++
		}
		t.packetID, t.commandID, t.passedAt = o.id, c.ID, time.Time{}
	}
	return nil
}

// commandProperties returns the MQTT 5 properties of a command.
func commandProperties(c *devicemsg.Command) (props []byte) {
	add := func(id byte, value string) {
		if value != "" {
			props = append(binary.BigEndian.AppendUint16(append(props, id), uint16(len(value))), value...)
		}
	}
	if c.ResponseTopic != "" {
		add(packets.PropResponseTopic, c.ResponseTopic)
	} else {
		add(packets.PropResponseTopic, responsePrefix+c.ID)
	}
	add(packets.PropCorrelationData, c.ID)
	add(packets.PropContentType, c.ContentType)
	return props
}

// acked is called after the session has seen an acknowledgement, which may be that of the command.
func (t *twoWay) acked(kind byte, id uint16, reason byte) {
	if t == nil || t.link == nil {
		return
	}
	c, commandID := t.conn, ""
	c.session.out.Lock()
	if kind == packets.Puback && id == t.packetID && id != 0 {
		commandID, t.packetID = t.commandID, 0
		if c.session.conn.Load() == c { // after a takeover, the window is the new connection's
			c.session.out.used--
			c.session.pumpLocked()
		}
	}
	c.session.out.Unlock()
	if commandID != "" {
		a := command.Answer{ID: commandID, Device: t.device, User: c.login.Name, State: devicemsg.Delivered}
		if reason >= 0x80 {
			a.State, a.Response = devicemsg.Failed, fmt.Appendf(nil, "PUBACK with reason code 0x%02x", reason)
		}
		_ = c.server.commands.Answer(a) // it fails only if the command has been forgotten, and is then counted
	}
	if t.blocked.Swap(false) {
		t.link.Wake()
	}
}

// isResponse reports whether a message on the topic is for the command queue and not for the buffer.
func (s *Server) isResponse(topic string) bool {
	return s.commands != nil && strings.HasPrefix(topic, responsePrefix)
}

// respond stores a response, and then acknowledges it.
func (c *conn) respond(p *publishPacket, topic string) error {
	a := command.Answer{Device: c.twoWay.device, User: c.login.Name, State: devicemsg.Succeeded, Response: p.payload}
	var failed bool
	if a.ID, failed = strings.CutSuffix(topic[len(responsePrefix):], failedSuffix); failed {
		a.State = devicemsg.Failed
	}
	code := packets.CodeSuccess
	if err := c.server.commands.Answer(a); err != nil {
		code = packets.CodeNoMatchingSubscribers
		c.server.refusals.Add(rejected.Device{Kind: "message", Client: c.name, Address: c.address(),
			Reason: "ignored a response: " + err.Error()})
	} else if p.qos > 0 {
		c.mayWait()
		if c.server.commands.Sync(c.ctx) != nil {
			return c.refuse(p, packets.ErrUnspecifiedError)
		}
	}
	return c.acknowledge(p, topic, code)
}

// acknowledge confirms a message that does not go into the buffer.
func (c *conn) acknowledge(p *publishPacket, topic string, code packets.Code) error {
	switch p.qos {
	case 1:
		c.unacked.Add(1)
		return c.answer(packets.Puback, code.Code, p.id, nil)
	case 2:
		c.session.in.Lock()
		defer c.session.in.Unlock()
		c.session.in.take(p.id, hashOf(topic, p.payload, 2))
		return c.answer(packets.Pubrec, code.Code, p.id, nil)
	}
	return nil
}

// observe offers an ordinary message to a command that names its topic as the response topic.
func (t *twoWay) observe(topic string, payload []byte) {
	if t != nil && t.link != nil {
		t.conn.server.commands.Observe(t.device, topic, payload)
	}
}

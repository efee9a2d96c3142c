package mqtt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/buffer"
	"sluice/edge/ingest"
	"sluice/edge/listener"
	"sluice/edge/rejected"
)

// serve is the goroutine of a new connection. It stays, and reads, unless the poller does.
func (c *conn) serve() {
	err := c.guarded(c.hello)
	if err == nil && c.sock != nil {
		c.attend() // what came with the CONNECT
		return
	}
	if err == nil {
		err = c.guarded(c.listen)
	}
	c.over(err)
}

// over is the end of reading.
func (c *conn) over(err error) {
	defer c.server.conns.Done()
	defer c.server.reapers.Go(func() { c.server.reap(c) })
	if c.alarm != nil {
		c.alarm.Stop()
	}
	c.w.Lock()
	c.w.deaf = true
	c.closeSocketLocked()
	c.w.Unlock()
	c.leave(err)
}

// leave takes leave of the device.
func (c *conn) leave(err error) {
	c.count()
	c.twoWay.end(err)
	if c.session != nil {
		c.server.detach(c)
	}
	if c.server.stopping.Load() { // acknowledgements are still to come: closeConns ends it after them
		return
	}
	c.explain(err)
	var why *stop
	switch {
	case errors.As(err, &why):
		c.server.metrics.violations.Inc()
		if why.tell {
			c.disconnect(why.code)
		} else {
			c.finish(nil)
		}
	case errors.Is(err, errDone):
		c.finish(nil)
	default: // the network: a device that only closed its half may still read its acknowledgements
		c.closeAfterAcks()
	}
}

// explain tells why a device's connection ended, where that was our doing or its TLS did not come about. A link that breaks is no refusal, and neither
// is a device that falls silent.
func (c *conn) explain(err error) {
	var why *stop
	_, web := c.nc.(*webSocket)
	switch {
	case errors.As(err, &why) && why.code != packets.ErrKeepAliveTimeout:
	case why == nil && c.session == nil && !web && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && !errors.Is(err, syscall.ECONNRESET) &&
		!errors.Is(err, context.Canceled) && !errors.Is(err, errDone):
	default:
		return
	}
	reason := err.Error()
	if name := packets.PacketNames[c.kind]; why != nil && why.detail == "" && c.kind > packets.Connect {
		reason = name + ": " + reason
	}
	c.server.refusals.Add(rejected.Device{Kind: "connection", Client: c.name, Address: c.address(), Reason: reason})
}

func (c *conn) address() string { return c.nc.RemoteAddr().String() }

// guarded runs a part of the reader. A panic in it costs this connection only.
func (c *conn) guarded(part func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			c.server.metrics.panics.Inc()
			c.server.logger.Error("panic while handling an MQTT packet from a client",
				"client", c.clientID(), "panic", fmt.Sprint(r), "stack", string(debug.Stack()))
			err = violation(packets.ErrImplementationSpecificError)
		}
	}()
	return part()
}

// listen reads until the connection ends.
func (c *conn) listen() error {
	c.watchRawReads()
	for {
		first, body, err := c.next()
		if err != nil {
			return err
		}
		if err := c.handle(first, body); err != nil {
			c.kind = first >> 4
			return err
		}
	}
}

func (c *conn) clientID() string {
	if c.session == nil {
		return ""
	}
	return c.session.id
}

// Bounds of CONNECT packets. Anybody may send one, and it is in memory until its device has logged in.
const (
	// connectBytesMax has room for a will, a name and a password of 64 KiB each, which is MQTT's bound of them.
	connectBytesMax = 256 << 10
	// connectBytesFree is what each may take; tokens of a few KB fit.
	connectBytesFree = 8 << 10
	// connectBytesTotal is shared by those that are larger.
	connectBytesTotal = 16 << 20
)

// hello waits for the CONNECT, no longer than the configuration allows.
func (c *conn) hello() error {
	c.readUntil(time.Now().Add(c.server.config.ConnectTimeout))
	if err := c.fill(); err != nil {
		return err
	}
	listener.Secured(c.nc)
	if err := c.stranger(c.buf[c.from]); err != nil {
		return err
	}
	held := 0
	defer func() { c.server.connecting.Add(int64(-held)) }()
	largest := c.largest
	c.largest = min(largest, connectBytesMax)
	first, body, size, err := c.parse()
	for ; err == nil && body == nil; first, body, size, err = c.parse() {
		if c.to == len(c.buf) && c.to >= connectBytesFree { // the buffer grows to twice its size
			held += len(c.buf)
			if c.server.connecting.Add(int64(len(c.buf))) > connectBytesTotal {
				return &stop{code: packets.ErrServerBusy, detail: "too many large CONNECT packets at once"}
			}
		}
		if err := c.fill(); err != nil {
			return err
		}
	}
	if err != nil {
		return err
	}
	c.from += size
	c.largest = largest
	if first>>4 != packets.Connect {
		return violation(packets.ErrProtocolViolationRequireFirstConnect)
	}
	c.readUntil(time.Time{})
	return c.connect(first, body)
}

// stranger finds by its first byte a client that speaks another protocol. It would wait for an answer, and we for the rest of a packet.
func (c *conn) stranger(first byte) error {
	why := &stop{code: packets.ErrProtocolViolationRequireFirstConnect}
	switch {
	case first == 0x16:
		why.detail = "the client uses TLS, but this port does not"
	case first >= 'A' && first <= 'Z':
		why.detail = "the client uses HTTP, but this port serves MQTT"
		const text = "this port serves MQTT; MQTT over WebSocket and HTTP have their own ports\n"
		c.finish(fmt.Appendf(nil, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(text), text))
	default:
		return nil
	}
	return why
}

// before311 forgives what MQTT 3.1 allowed: the flags of the fixed header meant something in PUBLISH alone, and SUBSCRIBE and PUBREL came again with DUP.
func before311(first byte) byte {
	switch kind := first >> 4; kind {
	case packets.Publish:
		return first
	case packets.Pubrel, packets.Subscribe, packets.Unsubscribe:
		return kind<<4 | 2
	default:
		return kind << 4
	}
}

func (c *conn) handle(first byte, body []byte) error {
	if c.version == 3 {
		first = before311(first)
	}
	if err := c.follow(); err != nil {
		return err
	}
	if kind := first >> 4; kind == packets.Subscribe || kind == packets.Unsubscribe || kind == packets.Disconnect {
		c.mayWait()
	}
	switch first >> 4 {
	case packets.Publish:
		return c.handlePublish(first, body)
	case packets.Pubrel:
		return c.handlePubrel(first, body)
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		return c.handleAck(first, body)
	case packets.Subscribe:
		return c.handleSubscribe(first, body)
	case packets.Unsubscribe:
		return c.handleUnsubscribe(first, body)
	case packets.Pingreq:
		if first&15 != 0 || len(body) != 0 {
			return violation(packets.ErrMalformedPacket)
		}
		c.write(func(b []byte) []byte { return append(b, packets.Pingresp<<4, 0) })
		return nil
	case packets.Disconnect:
		return c.handleDisconnect(first, body)
	case packets.Connect:
		return violation(packets.ErrProtocolViolationSecondConnect)
	}
	return violation(packets.ErrProtocolViolation)
}

// handlePublish checks a message and puts it into the buffer; the answer comes from there.
func (c *conn) handlePublish(first byte, body []byte) error {
	p, code, ok := parsePublish(first, body, c.version, c.props)
	if !ok {
		return violation(code)
	}
	if p.props != nil {
		c.props = p.props[:0]
	}
	topic, err := c.topicOf(&p)
	if err != nil {
		return err
	}
	c.received++
	if err := c.flow(&p); err != nil {
		return err
	}
	if c.server.isResponse(topic.name) {
		return c.respond(&p, topic.name)
	}
	if !topic.allowed {
		p.name = topic.name
		return c.refuse(&p, packets.ErrNotAuthorized)
	}
	if err := c.limit(&p, len(body)); err != nil {
		if errors.Is(err, errLimited) {
			return c.refuse(&p, packets.ErrMessageRateTooHigh)
		}
		return err
	}
	c.input = ingest.Input{
		Client: c.session.id, User: c.login.Name, Topic: topic.name, Payload: p.payload, QoS: p.qos, Retain: p.retain,
		Properties: p.props, ContentType: string(p.contentType), Time: c.read,
	}
	if p.hasExpiry {
		c.input.Expires = c.input.Time.Add(time.Duration(p.expiry) * time.Second)
	}
	if err := c.server.door.Check(&c.input); err != nil { // also before MQTT 5 the connection ends: nothing else says no
		return violation(packets.ErrPacketTooLarge)
	}
	c.twoWay.observe(topic.name, p.payload)
	for {
		err := c.store(&p)
		if err == nil || !errors.Is(err, errNoSpace) {
			return err
		}
		c.mayWait()
		if err := c.server.door.Buffer().Room(c.ctx, true); err != nil { // it sends more than can wait: only now it is not read further
			return err
		}
	}
}

// topicOf resolves the alias and checks name and permission, once per topic and connection.
func (c *conn) topicOf(p *publishPacket) (*knownTopic, error) {
	if p.hasAlias && (p.alias == 0 || int(p.alias) > c.server.config.TopicAliasMaximum) {
		return nil, violation(packets.ErrTopicAliasInvalid)
	}
	if len(p.topic) == 0 {
		if t := c.aliases[p.alias]; p.hasAlias && t != nil {
			return t, nil
		}
		return nil, violation(packets.ErrProtocolViolationNoTopic)
	}
	t := c.topics[string(p.topic)]
	if t == nil {
		for _, b := range p.topic {
			if b == '+' || b == '#' {
				return nil, violation(packets.ErrProtocolViolationSurplusWildcard)
			}
		}
		name := string(p.topic)
		t = &knownTopic{name, c.mayPublish(c.session.id, name)}
		if c.topics == nil {
			c.topics = map[string]*knownTopic{}
		} else if len(c.topics) >= topicsMax {
			clear(c.topics)
		}
		c.topics[name] = t
	}
	if p.hasAlias {
		if c.aliases == nil {
			c.aliases = map[uint16]*knownTopic{}
		}
		c.aliases[p.alias] = t
	}
	return t, nil
}

// flow keeps Receive Maximum, and waits where the buffer's queue is long. Nothing is locked while it waits.
func (c *conn) flow(p *publishPacket) error {
	most := int32(c.server.config.ReceiveMaximum)
	switch p.qos {
	case 1:
		if c.version == 5 && c.unacked.Load()+int32(len(c.open2)) >= most {
			return violation(packets.ErrReceiveMaximum)
		}
		for c.unacked.Load() >= most { // 3.1.1 has no way to tell: it is not read further
			c.mayWait()
			select {
			case <-c.resume:
			case <-c.ctx.Done():
				return c.ctx.Err()
			}
		}
	case 2:
		if c.open2 == nil {
			c.open2 = map[uint16]struct{}{}
		}
		c.open2[p.id] = struct{}{}
		if c.version == 5 && c.unacked.Load()+int32(len(c.open2)) > most {
			return violation(packets.ErrReceiveMaximum)
		}
	}
	b := c.server.door.Buffer()
	if b.Crowded() && !(c.light(len(p.topic)+len(p.payload), time.Now()) && !b.Jammed()) {
		c.mayWait()
		return b.Room(c.ctx, false)
	}
	return nil
}

// A device that publishes no more than lightBytes in lightPeriod while the queue is crowded does not wait for those that crowd it.
const (
	lightBytes  = 16 << 10
	lightPeriod = time.Second
)

// light counts a message that came while the queue was crowded, and says whether its device is not to blame.
func (c *conn) light(bytes int, now time.Time) bool {
	if now.Sub(c.crowd.since) > lightPeriod {
		c.crowd.since, c.crowd.bytes = now, 0
	}
	c.crowd.bytes += bytes
	return c.crowd.bytes <= lightBytes
}

// refuse answers without storing, in the order of all answers. Before MQTT 5 there is no way to say no: the connection ends.
func (c *conn) refuse(p *publishPacket, code packets.Code) error {
	c.server.metrics.refused.Inc()
	detail := ""
	if code == packets.ErrNotAuthorized {
		detail = fmt.Sprintf("no permission to publish to %q", p.name)
	}
	if c.version < 5 && p.qos > 0 {
		return &stop{code: code, tell: true, detail: detail}
	}
	if detail != "" { // a full buffer has an alarm of its own
		c.server.refusals.Add(rejected.Device{Kind: "message", Client: c.name, Address: c.address(), Reason: detail})
	}
	if p.qos == 0 {
		return nil
	}
	kind := byte(packets.Puback)
	if p.qos == 2 {
		kind = packets.Pubrec
		delete(c.open2, p.id) // the exchange ends with this answer
	} else {
		c.unacked.Add(1)
	}
	return c.answer(kind, code.Code, p.id, nil)
}

// answer sends an acknowledgement after the sync of all that was put before it, and of note.
func (c *conn) answer(kind, reason byte, id uint16, note []byte) error {
	return c.server.door.Buffer().Put(&buffer.Entry{Note: note, Owner: c.owner, Tag: tagOf(kind, reason, id)})
}

// store puts the message into the buffer unless it is there already.
func (c *conn) store(p *publishPacket) error {
	in := c.session.in
	in.Lock()
	defer in.Unlock()
	if c.dead.Load() {
		return errDone
	}
	e := &c.scratch.Entry
	e.Owner, e.Note = nil, e.Note[:0]
	switch p.qos {
	case 0:
		err := c.put(p, in, receipt{})
		if errors.Is(err, errNoSpace) {
			c.server.metrics.refused.Inc()
			return c.server.door.Drop(&c.input)
		}
		return err
	case 1:
		return c.store1(p, in)
	}
	return c.store2(p, in)
}

// store1 takes a message with DUP for the one that it equals, if that came with the same id.
func (c *conn) store1(p *publishPacket, in *inbound) error {
	one := receipt{hashOf(c.input.Topic, p.payload, 1), c.server.clock(c.input.Time), p.id}
	if p.dup && in.adopt(c, p.id, one.hash) {
		c.server.metrics.resent.Inc()
		return nil
	}
	c.unacked.Add(1)
	if p.dup && c.isResend(in, one) {
		c.server.metrics.resent.Inc()
		return c.answer(packets.Puback, 0, p.id, nil)
	}
	e := &c.scratch.Entry
	e.Owner, e.Tag = c.owner, tagOf(packets.Puback, 0, p.id)
	e.Note = c.noteMessage(e.Note, opQoS1, one)
	err := c.put(p, in, one)
	if err != nil {
		c.unacked.Add(-1)
	}
	if errors.Is(err, buffer.ErrFull) {
		return c.refuse(p, packets.ErrQuotaExceeded)
	}
	return err
}

// isResend says whether a QoS 1 message with DUP has come before: on an earlier connection, or on this one and either lately or without an answer yet.
func (c *conn) isResend(in *inbound, one receipt) bool {
	old, since, ok := in.last.find(one.id, one.hash)
	return ok && (old.at < c.since || one.at-old.at <= resendWithin || since < int(c.unacked.Load()))
}

// noteMessage tells the journal of a message. Clients whose session does not last have notes of their own since format 2.
func (c *conn) noteMessage(dst []byte, op byte, one receipt) []byte {
	if !c.session.lasts.Load() {
		if !c.server.formatFinal() {
			return dst
		}
		op = opClean
	}
	return noteMessage(dst, op, c.session.id, one.id, one.hash)
}

// store2 takes the id until PUBREL. With the flag DUP or without, the same message with an id that is taken is sent again (MQTT-4.3.3-10); another one
// is of a device that has forgotten the id.
func (c *conn) store2(p *publishPacket, in *inbound) error {
	one := receipt{hashOf(c.input.Topic, p.payload, 2), c.server.clock(c.input.Time), p.id}
	known, taken := in.taken[p.id]
	taken = taken && (known == 0 || known == one.hash)
	if (taken || p.dup) && in.adopt(c, p.id, one.hash) {
		c.server.metrics.resent.Inc()
		in.last.forget(p.id)
		in.take(p.id, one.hash)
		return nil
	}
	if taken {
		c.server.metrics.resent.Inc()
		return c.answer(packets.Pubrec, 0, p.id, nil)
	}
	e := &c.scratch.Entry
	e.Owner, e.Tag = c.owner, tagOf(packets.Pubrec, 0, p.id)
	if c.session.lasts.Load() {
		e.Note = noteID(e.Note, opQoS2, c.session.id, p.id)
	}
	e.Note = c.noteMessage(e.Note, opQoS1, one)
	if _, _, known := in.last.find(p.id, one.hash); known && p.dup { // it came in the client's session before this one
		c.server.metrics.resent.Inc()
		in.last.forget(p.id)
		in.take(p.id, one.hash)
		return c.answer(packets.Pubrec, 0, p.id, e.Note)
	}
	err := c.put(p, in, one)
	if errors.Is(err, buffer.ErrFull) {
		return c.refuse(p, packets.ErrQuotaExceeded)
	}
	if err == nil {
		in.take(p.id, one.hash)
	}
	return err
}

// put stores the message, or has it wait for room. Only MQTT 5 can be told that there is none.
func (c *conn) put(p *publishPacket, in *inbound, one receipt) error {
	s := c.server
	full := s.door.Buffer().Full()
	if full && s.door.HasReserve(&c.input) && !in.hasParked(c.input.Topic) {
		if err := c.putReserved(p, in, one); !errors.Is(err, buffer.ErrFull) {
			return err
		}
	}
	if !full && len(in.parked) == 0 {
		err := s.door.Put(&c.input, &c.scratch)
		if err == nil && p.qos == 1 {
			in.last.add(s.config.ReceiveMaximum, one)
		}
		if !errors.Is(err, buffer.ErrFull) {
			return err
		}
		full = true
	}
	if full && c.version == 5 && p.qos > 0 {
		if err := s.door.Deliver(&c.input); err != nil {
			return err
		}
		return buffer.ErrFull
	}
	e := &c.scratch.Entry
	return s.park(in, parked{input: c.input, note: e.Note, owner: e.Owner, tag: e.Tag, one: one})
}

// handlePubrel gives the id free; PUBCOMP goes out when that is on disk. Otherwise a power cut could bring the id back, and the
// next message with it would be taken for a resend.
func (c *conn) handlePubrel(first byte, body []byte) error {
	id, _, ok := parseAck(first, body, c.version)
	if !ok {
		return violation(packets.ErrMalformedPacket)
	}
	in := c.session.in
	in.Lock()
	defer in.Unlock()
	if c.dead.Load() {
		return errDone
	}
	delete(c.open2, id)
	if _, taken := in.taken[id]; !taken {
		return c.answer(packets.Pubcomp, packets.ErrPacketIdentifierNotFound.Code, id, nil)
	}
	var note []byte
	if c.session.lasts.Load() {
		note = noteID(nil, opRelease, c.session.id, id)
	}
	if err := c.answer(packets.Pubcomp, 0, id, note); err != nil {
		return err
	}
	delete(in.taken, id)
	return nil
}

// handleAck takes a subscriber's answer.
func (c *conn) handleAck(first byte, body []byte) error {
	id, reason, ok := parseAck(first, body, c.version)
	if !ok {
		return violation(packets.ErrMalformedPacket)
	}
	if !c.session.acked(c, first>>4, id, reason) && first>>4 == packets.Pubrec && reason < 0x80 {
		// A PUBREC for what we do not know any more still gets its PUBREL, so that the client can end the exchange.
		c.write(func(b []byte) []byte {
			return appendAck(b, packets.Pubrel, id, c.version, packets.ErrPacketIdentifierNotFound.Code)
		})
	}
	c.twoWay.acked(first>>4, id, reason)
	return nil
}

func (c *conn) handleDisconnect(first byte, body []byte) error {
	reason, expiry, ok := parseDisconnect(first, body, c.version)
	if !ok {
		return violation(packets.ErrMalformedPacket)
	}
	if expiry != nil && !c.server.changeExpiry(c, *expiry) {
		return violation(packets.ErrProtocolViolationZeroNonZeroExpiry)
	}
	in := c.session.in
	in.Lock()
	in.leave(int(c.unacked.Load()))
	in.Unlock()
	c.normal = reason == packets.CodeDisconnect.Code // MQTT-3.1.2-8: any other reason publishes the will
	return errDone
}

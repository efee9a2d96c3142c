package mqtt

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"syscall"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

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
	if c.session != nil && c.server.detach(c) {
		_ = c.server.store.wait(c.server.ctx) // the store logs a failure, and retries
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
	case first == '\r' || bytes.HasPrefix(c.buf[c.from:c.to], []byte("PROXY ")):
		why.detail = "the client uses the PROXY protocol, but its address is not in proxyProtocol.from"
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

package source

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/buffer"
	"sluice/edge/ingest"
)

const (
	// responseTimeout limits dialling, the wait for CONNACK or PINGRESP, and each write. Mobile links take seconds.
	responseTimeout = 20 * time.Second
	// disconnectTimeout limits the last write, so that a dead link does not delay the gateway's stop.
	disconnectTimeout = time.Second
	// repliesMax holds a rebirth request for each node of a large site. One that does not fit is repeated later.
	repliesMax = 1024
)

// connection is one connection of a source. One goroutine reads, and one writes.
type connection struct {
	*source
	conn      net.Conn
	reader    *bufio.Reader
	keepAlive time.Duration
	silence   time.Duration // how long a read may take

	slots   chan struct{}   // one for each response that is not written yet, so sending to synced never blocks
	synced  chan buffer.Tag // responses that are due: the packet's first byte above its packet id
	owner   *buffer.Owner
	scratch ingest.Scratch

	replies chan []byte                             // PUBLISH packets to write
	reply   func(topic string, payload []byte) bool // publish, allocated once
}

// connect runs one connection until it fails or ctx ends, and returns how long it was established.
func (s *source) connect(ctx context.Context) (time.Duration, error) {
	conn, err := s.dial(ctx)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &connection{
		source: s, conn: conn, keepAlive: s.config.KeepAlive, silence: responseTimeout,
		slots: make(chan struct{}, inflightMax), synced: make(chan buffer.Tag, inflightMax),
	}
	c.replies, c.reply = make(chan []byte, repliesMax), c.publish
	c.reader = bufio.NewReader(c)
	c.owner = buffer.NewOwner(func(tags []buffer.Tag, err error) {
		if err != nil {
			fail(err)
			return
		}
		for _, tag := range tags {
			c.synced <- tag
		}
	})
	keep := context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := c.handshake(); err != nil {
		return 0, explain(err)
	}
	keep()
	began := time.Now()
	var writer sync.WaitGroup
	writer.Go(func() {
		fail(c.writeLoop(ctx))
		_ = conn.Close() // ends the read
	})
	fail(c.readLoop(ctx))
	_ = conn.SetWriteDeadline(time.Now().Add(disconnectTimeout))
	writer.Wait()
	return time.Since(began), explain(context.Cause(ctx))
}

// explain replaces network errors, whose text has a port that changes with each connection.
func explain(err error) error {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		return errors.New("the broker closed the connection; if this repeats, check that no other client has the " +
			"same client id, and whether the port requires TLS")
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("the broker does not respond")
	}
	return err
}

func (s *source) dial(ctx context.Context) (net.Conn, error) {
	host, address, _, _ := s.config.address() // validated
	dialer := &net.Dialer{Timeout: responseTimeout}
	if s.tls == nil {
		return dialer.DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{NetDialer: dialer, Config: s.tls.Client(host)}).DialContext(ctx, "tcp", address)
}

// Read renews the deadline for each read, so neither a large message nor a wait for the buffer looks like silence.
func (c *connection) Read(p []byte) (int, error) {
	if err := c.conn.SetReadDeadline(time.Now().Add(c.silence)); err != nil {
		return 0, err
	}
	return c.conn.Read(p)
}

func (c *connection) write(data []byte, timeout time.Duration) error {
	if err := c.conn.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	_, err := c.conn.Write(data)
	return err
}

func (c *connection) handshake() error {
	password, err := c.password()
	if err != nil {
		return err
	}
	request, err := connectPacket(&c.config, password)
	if err != nil {
		return err
	}
	if err := c.write(request, responseTimeout); err != nil {
		return err
	}
	if first, err := c.reader.Peek(1); err == nil && first[0] != packets.Connack<<4 {
		return errNotMQTT
	}
	p, err := readPacket(c.reader)
	if err != nil {
		return err
	}
	if len(p.body) >= 2 && p.body[1] != 0 { // a broker without MQTT 5 refuses in the older format
		return refusal(p.body[1])
	}
	ack := packets.Packet{FixedHeader: p.header, ProtocolVersion: c.config.protocol()}
	if ack.ConnackDecode(p.body) != nil {
		return errNotMQTT
	}
	if seconds := ack.Properties.ServerKeepAlive; seconds > 0 {
		c.keepAlive = time.Duration(seconds) * time.Second
	}
	c.silence = c.keepAlive + responseTimeout
	removed, err := c.resume(ack.SessionPresent)
	if err != nil {
		return err
	}
	// Subscribing again is harmless, and repairs a session that the broker restored from an old file.
	if err := c.request(packets.Subscribe, c.config.Filters); err != nil || len(removed) == 0 {
		return err
	}
	return c.request(packets.Unsubscribe, removed)
}

func (c *connection) request(kind byte, filters []string) error {
	request, err := filtersPacket(&c.config, kind, filters)
	if err != nil {
		return err
	}
	return c.write(request, responseTimeout)
}

func (c *connection) putNotes(notes []byte) error {
	return c.door.Buffer().Put(&buffer.Entry{Optional: notes})
}

// resume notes the state of the session, and returns the filters that it has but should no longer have.
func (c *connection) resume(present bool) (removed []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Connected, c.status.Error = true, ""
	c.status.Connections++
	c.logger.Info("connected to the MQTT source", "broker", c.config.Broker, "session_present", present)
	if present {
		configured := func(filter string) bool { return slices.Contains(c.config.Filters, filter) }
		removed = slices.DeleteFunc(slices.Clone(c.memory.filters), configured)
	} else {
		if c.memory.filters != nil && c.config.qos() > 0 {
			c.status.SessionsLost++
			c.logger.Warn("the broker has lost the session, and any messages that were queued in it; " +
				"enable persistence on the broker")
		}
		if err := c.changeLocked(opRecent, nil, c.putNotes); err != nil { // packet ids begin again
			return nil, err
		}
	}
	var filters []string
	if c.config.qos() > 0 {
		filters = slices.Concat(c.config.Filters, removed) // those stay until the broker confirms their removal
	}
	return removed, c.changeLocked(opFilters, joinFilters(filters), c.putNotes)
}

// publish implements ingest.Input.Reply with QoS 0, which Sparkplug requires for commands.
func (c *connection) publish(topic string, payload []byte) bool {
	p := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Publish}, ProtocolVersion: c.config.protocol(),
		TopicName: topic, Payload: payload,
	}
	var b bytes.Buffer
	if p.PublishEncode(&b) != nil {
		return false
	}
	select {
	case c.replies <- b.Bytes():
		return true
	default:
		return false
	}
}

// writeLoop also runs while the reader waits for room in the buffer, so the broker keeps the connection.
func (c *connection) writeLoop(ctx context.Context) error {
	ping := time.NewTicker(c.keepAlive)
	defer ping.Stop()
	var out []byte
	for {
		select {
		case tag := <-c.synced:
			out = c.appendResponses(c.appendResponse(out[:0], tag))
		case packet := <-c.replies:
			out = append(out[:0], packet...)
		case <-ping.C:
			out = append(out[:0], packets.Pingreq<<4, 0)
		case <-ctx.Done():
			return c.write(append(c.appendResponses(out[:0]), packets.Disconnect<<4, 0), disconnectTimeout)
		}
		if err := c.write(out, responseTimeout); err != nil {
			return err
		}
	}
}

func (c *connection) appendResponse(out []byte, tag buffer.Tag) []byte {
	<-c.slots
	return binary.BigEndian.AppendUint16(append(out, byte(tag>>16), 2), uint16(tag))
}

// appendResponses appends the responses that are due now.
func (c *connection) appendResponses(out []byte) []byte {
	for range len(c.synced) {
		out = c.appendResponse(out, <-c.synced)
	}
	return out
}

func (c *connection) readLoop(ctx context.Context) error {
	for ctx.Err() == nil {
		p, err := readPacket(c.reader)
		if err != nil {
			return err
		}
		switch p.header.Type {
		case packets.Publish:
			err = c.receive(ctx, p)
		case packets.Pubrel: // of a session that another program began with QoS 2
			err = c.release(ctx, p)
		case packets.Suback:
			err = c.subscribed(p)
		case packets.Unsuback:
			c.mu.Lock()
			err = c.changeLocked(opFilters, joinFilters(c.config.Filters), c.putNotes)
			c.mu.Unlock()
		case packets.Disconnect:
			err = fmt.Errorf("the broker ended the connection with reason code %#02x", append(p.body, 0)[0])
		case packets.Pingresp:
		default:
			err = errNotMQTT
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *connection) subscribed(p incoming) error {
	ack := packets.Packet{FixedHeader: p.header, ProtocolVersion: c.config.protocol()}
	if ack.SubackDecode(p.body) != nil || len(ack.ReasonCodes) != len(c.config.Filters) {
		return errNotMQTT
	}
	var refused, qos0 []string
	for i, code := range ack.ReasonCodes {
		if filter := c.config.Filters[i]; code > 2 {
			refused = append(refused, filter)
			c.logger.Error("the broker rejected a subscription; check the user's permissions", "filter", filter)
		} else if code < c.config.qos() {
			qos0 = append(qos0, filter)
			c.logger.Warn("the broker grants only QoS 0, so messages are lost while the source is disconnected; "+
				"set qos: 0 if this loss is acceptable", "filter", filter)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Refused, c.status.QoS0 = refused, qos0
	return nil
}

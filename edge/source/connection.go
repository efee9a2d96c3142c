package source

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/buffer"
	"sluice/edge/ingest"
	"sluice/edge/internal/mqttclient"
)

// repliesMax holds a rebirth request for each node of a large site. One that does not fit is repeated later.
const repliesMax = 1024

// connection is one connection of a source. One goroutine reads, and one writes.
type connection struct {
	*source
	conn     *mqttclient.Conn
	endpoint string
	repeats  bool // with MQTT 5: the subscription is new, so the broker sends its retained messages

	slots   chan struct{}   // one for each response that is not written yet, so sending to synced never blocks
	synced  chan buffer.Tag // responses that are due: the packet's first byte above its packet id
	owner   *buffer.Owner
	scratch ingest.Scratch
	written []uint16 // the writer's PUBACKs since its last PINGREQ
	acks    acks     // guarded by mu

	replies chan []byte                             // packets to write
	reply   func(topic string, payload []byte) bool // publish, allocated once
	sent    atomic.Pointer[sentCommand]             // the last one with QoS 1
}

// connect runs one connection until it fails or ctx ends, and returns how long it was established.
func (s *source) connect(ctx context.Context) (time.Duration, error) {
	conn, err := s.client.Connect(ctx, s.config.qos() > 0, inflightMax) // with QoS 0, a session would hold nothing
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &connection{
		source: s, conn: conn, endpoint: conn.Endpoint(), replies: make(chan []byte, repliesMax), reply: s.publish,
		slots: make(chan struct{}, inflightMax), synced: make(chan buffer.Tag, inflightMax),
		acks: acks{open: map[uint16]int{}},
	}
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
	if err := c.subscribe(); err != nil {
		return 0, mqttclient.Explain(err)
	}
	keep()
	s.current.Store(c)
	s.attach(c)
	s.presence.Set(s.config.Name, protocol, true, "")
	began := time.Now()
	var writer sync.WaitGroup
	writer.Go(func() {
		fail(c.writeLoop(ctx))
		_ = conn.Close() // ends the read
	})
	fail(c.readLoop(ctx))
	s.current.Store(nil)
	_ = conn.SetWriteDeadline(time.Now().Add(mqttclient.DisconnectTimeout))
	writer.Wait()
	return time.Since(began), mqttclient.Explain(context.Cause(ctx))
}

func (c *connection) subscribe() error {
	removed, err := c.resume(c.conn.Ack.SessionPresent)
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
	return c.conn.Send(request, mqttclient.ResponseTimeout)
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
	isNew := func(filter string) bool { return !slices.Contains(c.memory.filters, filter) }
	c.repeats = !c.config.SkipRetained && (!present || slices.ContainsFunc(c.config.Filters, isNew))
	if c.conn.Level == 5 {
		clear(c.retained)
	}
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

// writeLoop also runs while the reader waits for room in the buffer, so the broker keeps the connection.
func (c *connection) writeLoop(ctx context.Context) error {
	ping := time.NewTicker(c.conn.KeepAlive)
	defer ping.Stop()
	var out []byte
	for {
		due := false
		select {
		case tag := <-c.synced:
			out = c.appendResponses(c.appendResponse(out[:0], tag))
		case packet := <-c.replies:
			out = append(out[:0], packet...)
		case <-ping.C:
			out, due = out[:0], true
		case <-ctx.Done():
			out = append(c.appendResponses(out[:0]), packets.Disconnect<<4, 0)
			return c.conn.Send(out, mqttclient.DisconnectTimeout)
		}
		if err := c.conn.Send(c.appendPing(out, due), mqttclient.ResponseTimeout); err != nil {
			return err
		}
	}
}

func (c *connection) appendResponse(out []byte, tag buffer.Tag) []byte {
	if <-c.slots; tag>>20 == buffer.Tag(packets.Puback) {
		c.written = append(c.written, uint16(tag))
	}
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
		p, err := c.conn.Next()
		if err != nil {
			return err
		}
		switch p.Header.Type {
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
		case packets.Puback:
			err = c.commandAcked(p)
		case packets.Pingresp:
			c.pinged()
		default:
			err = mqttclient.ErrNotMQTT
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *connection) subscribed(p mqttclient.Packet) error {
	ack := packets.Packet{FixedHeader: p.Header, ProtocolVersion: c.conn.Level}
	if ack.SubackDecode(p.Body) != nil || len(ack.ReasonCodes) != len(c.config.Filters) {
		return mqttclient.ErrNotMQTT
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

package publish

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/core/commitlog"
	"sluice/core/payload"
	"sluice/core/record"
	"sluice/core/wait"
	"sluice/edge/internal/mqttclient"
)

const (
	// inflightMax is what AWS IoT Core allows. A broker with MQTT 5 can ask for less.
	inflightMax = 100
	// retryMin and retryMax limit the wait between two connection attempts.
	retryMin = 250 * time.Millisecond
	retryMax = 10 * time.Second
	// strikesMax is how often a broker may close the connection after receiving one message alone. MQTT 3.1.1 has no
	// other way to reject a message, which would then block all later ones.
	strikesMax = 4
	// silentPingsMax is how many pings a broker may respond to while it acknowledges no message.
	silentPingsMax = 2
)

var errQoS0 = errors.New("the broker supports only QoS 0, with which delivery cannot be confirmed")

var errDenied = errors.New("not authorized; check the user's permissions")

// suspect finds the message that makes a broker close the connection.
type suspect struct {
	until   int64 // messages before this offset are sent one at a time
	offset  int64
	strikes int
}

// queued is a message of the log.
type queued struct {
	offset int64
	data   []byte
	id     uint16
	done   bool // acknowledged or rejected
	// denied is set while the user's lack of permission may concern all topics. The message is then kept.
	denied bool
}

// session is one connection to a target. It begins clean, with the first message that was not acknowledged.
type session struct {
	*target
	conn     *mqttclient.Conn
	next     int64    // offset to read
	waiting  []queued // read, and not sent yet
	inflight []queued
	denied   int // of those
	lastID   uint16
	pings    int  // responses since the last acknowledgement
	useful   bool // a message has been acknowledged
}

func (t *target) run(ctx context.Context) {
	for delay := wait.Backoff(0); ; {
		s := session{target: t}
		err := s.run(ctx)
		t.mu.Lock()
		t.connected = false
		t.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		t.fail(err)
		if errors.Is(err, mqttclient.ErrClosed) && len(s.inflight) > s.denied {
			s.blame()
		}
		if s.useful {
			delay = 0
		}
		if !wait.Sleep(ctx, delay.Next(retryMin, retryMax)) {
			return
		}
	}
}

// blame notes that the broker has closed the connection with messages in flight.
func (s *session) blame() {
	first, c := &s.inflight[0], &s.suspect
	c.until = max(c.until, s.inflight[len(s.inflight)-1].offset+1)
	if c.offset != first.offset || len(s.inflight) > 1 {
		c.offset, c.strikes = first.offset, 0
	} else if c.strikes++; c.strikes >= strikesMax {
		s.finish(first, errors.New("the broker closes the connection whenever it is sent; "+
			"check its size and the user's permissions"))
		s.useful = true
	}
}

func (s *session) run(ctx context.Context) (err error) {
	if s.conn, err = s.client.Connect(ctx, false, 0); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	received := make(chan mqttclient.Packet, inflightMax)
	var reader sync.WaitGroup
	reader.Go(func() { fail(s.readLoop(ctx, received)) })
	context.AfterFunc(ctx, func() { _ = s.conn.Close() }) // ends a write or a read
	fail(s.writeLoop(ctx, received))
	reader.Wait()
	for len(received) > 0 { // these acknowledgements came before the end
		_ = s.handle(<-received)
	}
	return mqttclient.Explain(context.Cause(ctx))
}

func (s *session) readLoop(ctx context.Context, received chan<- mqttclient.Packet) error {
	for {
		p, err := s.conn.Next()
		if err != nil {
			return err
		}
		select {
		case received <- p:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *session) writeLoop(ctx context.Context, received <-chan mqttclient.Packet) (err error) {
	if p := &s.conn.Ack.Properties; p.MaximumQosFlag && p.MaximumQos == 0 {
		return errQoS0
	}
	s.mu.Lock()
	s.connected, s.next, s.address = true, s.sent, s.conn.Endpoint()
	if s.sent == s.log.End() {
		s.recoverLocked()
	}
	s.mu.Unlock()
	ping := time.NewTicker(s.conn.KeepAlive)
	defer ping.Stop()
	for err == nil {
		added := s.added.Wait()
		if err = s.fill(); err != nil {
			break
		}
		select {
		case p := <-received:
			for err = s.handle(p); err == nil && len(received) > 0; {
				err = s.handle(<-received)
			}
		case <-added:
			if len(s.inflight) < inflightMax {
				s.retryDenied()
			}
		case <-ping.C:
			s.retryDenied()
			err = s.conn.Send([]byte{packets.Pingreq << 4, 0}, mqttclient.ResponseTimeout)
		case <-ctx.Done():
			return nil
		}
	}
	return err
}

// retryDenied sends the denied messages again if no other is in flight, because the permissions may have changed.
func (s *session) retryDenied() {
	if slices.ContainsFunc(s.inflight, func(q queued) bool { return !q.denied && !q.done }) {
		return
	}
	again := slices.DeleteFunc(s.inflight, func(q queued) bool { return q.done })
	for i := range again {
		again[i].denied = false
	}
	s.waiting, s.inflight, s.denied = append(again, s.waiting...), nil, 0
}

// window is how many messages may be in flight. Denied ones do not occupy the broker.
func (s *session) window() int {
	if len(s.inflight) > 0 && s.inflight[0].offset < s.suspect.until {
		return 1 + s.denied
	}
	if limit := s.conn.Ack.Properties.ReceiveMaximum; limit > 0 {
		return min(int(limit)+s.denied, inflightMax)
	}
	return inflightMax
}

// fill sends messages until the window is full or the queue is empty.
func (s *session) fill() error {
	var out []byte
	for len(s.inflight) < s.window() {
		if err := s.load(); err != nil {
			return err
		}
		if len(s.waiting) == 0 {
			break
		}
		q := &s.waiting[0]
		m, invalid := decodeMessage(q.data)
		if err := s.checkLoop(m.Topic); err != nil {
			return err
		}
		p, size := &s.conn.Ack.Properties, len(out)
		m.Retain = m.Retain && (!p.RetainAvailableFlag || p.RetainAvailable != 0)
		s.lastID = s.lastID%math.MaxUint16 + 1
		q.id, out = s.lastID, s.conn.AppendPublish(out, &m, s.lastID)
		if p.MaximumPacketSize > 0 && int64(len(out)-size) > int64(p.MaximumPacketSize) {
			invalid = fmt.Errorf("it is larger than the broker's maximum packet size of %d bytes", p.MaximumPacketSize)
		}
		if s.inflight, s.waiting = append(s.inflight, *q), s.waiting[1:]; invalid != nil {
			out = out[:size]
			s.finish(&s.inflight[len(s.inflight)-1], invalid)
		}
		if len(out) >= readBytes {
			if err := s.conn.Send(out, mqttclient.ResponseTimeout); err != nil {
				return err
			}
			out = out[:0]
		}
	}
	return s.conn.Send(out, mqttclient.ResponseTimeout)
}

// checkLoop finds the loops that the settings do not show, because they name one broker in two ways.
func (s *session) checkLoop(topic string) error {
	for i := range s.blind {
		if source := &s.blind[i]; s.endpoint(source.Name) == s.address && subscribes(source, topic) {
			return errLoop(source)
		}
	}
	return nil
}

// load reads more messages if none is waiting. It passes those that were dropped meanwhile, and corrupt segments.
func (s *session) load() error {
	for {
		s.mu.Lock()
		sent := s.sent
		s.mu.Unlock()
		for len(s.waiting) > 0 && s.waiting[0].offset < sent {
			s.waiting = s.waiting[1:]
		}
		end := s.log.End()
		if s.next = max(s.next, sent); len(s.waiting) > 0 || s.next >= end {
			return nil
		}
		next, err := read(s.log, s.next, end, func(offset int64, r record.Record) {
			s.waiting = append(s.waiting, queued{offset: offset, data: r.Value})
		})
		switch {
		case err == nil:
			s.next = next
		case errors.Is(err, commitlog.ErrCorrupt) && len(s.inflight) > 0:
			return nil // their acknowledgements come first
		case errors.Is(err, commitlog.ErrCorrupt):
			s.skipSegment(s.next)
		case s.next >= s.log.Start(): // otherwise it was just dropped
			return fmt.Errorf("read the queue: %w", err)
		}
	}
}

func (t *target) skipSegment(offset int64) {
	next := t.log.End()
	for _, s := range t.log.Segments() {
		if s.Next > offset {
			next = min(next, s.Next)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipLocked(next, "a segment of the queue on disk is corrupt")
}

func (s *session) handle(p mqttclient.Packet) error {
	if p.Header.Type == packets.Pingresp {
		if s.pings++; len(s.inflight) == 0 {
			s.pings = 0
		} else if s.pings > silentPingsMax {
			return errors.New("the broker does not acknowledge messages")
		}
		return nil
	}
	id, reason, err := mqttclient.ParsePuback(p)
	i := slices.IndexFunc(s.inflight, func(q queued) bool { return q.id == id && !q.done && !q.denied })
	switch {
	case err != nil || p.Header.Type != packets.Puback:
		return mqttclient.ErrNotMQTT
	case i < 0:
		return nil
	case reason == packets.ErrQuotaExceeded.Code:
		return errors.New("the broker's quota is exceeded")
	case reason == packets.ErrNotAuthorized.Code:
		s.deny(&s.inflight[i])
		return nil
	case reason >= 0x80:
		err = fmt.Errorf("PUBACK with reason code %#02x", reason)
	}
	s.pings, s.useful = 0, true
	inflight := s.inflight // finish shortens it
	for j := 0; err == nil && s.denied > 0 && j < i; j++ {
		if q := &inflight[j]; q.denied { // the user has other permissions, so this denial is deliberate
			q.denied = false
			s.denied--
			s.finish(q, errDenied)
		}
	}
	s.finish(&inflight[i], err)
	return nil
}

// deny keeps a message until the broker accepts it or a later one, so that a wrong ACL does not discard the queue.
func (s *session) deny(q *queued) {
	q.denied, s.pings = true, 0
	s.denied++
	if q == &s.inflight[0] {
		m, _ := decodeMessage(q.data) // it was sent
		s.fail(fmt.Errorf("topic %q: %w", payload.Abbreviate(m.Topic), errDenied))
	}
}

// finish counts a message as published or rejected, and moves the position past those that are done.
func (s *session) finish(q *queued, rejection error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.done = true; rejection == nil {
		s.published++
		s.recoverLocked()
	} else {
		m, _ := decodeMessage(q.data) // the rejection has that error
		s.loseLocked(&s.lost.Rejected, 1, fmt.Sprintf("the message on topic %q was rejected: %v",
			payload.Abbreviate(m.Topic), rejection))
	}
	for ; len(s.inflight) > 0 && s.inflight[0].done; s.inflight = s.inflight[1:] {
		s.sent = max(s.sent, s.inflight[0].offset+1)
	}
}

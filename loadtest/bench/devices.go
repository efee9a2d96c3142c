package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"time"
)

// The devices of the whole-path workloads, each with its own MQTT topic.
const (
	deviceCount = 10_000
	zoneCount   = 80
	connections = 50
	inFlight    = 20 // unacknowledged messages of one connection at full rate
)

const (
	readingPrefix = `{"timestamp":"`
	// readingTime has a fixed width, so that a consumer finds the time without parsing JSON.
	readingTime = "2006-01-02T15:04:05.000000000Z"
	// MQTT's first bytes: PUBLISH with QoS 1, its RETAIN flag, and PUBACK.
	publishQoS1, retainFlag, pubAck = 0x32, 0x01, 0x40
	pubAckBytes                     = 4
)

// sensors generates the readings of the devices that share one connection. The timestamp of a reading is the time at
// which it is sent. It also identifies the reading, because no two of a run have the same.
type sensors struct {
	connection int
	topics     []string
	next       int
	last       int64
	payload    []byte
}

func newSensors(connection int) *sensors {
	s := &sensors{connection: connection}
	for device := connection; device < deviceCount; device += connections {
		s.topics = append(s.topics, fmt.Sprintf("city/zone%d/temperature/sensor%d", device%zoneCount, device))
	}
	return s
}

// read returns the next device's reading. The payload is valid until the next call.
func (s *sensors) read(now time.Time) (topic string, payload []byte) {
	at := now.UnixNano()
	s.last = max(at-at%connections+int64(s.connection), s.last+connections)
	b := time.Unix(0, s.last).UTC().AppendFormat(append(s.payload[:0], readingPrefix...), readingTime)
	tenths := 100 + rand.Int64N(200)
	b = strconv.AppendInt(append(b, `","value":`...), tenths/10, 10)
	s.payload = append(append(b, '.', '0'+byte(tenths%10)), `,"unit":"Cel"}`...)
	s.next++
	return s.topics[s.next%len(s.topics)], s.payload
}

// sentAt returns the timestamp of a reading, in nanoseconds since 1970.
func sentAt(payload []byte) (int64, error) {
	text, ok := bytes.CutPrefix(payload, []byte(readingPrefix))
	if !ok || len(text) < len(readingTime) {
		return 0, fmt.Errorf("received %q, which was not sent", payload)
	}
	at, err := time.Parse(time.RFC3339, string(text[:len(readingTime)]))
	return at.UnixNano(), err
}

// A publisher is one MQTT 3.1.1 connection. It encodes packets itself because it shares the CPUs with the servers,
// and mqttwire allocates for every packet.
type publisher struct {
	*sensors
	conn net.Conn
	id   uint16
	out  []byte
}

// connect opens a connection that is closed when ctx ends.
func connect(ctx context.Context, address string, connection int) (*publisher, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if _, err := greet(conn, fmt.Sprint("bench-", connection), true); err != nil {
		return nil, err
	}
	return &publisher{sensors: newSensors(connection), conn: conn}, nil
}

// publish sends n readings in one write.
func (p *publisher) publish(n int, flags byte) error {
	b, now := p.out[:0], time.Now()
	for range n {
		topic, payload := p.read(now)
		p.id = p.id%0xffff + 1
		b = binary.AppendUvarint(append(b, publishQoS1|flags), uint64(2+len(topic)+2+len(payload)))
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(topic))), topic...)
		b = append(binary.BigEndian.AppendUint16(b, p.id), payload...)
	}
	p.out = b
	_, err := p.conn.Write(b)
	return err
}

// acks waits for at least one acknowledgement, and returns how many it has read into buf.
func (p *publisher) acks(buf []byte) (int, error) {
	n, err := p.conn.Read(buf)
	if part := n % pubAckBytes; err == nil && part > 0 {
		_, err = io.ReadFull(p.conn, buf[n:n+pubAckBytes-part])
		n += pubAckBytes - part
	}
	for at := 0; err == nil && at < n; at += pubAckBytes {
		if buf[at] != pubAck {
			err = errors.New("received a packet other than PUBACK")
		}
	}
	return n / pubAckBytes, err
}

// publishRetained sends n readings and waits for their acknowledgements. They are retained, so that a forwarder
// receives them even if it subscribes later.
func (p *publisher) publishRetained(n int) error {
	if err := p.publish(n, retainFlag); err != nil {
		return err
	}
	_, err := io.ReadFull(p.conn, make([]byte, n*pubAckBytes))
	return err
}

// flood keeps inFlight messages unacknowledged for as long as f admits them.
func (p *publisher) flood(f *flow) error {
	buf := make([]byte, inFlight*pubAckBytes)
	for n := inFlight; f.admit(n); {
		err := p.publish(n, 0)
		if err == nil {
			n, err = p.acks(buf)
		}
		if err != nil {
			return fmt.Errorf("MQTT connection %d: %w", p.connection, err)
		}
	}
	return nil
}

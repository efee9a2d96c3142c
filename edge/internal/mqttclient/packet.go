package mqttclient

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"

	"github.com/mochi-mqtt/server/v2/packets"
)

// packetBytesMax limits the part of a packet that is read into memory. It is far above the 1 MiB that a topic accepts
// by default, because a message may compress well.
// Limit: Size of a message from an MQTT source.
const packetBytesMax = 16 << 20

// ErrNotMQTT is returned for a packet that cannot be parsed or is not expected.
var ErrNotMQTT = errors.New("the broker sent an invalid packet: check the port, and whether it requires TLS (ssl://)")

// Packet is a packet from the broker.
type Packet struct {
	Header packets.FixedHeader
	Body   []byte // its first packetBytesMax bytes
}

// ReadPacket reads one packet.
func ReadPacket(r *bufio.Reader) (p Packet, err error) {
	first, err := r.ReadByte()
	if err != nil {
		return p, err
	}
	if p.Header.Decode(first) != nil {
		return p, ErrNotMQTT
	}
	length, err := binary.ReadUvarint(r) // MQTT's variable byte integer, which has at most 28 bits
	if err != nil {
		return p, err
	}
	if length >= 1<<28 {
		return p, ErrNotMQTT
	}
	p.Header.Remaining = int(length)
	p.Body = make([]byte, min(length, packetBytesMax))
	if _, err = io.ReadFull(r, p.Body); err == nil {
		_, err = r.Discard(p.Header.Remaining - len(p.Body))
	}
	return p, err
}

// Message is the content of a PUBLISH packet.
type Message struct {
	Topic      string
	Properties []byte // encoded, without their length; MQTT 3.1.1 omits them
	Payload    []byte
	Retain     bool
}

// AppendPublish appends a PUBLISH packet. Its QoS is 1, or 0 if id is 0.
func (c *Conn) AppendPublish(dst []byte, m *Message, id uint16) []byte {
	first, head := byte(packets.Publish<<4), AppendText(nil, m.Topic)
	if m.Retain {
		first |= 1
	}
	if id != 0 {
		first, head = first|2, binary.BigEndian.AppendUint16(head, id)
	}
	if c.Level == 5 {
		head = append(binary.AppendUvarint(head, uint64(len(m.Properties))), m.Properties...)
	}
	dst = binary.AppendUvarint(append(dst, first), uint64(len(head)+len(m.Payload)))
	return append(append(dst, head...), m.Payload...)
}

// ParsePuback returns the packet id and the reason code, which is 0 with MQTT 3.1.1.
func ParsePuback(p Packet) (id uint16, reason byte, err error) {
	if len(p.Body) < 2 {
		return 0, 0, ErrNotMQTT
	}
	return binary.BigEndian.Uint16(p.Body), append(p.Body, 0)[2], nil
}

// AppendText appends a string of at most 65,535 bytes after its length.
func AppendText(dst []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(text))), text...)
}

// Mark returns the encoded user property that a gateway adds to what it publishes. Other gateways pass it on, so a
// message that comes back is recognised by whichever way it came.
func Mark(gateway string) []byte {
	return AppendText(AppendText([]byte{packets.PropUser}, "sluice.via"), gateway)
}

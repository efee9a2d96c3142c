package source

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// packetBytesMax limits the part of a packet that is read into memory. It is far above the 1 MiB that a topic accepts
// by default, because a message may compress well.
// Limit: Size of a message from an MQTT source.
const packetBytesMax = 16 << 20

var errNotMQTT = errors.New("the broker sent an invalid packet: check the port, and whether it requires TLS (ssl://)")

// incoming is a packet from the broker.
type incoming struct {
	header packets.FixedHeader
	body   []byte // its first packetBytesMax bytes
}

func readPacket(r *bufio.Reader) (p incoming, err error) {
	first, err := r.ReadByte()
	if err != nil {
		return p, err
	}
	if p.header.Decode(first) != nil {
		return p, errNotMQTT
	}
	length, err := binary.ReadUvarint(r) // MQTT's variable byte integer, which has at most 28 bits
	if err != nil {
		return p, err
	}
	if length >= 1<<28 {
		return p, errNotMQTT
	}
	p.header.Remaining = int(length)
	p.body = make([]byte, min(length, packetBytesMax))
	if _, err = io.ReadFull(r, p.body); err == nil {
		_, err = r.Discard(p.header.Remaining - len(p.body))
	}
	return p, err
}

func connectPacket(c *Config, password string) ([]byte, error) {
	p := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: c.protocol(),
		Connect: packets.ConnectParams{
			ProtocolName: []byte("MQTT"), ClientIdentifier: c.ClientID, Keepalive: uint16(c.KeepAlive / time.Second),
			Clean:    c.qos() == 0, // a session would hold nothing
			Username: []byte(c.User), UsernameFlag: c.User != "",
			Password: []byte(password), PasswordFlag: password != "",
		},
		Properties: packets.Properties{
			ReceiveMaximum: inflightMax, SessionExpiryInterval: math.MaxUint32, SessionExpiryIntervalFlag: c.qos() > 0,
		},
	}
	var b bytes.Buffer
	err := p.ConnectEncode(&b)
	return b.Bytes(), err
}

// Packet ids of the requests that a source sends.
const (
	subscribeID = 1 + iota
	unsubscribeID
)

// filtersPacket returns a SUBSCRIBE or UNSUBSCRIBE packet.
func filtersPacket(c *Config, kind byte, filters []string) ([]byte, error) {
	p := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: kind, Qos: 1}, ProtocolVersion: c.protocol(), PacketID: subscribeID,
	}
	for _, filter := range filters {
		const retainedIfNew = 1 // MQTT 5 sends retained messages only for a subscription that the session lacks
		p.Filters = append(p.Filters, packets.Subscription{Filter: filter, Qos: c.qos(), RetainHandling: retainedIfNew})
	}
	encode := p.SubscribeEncode
	if kind == packets.Unsubscribe {
		p.PacketID, encode = unsubscribeID, p.UnsubscribeEncode
	}
	var b bytes.Buffer
	err := encode(&b)
	return b.Bytes(), err
}

// refusal explains the return code of a CONNACK packet.
func refusal(code byte) error {
	reason := "see the broker's log"
	switch code {
	case 1, 0x84:
		reason = "it does not support this MQTT version; change the source's \"version\" setting (3.1.1 or 5)"
	case 2, 0x85:
		reason = "it does not accept the client id; set clientId"
	case 3, 0x88, 0x89:
		reason = "it is unavailable"
	case 4, 5, 0x86, 0x87:
		reason = "not authorized; check user and password"
	}
	return fmt.Errorf("the broker refused the connection (code %#02x): %s", code, reason)
}

// userProperties encodes user properties as ingest.Input expects them.
func userProperties(all []packets.UserProperty) (encoded []byte) {
	for _, p := range all {
		encoded = append(encoded, packets.PropUser)
		for _, text := range [...]string{p.Key, p.Val} {
			encoded = append(binary.BigEndian.AppendUint16(encoded, uint16(len(text))), text...)
		}
	}
	return encoded
}

package source

import (
	"bytes"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/edge/internal/mqttclient"
)

// Packet ids of the requests that a source sends.
const (
	subscribeID = 1 + iota
	unsubscribeID
	firstCommandID
)

// filtersPacket returns a SUBSCRIBE or UNSUBSCRIBE packet.
func filtersPacket(c *Config, kind byte, filters []string) ([]byte, error) {
	p := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: kind, Qos: 1}, ProtocolVersion: c.settings().Level(),
		PacketID: subscribeID,
	}
	const retainedIfNew, retainedNever = 1, 2 // when MQTT 5 sends retained messages for a subscription
	options := packets.Subscription{Qos: c.qos(), RetainHandling: retainedIfNew, RetainAsPublished: true}
	if c.SkipRetained {
		options.RetainHandling = retainedNever
	}
	for _, filter := range filters {
		options.Filter = filter
		p.Filters = append(p.Filters, options)
	}
	encode := p.SubscribeEncode
	if kind == packets.Unsubscribe {
		p.PacketID, encode = unsubscribeID, p.UnsubscribeEncode
	}
	var b bytes.Buffer
	err := encode(&b)
	return b.Bytes(), err
}

// userProperties encodes user properties as ingest.Input expects them.
func userProperties(all []packets.UserProperty) (encoded []byte) {
	for _, p := range all {
		encoded = mqttclient.AppendText(mqttclient.AppendText(append(encoded, packets.PropUser), p.Key), p.Val)
	}
	return encoded
}

package edge

import (
	"slices"
	"testing"

	"sluice/core/vfs"
)

func TestRetainedMessagesThatABrokerRepeatsAreStoredOnce(t *testing.T) {
	g := startGateway(t, vfs.OS, testConfig(t))
	connect := func(payloads ...string) {
		d := g.dial(4)
		d.send(frame(0x10, slices.Concat(text("MQTT"), []byte{0x84, 2, 0, 60}, text("site"))))
		if first, ack := d.next(); first != 0x20 || ack[1] != 0 {
			t.Fatalf("CONNACK % x", ack)
		}
		for i, payload := range payloads {
			d.publish(publish{topic: "tank/7", payload: payload, qos: 1, id: uint16(i + 1), retain: true})
			d.acked(puback, uint16(i+1))
		}
		// A subscriber has the retained message only once the gateway has applied it.
		sub, _ := g.connect(4, hello{id: "sub", clean: true})
		sub.subscribe("tank/7", 1)
		sub.gets("tank/7", payloads[len(payloads)-1])
	}
	connect("3.2")
	connect("3.2", "3.2")
	connect("3.2")
	device, _ := g.connect(4, hello{id: "device", clean: true})
	device.publish(publish{topic: "tank/7", payload: "3.2", qos: 1, id: 1, retain: true})
	device.acked(puback, 1)
	if all := g.stored(); len(all) != 2 {
		t.Fatalf("stored %+v, want the first message and the device's", all)
	}
}

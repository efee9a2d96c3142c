package edge

import (
	"testing"

	"sluice/core/vfs"
	"sluice/edge/ingest"
)

// An alarm is stored in a full buffer, also behind parked messages of its connection, whose acknowledgements stay in
// order.
func TestPriorityLaneInAFullBuffer(t *testing.T) {
	t.Parallel()
	disk, c := vfs.NewFault(vfs.NewMem()), testConfig(t)
	disk.SetFree(1 << 30)
	c.Routing = []ingest.Rule{{Filter: "alarm", Topic: "alarms", Lane: "alarms"}}
	g := startGateway(t, disk, c)
	g.Buffer().Prioritize([]string{"alarms"})
	disk.SetFree(c.Buffer.ReserveBytes * 5 / 8)
	g.await(g.Buffer().Full)

	for topic, want := range map[string]int{"picture": 507, "alarm": 200} {
		if code, body := g.post("/v1/ingest/"+topic, "text/plain", "http"); code != want {
			t.Fatalf("%s: %d %s", topic, code, body)
		}
	}
	d, _ := g.connect(4, hello{id: "camera", clean: true})
	d.publish(publish{topic: "alarm", payload: "first", qos: 1, id: 1})
	d.acked(puback, 1)
	d.publish(publish{topic: "picture", payload: "picture", qos: 1, id: 2})
	d.publish(publish{topic: "alarm", payload: "second", qos: 1, id: 3})
	d.publish(publish{topic: "alarm", payload: "second", qos: 1, id: 3, dup: true})
	g.await(func() bool { return len(g.stored()) == 3 })
	disk.SetFree(1 << 30)
	d.acked(puback, 2)
	d.acked(puback, 3)
	same(t, storedValues(g.stored()), "http", "first", "second", "picture")
}

// An alarm that was parked while its lane had no reserve is not overtaken by the next one on its topic.
func TestPriorityLaneKeepsTheOrderOfATopic(t *testing.T) {
	t.Parallel()
	disk, c := vfs.NewFault(vfs.NewMem()), testConfig(t)
	disk.SetFree(1 << 30)
	c.Routing = []ingest.Rule{{Filter: "alarm", Topic: "alarms", Lane: "alarms"}}
	g := startGateway(t, disk, c)
	g.Buffer().Prioritize([]string{"alarms"})
	d, _ := g.connect(4, hello{id: "pump", clean: true})
	send := func(id uint16, payload string) {
		d.publish(publish{topic: "alarm", payload: payload, qos: 1, id: id})
		d.send([]byte{0xC0, 0}) // PINGRESP shows that the message has been read
		if first, _ := d.next(); first != 0xD0 {
			t.Fatalf("got the packet %#x, want PINGRESP", first)
		}
	}
	hasReserve := func() bool { return g.Buffer().WhyNot([]byte("alarms")) == nil }

	disk.SetFree(c.Buffer.ReserveBytes / 8)
	g.await(func() bool { return !hasReserve() })
	send(1, "raised")
	disk.SetFree(c.Buffer.ReserveBytes * 5 / 8)
	g.await(hasReserve)
	send(2, "cleared")
	disk.SetFree(1 << 30)
	d.acked(puback, 1)
	d.acked(puback, 2)
	same(t, storedValues(g.stored()), "raised", "cleared")
}

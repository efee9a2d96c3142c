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

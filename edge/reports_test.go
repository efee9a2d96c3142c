package edge

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/core/vfs"
)

// These tests follow public bug reports of other MQTT brokers.

// vernemq/vernemq#2075: two connections with one client id were both served.
// emqx/emqx#18565: a takeover of a session with expiry 0 did not publish its will exactly once.
func TestTakeoverLeavesOneConnectionAndOneWill(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	old, _ := g.connect(5, hello{id: "dev", will: "old"})
	d, _ := g.connect(5, hello{id: "dev"})
	_, _ = old.nc.Write(old.encode(publish{topic: "t", payload: "stale", qos: 1, id: 1})) // it may be closed
	for first, _, err := old.read(); err == nil; first, _, err = old.read() {
		if first != 0xE0 {
			t.Errorf("the old connection got a packet %x", first)
		}
	}
	d.publish(publish{topic: "t", payload: "new", qos: 1, id: 1})
	d.acked(puback, 1)
	g, _ = g.cutPower(mem, nil)
	g.endSession("dev")
	same(t, storedValues(g.stored()), "old", "new")
	same(t, g.wills(), "old")
}

// vernemq/vernemq#2251, emqx/emqx#11711: a SUBSCRIBE just after the PUBACK got an older retained message.
func TestSubscribeAfterPubackGetsTheNewestRetained(t *testing.T) {
	t.Parallel()
	g := startGateway(t, vfs.NewMem(), testConfig(t))
	sender, _ := g.connect(4, hello{id: "sender", clean: true})
	for i := range 100 {
		d, _ := g.connect(4, hello{id: "reader", clean: true})
		sender.publish(publish{topic: "state", payload: fmt.Sprint(i), qos: 1, id: 1, retain: true})
		sender.acked(puback, 1)
		d.subscribe("state", 1)
		d.gets("state", fmt.Sprint(i))
	}
}

// thingsboard/tbmq#320: only the first part of an offline queue arrived.
func TestWholeOfflineQueueArrives(t *testing.T) {
	t.Parallel()
	mem, c := vfs.NewMem(), testConfig(t)
	c.MQTT.Window = 20
	g := startGateway(t, mem, c)
	g.leave(hello{id: "sub"}, "t")
	g.sendNumbers("t", 1, 700)
	g.storeSessions()
	g.sendNumbers("t", 701, 1500)
	g, _ = g.cutPower(mem, nil)
	d, _ := g.connect(4, hello{id: "sub"})
	for i := 1; i <= 1500; i++ {
		d.gets("t", fmt.Sprint(i))
	}
}

// vernemq/vernemq#595: shared subscriptions stopped working after a node was lost.
func TestSharedSubscriptionsSurvivePowerCuts(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	members := []string{"a", "b"}
	for _, id := range members {
		g.leave(hello{id: id}, "$share/workers/jobs")
	}
	for i, id := range members {
		g, mem = g.cutPower(mem, nil)
		d, _ := g.connect(4, hello{id: id})
		g.sendNumbers("jobs", 2*i+1, 2*i+2)
		d.gets("jobs", fmt.Sprint(2*i+1))
		d.gets("jobs", fmt.Sprint(2*i+2))
		d.subscribe("$share/workers/jobs", 1) // its acknowledgements are now stored
	}
	g.expectSessions("a offline [$share/workers/jobs] 0 0; b online [$share/workers/jobs] 0 0")
}

// emqx/emqx#1667, vernemq/vernemq#1051: the devices of a lost server stayed "online", because no will was published.
func TestWillsOfALostServerArePublishedUnlessTheirClientsReturn(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	g.connect(4, hello{id: "gone", clean: true, will: "gone"})
	g.connect(4, hello{id: "back", clean: true, will: "back"})
	g, mem = g.cutPower(mem, nil)
	g, _ = g.cutPower(mem, nil) // the successor is lost too
	g.connect(4, hello{id: "back", clean: true})
	g.endSession("gone")
	same(t, g.wills(), "gone")
}

// nats-io/nats-server#8414: a message that was released on a later connection lost its QoS and its retain flag.
func TestQoS2ReleasedAfterAPowerCutIsRetained(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	d, _ := g.connect(4, hello{id: "sender"})
	d.publish(publish{topic: "state", payload: "on", qos: 2, id: 7, retain: true})
	d.acked(pubrec, 7)
	g, _ = g.cutPower(mem, nil)
	d, _ = g.connect(4, hello{id: "sender"})
	d.release(7)
	d.subscribe("state", 2)
	first, body := d.next()
	if _, payload := splitPublish(body); first != 0x35 || payload != "on" {
		t.Errorf("got %x % x, want the retained message with QoS 2", first, body)
	}
	same(t, storedValues(g.stored()), "on")
}

// nats-io/nats-server#3116 and #6191: simultaneous CONNECTs and SUBSCRIBEs timed out.
// emqx/emqx#15488: the work for a message grew with the number of sessions.
func TestThousandsOfSessionsShareTheirCommits(t *testing.T) {
	t.Parallel()
	const sessions = 2000
	fault := vfs.NewFault(vfs.NewMem())
	var commits atomic.Int64
	slowDisk := make(chan struct{})
	fault.SetHook(func(op vfs.Op, path string) error {
		if op == vfs.OpSync && strings.Contains(path, "sessions.state") {
			commits.Add(1)
			<-slowDisk
		}
		return nil
	})
	g := startGateway(t, fault, testConfig(t))
	t.Cleanup(func() { fault.SetHook(nil) })
	var devices []*rawDevice
	for i := range sessions {
		d, id := g.dial(4), fmt.Sprint("dev", i)
		d.send(frame(0x10, slices.Concat(text("MQTT"), []byte{4, 0, 0, 0}, text(id))),
			frame(0x82, slices.Concat([]byte{0, 1}, text(id), []byte{1})))
		devices = append(devices, d)
	}
	g.await(func() bool { return len(g.mqtt.Sessions()) == sessions })
	close(slowDisk)
	for _, d := range devices {
		d.acked(0x20, 0)
		d.acked(0x90, 1)
	}
	if n := commits.Load(); n > sessions+10 {
		t.Errorf("%d commits: the CONNECTs did not share theirs", n)
	}
	fault.ResetCounts()
	g.sendNumbers("dev7", 1, 1)
	devices[7].gets("dev7", "1")
	g.storeSessions()
	if written := fault.Bytes(vfs.OpWrite); written > sessions*10 {
		t.Errorf("one delivery wrote %d bytes", written)
	}
}

package edge

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sluice/core/vfs"
)

const willTopic = "wills"

// cutPower starts a gateway on what a power cut leaves of mem, and stops the old one.
func (g *gateway) cutPower(mem *vfs.Mem, keep func() bool) (*gateway, *vfs.Mem) {
	g.t.Helper()
	mem = mem.CrashClone(keep)
	g.mustStop()
	return startGateway(g.t, mem, g.config), mem
}

// storeSessions returns when the gateway has committed its sessions.
func (g *gateway) storeSessions() {
	g.t.Helper()
	if err := g.mqtt.DeleteSessions(g.t.Context(), nil); err != nil {
		g.t.Fatal(err)
	}
}

// drop ends a connection without DISCONNECT.
func (g *gateway) drop(d *rawDevice, client string) {
	g.t.Helper()
	_ = d.nc.Close()
	g.await(func() bool { return !strings.Contains(g.sessions(), client+" online") })
}

// wills returns the wills that are in the buffer, including all that were published before the call.
func (g *gateway) wills() (payloads []string) {
	g.t.Helper()
	g.sendNumbers("barrier", 1, 1)
	for _, s := range g.stored() {
		if s.headers["mqtt.topic"] == willTopic {
			payloads = append(payloads, s.value)
		}
	}
	return payloads
}

// endSession deletes a session if it exists, which publishes a will that waits for its client.
func (g *gateway) endSession(client string) {
	g.t.Helper()
	if !strings.Contains(g.sessions(), client+" offline") {
		return
	}
	if err := g.mqtt.DeleteSessions(g.t.Context(), []string{client}); err != nil {
		g.t.Fatal(err)
	}
}

func ack(kind byte, id uint16) []byte { return frame(kind, binary.BigEndian.AppendUint16(nil, id)) }

// splitPublish takes the body of an MQTT 3.1.1 PUBLISH with QoS 1 or 2.
func splitPublish(body []byte) (id uint16, payload string) {
	rest := body[2+binary.BigEndian.Uint16(body):]
	return binary.BigEndian.Uint16(rest), string(rest[2:])
}

func (d *rawDevice) getsQoS2(want string) (id uint16) {
	d.t.Helper()
	first, body := d.next()
	if first&0xF6 != 0x34 {
		d.t.Fatalf("got %x % x, want %q with QoS 2", first, body, want)
	}
	id, payload := splitPublish(body)
	if payload != want {
		d.t.Fatalf("got %q, want %q", payload, want)
	}
	return id
}

func TestConnackFollowsTheStoredSession(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	g.connect(4, hello{id: "persistent"})
	g, mem = g.cutPower(mem, nil)
	g.expectSessions("persistent offline [] 0 0")

	g.connect(4, hello{id: "persistent", clean: true})
	g, mem = g.cutPower(mem, nil)
	g.expectSessions("")

	g.connect(4, hello{id: "mortal", clean: true, will: "gone"})
	g, _ = g.cutPower(mem, nil)
	g.endSession("mortal")
	same(t, g.wills(), "gone")
}

func TestConnectWhenSessionsCannotBeStored(t *testing.T) {
	t.Parallel()
	for cause, want := range map[error]byte{syscall.EIO: 3, syscall.ENOSPC: 0} {
		fault := vfs.NewFault(vfs.NewMem())
		fault.SetHook(func(op vfs.Op, path string) error {
			if op == vfs.OpWrite && strings.Contains(path, "sessions.state") {
				return cause
			}
			return nil
		})
		g := startGateway(t, fault, testConfig(t))
		d := g.dial(4)
		d.send(frame(0x10, slices.Concat(text("MQTT"), []byte{4, 0, 0, 0}, text("persistent"))))
		if _, body := d.next(); body[1] != want {
			t.Errorf("%v: the CONNACK has code %d, want %d", cause, body[1], want)
		}
	}
}

// emqx/emqx#16296: a subscriber discards a message whose packet id it still holds for another.
func TestOutboundQoS2SurvivesPowerCuts(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	d, _ := g.connect(4, hello{id: "sub"})
	d.subscribe("t", 2)
	g.sendQoS2("t", "first")
	id := d.getsQoS2("first")
	d.send(ack(pubrec, id))
	d.acked(pubrel, id)
	d.send(ack(pubcomp, id))
	d.subscribe("t", 2)
	g.sendQoS2("t", "second")
	id = d.getsQoS2("second")

	g, mem = g.cutPower(mem, nil)
	d, _ = g.connect(4, hello{id: "sub"})
	if again := d.getsQoS2("second"); again != id {
		t.Fatalf("the message had packet id %d, and comes again with %d", id, again)
	}
	d.send(ack(pubrec, id))
	d.acked(pubrel, id)

	g, _ = g.cutPower(mem, nil)
	d, _ = g.connect(4, hello{id: "sub"})
	d.acked(pubrel, id)
}

func (g *gateway) sendQoS2(topic string, payloads ...string) {
	g.t.Helper()
	d, _ := g.connect(4, hello{id: "sender", clean: true})
	for i, payload := range payloads {
		d.publish(publish{topic: topic, payload: payload, qos: 2, id: uint16(i + 1)})
	}
	for i := range payloads {
		d.acked(pubrec, uint16(i+1))
	}
	for i := range payloads {
		d.release(uint16(i + 1))
	}
}

func TestWillIsNotRepeatedAfterAPowerCut(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	d, _ := g.connect(4, hello{id: "mortal", clean: true, will: "gone"})
	g.storeSessions()
	g.drop(d, "mortal")
	same(t, g.wills(), "gone")
	g, _ = g.cutPower(mem, nil)
	g.endSession("mortal")
	same(t, g.wills(), "gone")
}

func TestWillIsNotLostInAPowerCut(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfs.NewFault(mem)
	g := startGateway(t, fault, testConfig(t))
	d, _ := g.connect(4, hello{id: "mortal", clean: true, will: "gone"})
	var slowDisk sync.WaitGroup
	slowDisk.Add(1)
	fault.SetHook(func(op vfs.Op, path string) error {
		if op == vfs.OpSync && strings.HasSuffix(path, ".log") {
			slowDisk.Wait()
		}
		return nil
	})
	g.drop(d, "mortal")
	g.storeSessions()
	mem = mem.CrashClone(nil)
	slowDisk.Done()
	g.mustStop()

	g = startGateway(t, mem, g.config)
	same(t, g.wills(), "gone")
	g, _ = g.cutPower(mem, nil)
	same(t, g.wills(), "gone")
}

func TestDisconnectDiscardsTheStoredWill(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	d, _ := g.connect(4, hello{id: "polite", clean: true, will: "gone"})
	g.storeSessions()
	d.send([]byte{0xE0, 0})
	d.ends()
	g, _ = g.cutPower(mem, nil)
	g.endSession("polite")
	same(t, g.wills())
}

func TestSleepingModemHasItsKeepAliveToReturn(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	g := startGateway(t, mem, testConfig(t))
	g.connect(4, hello{id: "modem", clean: true, will: "gone", keepAlive: 240})
	g.storeSessions()
	cut := time.Now().Truncate(time.Second)
	g, _ = g.cutPower(mem, nil)
	if grace := g.mqtt.Sessions()[0].Expires.Sub(cut); grace < 6*time.Minute {
		t.Errorf("the will is due after %v, want 1.5 keep-alive intervals", grace)
	}
	g.connect(4, hello{id: "modem", clean: true})
	same(t, g.wills())
}

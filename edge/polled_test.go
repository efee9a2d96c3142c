package edge

import (
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"sluice/core/vfs"
	"sluice/edge/device"
)

func TestSilentDevicesCostNoGoroutine(t *testing.T) {
	g := startGateway(t, vfs.OS, testConfig(t))
	before := runtime.NumGoroutine()
	const devices = 200
	for i := range devices {
		g.connect(4, hello{id: fmt.Sprint(i)})
	}
	g.await(func() bool { return runtime.NumGoroutine() < before+devices/10 })
}

func TestKeepAlive(t *testing.T) {
	g := startGateway(t, vfs.OS, testConfig(t))
	talking, _ := g.connect(4, hello{id: "talking", keepAlive: 1})
	began, ended := time.Now(), make(chan struct{}) // before the gateway starts the silent device's timer
	silent, _ := g.connect(4, hello{id: "silent", keepAlive: 1})
	go func() {
		defer close(ended)
		silent.ends()
	}()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for id := uint16(1); ; id++ {
		talking.publish(publish{topic: "a", payload: "x", qos: 1, id: id})
		talking.acked(puback, id)
		select {
		case <-tick.C:
			continue
		case <-ended:
		}
		break
	}
	if took := time.Since(began); took < 1500*time.Millisecond {
		t.Errorf("the silent device was given %v", took)
	}
	talking.send([]byte{0xC0, 0})
	if first, _ := talking.next(); first != 0xD0 {
		t.Errorf("answer to PINGREQ: %x", first)
	}
}

// A device may close its half at once, in the segment of its last message, and still reads the acknowledgement.
func TestHalfClosedDevicesGetTheirAcknowledgements(t *testing.T) {
	g := startGateway(t, vfs.OS, testConfig(t))
	for i := range 50 {
		d, _ := g.connect(4, hello{id: fmt.Sprint(i)})
		d.publish(publish{topic: "a", payload: "x", qos: 1, id: 7})
		if err := d.nc.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		d.acked(puback, 7)
		d.ends()
	}
}

// Devices that have to wait leave the loops to the others.
func TestWaitingDevicesDoNotHoldUpOthers(t *testing.T) {
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	var names []string
	for i := range 4 * runtime.GOMAXPROCS(0) {
		names = append(names, fmt.Sprint("greedy", i))
	}
	g.addWithPassword("x", func(d *device.Device) { d.Limits = device.Limits{BytesPerSecond: 1} }, names...)
	g.addWithPassword("x", nil, "light")
	light, _ := g.connect(4, hello{id: "light", user: "light", password: "x"})
	for _, name := range names {
		d, _ := g.connect(4, hello{id: name, user: name, password: "x"})
		d.publish(publish{topic: "a", payload: strings.Repeat("x", 10_000), qos: 1, id: 1})
		d.acked(puback, 1)
		d.publish(publish{topic: "a", payload: "waits for hours", qos: 1, id: 2})
	}
	g.await(func() bool {
		var metrics strings.Builder
		g.Devices().WritePrometheus(&metrics)
		return strings.Contains(metrics.String(), fmt.Sprintf("sluice_devices_limited_messages_total %d\n", len(names)))
	})
	for id := range uint16(100) {
		light.publish(publish{topic: "a", payload: "x", qos: 1, id: id + 1})
		light.acked(puback, id+1)
	}
	if got, want := len(g.stored()), len(names)+100; got != want {
		t.Errorf("%d messages are stored, want %d", got, want)
	}
}

// A subscriber that stops reading for a while gets all there is, in order.
func TestSlowSubscriberGetsAll(t *testing.T) {
	c := testConfig(t)
	c.MQTT.WriteTimeout = patience
	g := startGateway(t, vfs.OS, c)
	slow, _ := g.connect(4, hello{id: "slow"})
	// A buffer below the window that the handshake announced would drop segments, and wait for each retransmission.
	if err := slow.nc.(*net.TCPConn).SetReadBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	slow.subscribe("a", 1)
	d, _ := g.connect(4, hello{id: "device"})
	const messages = 320
	payload := func(id uint16) string { return fmt.Sprint(id, strings.Repeat("x", 10_000)) }
	for id := range uint16(messages) { // more than the kernel and the connection hold
		d.publish(publish{topic: "a", payload: payload(id), qos: 1, id: id + 1})
		d.acked(puback, id+1)
	}
	for id := range uint16(messages) {
		slow.gets("a", payload(id))
	}
}

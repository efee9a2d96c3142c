package edge

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/core/vfs"
	"sluice/edge/mqtt"
)

// tlsGateway is a gateway with a TLS listener for anonymous devices.
type tlsGateway struct {
	*gateway
	client *tls.Config
}

func startTLSGateway(t *testing.T, version uint16) tlsGateway {
	c, certs := testConfig(t), newCertificates(t)
	c.MQTT.TLS = mqtt.TLSConfig{Listen: "127.0.0.1:0", Cert: certs.cert, Key: certs.key}
	c.MQTT.WriteTimeout = patience
	certs.client.ServerName, certs.client.MaxVersion = "127.0.0.1", version
	return tlsGateway{startGateway(t, vfs.OS, c), certs.client}
}

func withTLSVersions(t *testing.T, test func(t *testing.T, g tlsGateway)) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) { test(t, startTLSGateway(t, version)) })
	}
}

// heldConn is the connection below a device's TLS. While held is set, it collects what is written.
type heldConn struct {
	net.Conn
	held     *bytes.Buffer
	received int
}

func (c *heldConn) Write(b []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(b)
	}
	return c.Conn.Write(b)
}

func (c *heldConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received += n
	return n, err
}

// encrypted returns the TLS records that send produces, instead of sending them.
func (c *heldConn) encrypted(send func()) []byte {
	c.held = &bytes.Buffer{}
	defer func() { c.held = nil }()
	send()
	return c.held.Bytes()
}

func (g tlsGateway) sendRaw(c *heldConn, b []byte) {
	g.t.Helper()
	if _, err := c.Write(b); err != nil {
		g.t.Fatal(err)
	}
}

func (g tlsGateway) connectTLS(id string, keepAlive byte) (*rawDevice, *heldConn) {
	g.t.Helper()
	tcp, err := net.Dial("tcp", g.Addrs().TLS.String())
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { _ = tcp.Close() })
	raw := &heldConn{Conn: tcp}
	nc := tls.Client(raw, g.client)
	d := &rawDevice{t: g.t, nc: nc, r: bufio.NewReader(nc), version: 4}
	d.send(frame(0x10, append(append(text("MQTT"), 4, 2, 0, keepAlive), text(id)...)))
	if first, body := d.next(); first != 0x20 || body[1] != 0 {
		g.t.Fatalf("answer to CONNECT: %x % x", first, body)
	}
	return d, raw
}

func TestIdleTLSDevicesNeedNoGoroutine(t *testing.T) {
	g := startTLSGateway(t, tls.VersionTLS13)
	before := runtime.NumGoroutine()
	const devices = 100
	for i := range devices {
		g.connectTLS(fmt.Sprint(i), 0)
	}
	g.await(func() bool { return runtime.NumGoroutine() < before+devices/5 })
}

// Two devices take turns, and each stops at every position within its TLS records and MQTT packets.
func TestTLSRecordsArriveInParts(t *testing.T) {
	withTLSVersions(t, func(t *testing.T, g tlsGateway) {
		d, raw := g.connectTLS("parts", 0)
		other, _ := g.connectTLS("other", 0)
		var want []string
		for cut := 1; ; cut++ {
			id := uint16(cut)
			packet := d.encode(publish{topic: "a", payload: fmt.Sprintf("%03d", cut), qos: 1, id: id})
			records := raw.encrypted(func() { d.send(packet[:4]); d.send(packet[4:]) })
			g.sendRaw(raw, records[:cut])
			other.publish(publish{topic: "b", payload: "other", qos: 1, id: id})
			other.acked(puback, id)
			g.sendRaw(raw, records[cut:])
			d.acked(puback, id)
			want = append(want, "other", fmt.Sprintf("%03d", cut))
			if cut == len(records)-1 {
				break
			}
		}
		same(t, storedValues(g.stored()), want...)
	})
}

// All that arrives with the device's close_notify is stored and acknowledged, and the gateway sends its own.
func TestTLSBurstBeforeClose(t *testing.T) {
	withTLSVersions(t, func(t *testing.T, g tlsGateway) {
		d, raw := g.connectTLS("burst", 0)
		var want []string
		records := raw.encrypted(func() {
			for i, size := range []int{1, 1, 1000, 1024, 200_000, 1, 16 << 10, 1} {
				want = append(want, strings.Repeat(fmt.Sprint(i), size))
				d.publish(publish{topic: "a", payload: want[i], qos: 1, id: uint16(i + 1)})
			}
			if err := d.nc.(*tls.Conn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
		})
		if err := raw.SetWriteDeadline(time.Time{}); err != nil { // CloseWrite has set one
			t.Fatal(err)
		}
		g.sendRaw(raw, records)
		for i := range want {
			d.acked(puback, uint16(i+1))
		}
		d.ends()
		if !slices.Equal(storedValues(g.stored()), want) {
			t.Error("the stored messages differ from those sent")
		}
	})
}

func TestSilentTLSDeviceGetsCloseNotify(t *testing.T) {
	d, raw := startTLSGateway(t, tls.VersionTLS13).connectTLS("silent", 1)
	before := raw.received
	if _, _, err := d.read(); !errors.Is(err, io.EOF) {
		t.Fatalf("got %v, want the end of the connection", err)
	}
	const alertBytes = 5 + 2 + 1 + 16 // header, alert, content type, tag
	if got := raw.received - before; got != alertBytes {
		t.Errorf("received %d bytes, want %d", got, alertBytes)
	}
}

func TestCorruptTLSRecordEndsTheConnection(t *testing.T) {
	withTLSVersions(t, func(t *testing.T, g tlsGateway) {
		d, raw := g.connectTLS("corrupt", 0)
		record := raw.encrypted(func() { d.publish(publish{topic: "a", payload: "x", qos: 1, id: 1}) })
		record[len(record)-1] ^= 1
		g.sendRaw(raw, record)
		if _, _, err := d.read(); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
			t.Fatalf("got %v, want an alert", err)
		}
		same(t, storedValues(g.stored()))
	})
}

func TestSlowTLSSubscriberGetsAll(t *testing.T) {
	withTLSVersions(t, func(t *testing.T, g tlsGateway) {
		slow, _ := g.connectTLS("slow", 0)
		slow.subscribe("a", 1)
		d, _ := g.connectTLS("device", 0)
		const messages = 60 // more than the kernel and the connection hold
		payload := func(id uint16) string { return fmt.Sprint(id, strings.Repeat("x", 50_000)) }
		for id := range uint16(messages) {
			d.publish(publish{topic: "a", payload: payload(id), qos: 1, id: id + 1})
			d.acked(puback, id+1)
		}
		for id := range uint16(messages) {
			slow.gets("a", payload(id))
		}
	})
}

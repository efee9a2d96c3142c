package edge

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/gorilla/websocket"

	"sluice/core/vfs"
	"sluice/edge/mqtt"
)

const (
	proxyV2    = "\r\n\r\n\x00\r\nQUIT\n"
	proxyLocal = proxyV2 + "\x20\x00\x00\x00"
)

// proxyHeader names the client 192.0.2.N, in version 1 if n is odd.
func proxyHeader(n byte) string {
	if n%2 == 1 {
		return fmt.Sprintf("PROXY TCP4 192.0.2.%d 192.0.2.200 4000 1883\r\n", n)
	}
	return proxyV2 + string([]byte{0x21, 0x11, 0, 12, 192, 0, 2, n, 192, 0, 2, 200, 15, 160, 7, 91})
}

func startProxied(t *testing.T, from string) tlsGateway {
	c, certs := testConfig(t), newCertificates(t)
	c.MQTT.TLS = mqtt.TLSConfig{Listen: "127.0.0.1:0", Cert: certs.cert, Key: certs.key}
	c.MQTT.WebSocket.TLSListen, c.HTTP.TLSListen = "127.0.0.1:0", "127.0.0.1:0"
	c.ProxyProtocol.From, c.AllowAnonymous = []string{from}, new(true)
	certs.client.ServerName = "127.0.0.1"
	return tlsGateway{startGateway(t, vfs.OS, c), certs.client}
}

func (g tlsGateway) dialBehind(header string, addr any, secure bool) *rawDevice {
	g.t.Helper()
	nc, err := net.Dial("tcp", fmt.Sprint(addr))
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { _ = nc.Close() })
	d := &rawDevice{t: g.t, nc: nc, version: 4}
	d.send([]byte(header))
	if secure {
		d.nc = tls.Client(nc, g.client)
	}
	d.r = bufio.NewReader(d.nc)
	return d
}

func (g *gateway) awaitRefusal(text string) {
	g.t.Helper()
	g.await(func() bool { return strings.Contains(fmt.Sprint(g.Refusals().Status()), text) })
}

func connectAs(id string) []byte {
	return frame(0x10, slices.Concat(text("MQTT"), []byte{4, 2, 0, 0}, text(id)))
}

func TestProxyProtocolGivesEachDeviceItsAddress(t *testing.T) {
	t.Parallel()
	g := startProxied(t, "127.0.0.0/8")
	a := g.Addrs()
	g.dialBehind("PROXY TCP4", a.TCP, false) // an unfinished header delays no other connection
	for i, secure := range []bool{false, true} {
		n := byte(10 + i)
		d := g.dialBehind(proxyHeader(n), []net.Addr{a.TCP, a.TLS}[i], secure)
		d.send(connectAs("dev"), d.encode(publish{topic: "t", payload: "mqtt", qos: 1, id: 1}))
		d.acked(0x20, 0)
		d.acked(puback, 1)
		d.send(connectAs("again"))
		g.awaitRefusal(fmt.Sprint("192.0.2.", n))

		d = g.dialBehind(proxyHeader(n+11), []net.Addr{a.WebSocket, a.SecureWebSocket}[i], secure)
		dialer := websocket.Dialer{NetDial: func(_, _ string) (net.Conn, error) { return d.nc, nil }}
		ws, _, err := dialer.Dial("ws://gateway/mqtt", http.Header{"Sec-WebSocket-Protocol": {"mqtt"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := ws.WriteMessage(websocket.BinaryMessage, append(connectAs("web"), connectAs("again")...)); err != nil {
			t.Fatal(err)
		}
		g.awaitRefusal(fmt.Sprint("192.0.2.", n+11))

		d = g.dialBehind(proxyHeader(n+20), []string{g.HTTPAddr(), g.SecureHTTPAddr()}[i], secure)
		d.send([]byte("POST /v1/ingest/t HTTP/1.1\r\nHost: gateway\r\nContent-Length: many\r\n\r\n"))
		g.awaitRefusal(fmt.Sprint("192.0.2.", n+20))
	}
	if code, answer := g.post("/v1/ingest/t", "text/plain", "direct"); code != 200 {
		t.Errorf("a request without a header: HTTP %d %s", code, answer)
	}
	same(t, storedValues(g.stored()), "mqtt", "mqtt", "direct")
}

// thingsboard/tbmq#322: health checks failed on listeners with TLS.
func TestProxyHealthChecksAreNotRejections(t *testing.T) {
	t.Parallel()
	g := startProxied(t, "127.0.0.1")
	for _, addr := range []any{g.Addrs().TLS, g.Addrs().SecureWebSocket, g.SecureHTTPAddr()} {
		for _, header := range []string{"", proxyLocal} {
			d := g.dialBehind(header, addr, false)
			if err := d.nc.(*net.TCPConn).CloseWrite(); err != nil {
				t.Fatal(err)
			}
			d.ends()
		}
		if err := g.dialBehind(proxyLocal, addr, true).nc.(*tls.Conn).Handshake(); err != nil {
			t.Errorf("%v: %v", addr, err)
		}
	}
	d := g.dialBehind(proxyLocal, g.SecureHTTPAddr(), true)
	d.send([]byte("GET /healthz HTTP/1.1\r\nHost: gateway\r\nConnection: close\r\n\r\n"))
	if answer, _ := io.ReadAll(d.r); !strings.HasPrefix(string(answer), "HTTP/1.1 200") {
		t.Errorf("the health check gets %q", answer)
	}
	if count, last := g.Refusals().Latest(); count != 0 {
		t.Errorf("%d rejections, such as %s", count, last)
	}
}

func TestProxyHeaderComesFromBalancersOnly(t *testing.T) {
	t.Parallel()
	g := startProxied(t, "127.0.0.1")
	g.dialBehind(string(connectAs("dev")), g.Addrs().TCP, false).ends()
	g.awaitRefusal("sent no PROXY protocol header")

	for n := range byte(2) {
		g = startProxied(t, "192.0.2.200")
		g.connect(4, hello{id: "direct", clean: true})
		g.dialBehind(proxyHeader(n), g.Addrs().TCP, false).ends()
		g.awaitRefusal("its address is not in proxyProtocol.from")
	}
	for n := range byte(3) {
		g = startProxied(t, "192.0.2.200")
		addr := []any{g.Addrs().TLS, g.Addrs().SecureWebSocket, g.SecureHTTPAddr()}[n]
		if err := g.dialBehind(proxyHeader(n), addr, true).nc.(*tls.Conn).Handshake(); err == nil {
			t.Errorf("%v accepts a header from any address", addr)
		}
		g.awaitRefusal("its address is not in proxyProtocol.from")
	}

	c := testConfig(t)
	c.ProxyProtocol.From = []string{"127.0.0.1"}
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "allowAnonymous") {
		t.Errorf("a balancer in front of a gateway without authentication: %v", err)
	}
}

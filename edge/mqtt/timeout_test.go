package mqtt

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	"golang.org/x/sys/unix"

	"sluice/edge/device"
	"sluice/edge/listener"
	"sluice/edge/rejected"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// oneConn is a listener that returns one connection.
type oneConn struct {
	net.Listener
	conn net.Conn
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return &net.TCPAddr{} }

func (l *oneConn) Accept() (nc net.Conn, err error) {
	if nc, l.conn = l.conn, nil; nc == nil {
		return nil, net.ErrClosed
	}
	return nc, nil
}

// heldConn collects what is written to it while held is set.
type heldConn struct {
	net.Conn
	held *bytes.Buffer
}

func (h *heldConn) Write(b []byte) (int, error) {
	if h.held != nil {
		return h.held.Write(b)
	}
	return h.Conn.Write(b)
}

// link is a connection in a synctest bubble. A polled one uses TCP, and the test does the work of the poller's loop.
// Any other uses a pipe.
type link struct {
	*conn
	client net.Conn  // carries MQTT
	raw    *heldConn // the client's end below TLS and WebSocket
}

func timeoutServer(t *testing.T) *Server {
	s := &Server{config: Default(), metrics: newMeters(), devices: &device.Registry{}, ctx: t.Context()}
	s.refusals = rejected.New(slog.New(slog.DiscardHandler))
	return s
}

func tcpPair(t *testing.T) (client, server net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer func() { _ = l.Close() }()
	small := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		return raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 4096) })
	}}
	client, err = small.Dial("tcp", l.Addr().String())
	check(t, err)
	server, err = l.Accept()
	check(t, err)
	return client, server
}

func accepting(t *testing.T, nc net.Conn, secure bool) net.Listener {
	l := listener.NewLimiter(1, nil).Listener(&oneConn{conn: nc}, secure)
	if secure {
		return tlsListener{l, selfSigned(t)}
	}
	return l
}

func newLink(t *testing.T, kind string) *link {
	client, nc := net.Pipe()
	if strings.Contains(kind, "polled") {
		client, nc = tcpPair(t)
	}
	s, k := timeoutServer(t), &link{raw: &heldConn{Conn: client}}
	k.client = k.raw
	nc, err := accepting(t, nc, strings.Contains(kind, "tls")).Accept()
	check(t, err)
	if secure, ok := nc.(*tls.Conn); ok {
		ours := tls.Client(k.raw, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
		done := make(chan error)
		go func() { done <- ours.Handshake() }()
		check(t, errors.Join(secure.Handshake(), <-done))
		k.client = ours
	}
	listener.Secured(nc)
	tuneTCP(nc)
	if strings.Contains(kind, "websocket") {
		k.client, nc = upgrade(t, k.client, nc)
	}
	k.conn = newConn(s, nc)
	if strings.Contains(kind, "polled") {
		s.poller, err = newPoller()
		check(t, err)
		t.Cleanup(s.poller.close)
	}
	t.Cleanup(func() {
		_ = client.Close()
		k.w.Lock()
		k.w.deaf = true
		k.closeSocketLocked()
		k.w.Unlock()
		k.close()
	})
	return k
}

func upgrade(t *testing.T, client, server net.Conn) (net.Conn, net.Conn) {
	upgraded := make(chan *websocket.Conn, 1)
	go func() {
		_ = http.Serve(&oneConn{conn: server}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ws, _ := (&websocket.Upgrader{}).Upgrade(w, r, nil) // the client reports a failure
			upgraded <- ws
		}))
	}()
	dialer := websocket.Dialer{NetDial: func(_, _ string) (net.Conn, error) { return client, nil }}
	ws, _, err := dialer.Dial("ws://gateway", nil)
	check(t, err)
	return &webSocket{Conn: ws}, &webSocket{Conn: <-upgraded}
}

// encoded returns the bytes on the wire for b.
func (k *link) encoded(t *testing.T, b []byte) []byte {
	k.raw.held = &bytes.Buffer{}
	defer func() { k.raw.held = nil }()
	_, err := k.client.Write(b)
	check(t, err)
	return k.raw.held.Bytes()
}

var (
	pipeKinds = []string{"tcp", "tls", "websocket", "websocket tls"}
	allKinds  = append([]string{"polled tcp", "polled tls"}, pipeKinds...)
)

func forKinds(t *testing.T, kinds []string, test func(*testing.T, *link)) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newLink(t, kind)) }) })
	}
}

func wantRefusal(t *testing.T, s *Server, want string) {
	t.Helper()
	if n, last := s.refusals.Latest(); n != 1 || !strings.HasSuffix(last, "): "+want) {
		t.Errorf("got %d refusals, the last %q, want one with %q", n, last, want)
	}
}

func wantKeepAliveTimeout(t *testing.T, err error) {
	t.Helper()
	if why := (*stop)(nil); !errors.As(err, &why) || why.code != packets.ErrKeepAliveTimeout {
		t.Errorf("got %v, want a keep-alive timeout", err)
	}
}

func TestKeepAliveCountsPartialRecords(t *testing.T) {
	forKinds(t, allKinds, func(t *testing.T, k *link) {
		k.idle = 15 * time.Second
		packet, _ := appendPublish(nil, &outgoing{topic: "t", payload: make([]byte, 2000)}, 4, 0)
		wire, ended := k.encoded(t, packet), make(chan error, 1)
		if k.poll(); k.sock == nil {
			go func() { ended <- k.listen(); _ = k.raw.Close() }()
		}
		for i := range 10 {
			_, err := k.raw.Write(wire[i*100:][:100])
			check(t, err)
			if k.sock != nil {
				for n := 0; n < 1; { // a signal can interrupt the wait
					n, _ = unix.Poll([]unix.PollFd{{Fd: int32(k.sock.fd), Events: unix.POLLIN}}, -1)
				}
				check(t, k.receive())
			}
			time.Sleep(k.idle - time.Second)
			if synctest.Wait(); k.sock != nil {
				check(t, k.receive())
			}
			if len(ended) > 0 {
				t.Fatalf("disconnected after part %d: %v", i, <-ended)
			}
		}
		time.Sleep(time.Second)
		if synctest.Wait(); k.sock != nil {
			ended <- k.receive()
		}
		if len(ended) == 0 {
			t.Fatal("a silent client is still connected")
		}
		wantKeepAliveTimeout(t, <-ended)
	})
}

func TestKeepAliveIgnoresWebSocketPings(t *testing.T) {
	forKinds(t, []string{"websocket", "websocket tls"}, func(t *testing.T, k *link) {
		k.idle = 15 * time.Second
		began := time.Now()
		go func() { _, _ = io.Copy(io.Discard, k.raw) }()
		go func() {
			for _, kind := range []int{websocket.PingMessage, websocket.PongMessage} {
				time.Sleep(5 * time.Second)
				_ = k.client.(*webSocket).WriteControl(kind, nil, time.Time{})
			}
		}()
		wantKeepAliveTimeout(t, k.listen())
		if got := time.Since(began); got != k.idle {
			t.Errorf("disconnected after %v, want %v", got, k.idle)
		}
	})
}

func TestConnectTimeoutIsNotRenewed(t *testing.T) {
	forKinds(t, pipeKinds, func(t *testing.T, k *link) {
		wire, began := k.encoded(t, append([]byte{packets.Connect << 4, 100}, make([]byte, 100)...)), time.Now()
		go func() {
			for i := range 3 {
				time.Sleep(3 * time.Second)
				_, _ = k.raw.Write(wire[i*10:][:10])
			}
		}()
		k.explain(k.hello())
		if got := time.Since(began); got != 10*time.Second {
			t.Errorf("disconnected after %v, want 10s", got)
		}
		wantRefusal(t, k.server, "the client did not send a complete CONNECT packet within mqtt.connectTimeout (10s)")
	})
}

func TestHandshakeTimeoutIsNamed(t *testing.T) {
	for _, web := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			client, nc := net.Pipe()
			s, l := timeoutServer(t), accepting(t, nc, true)
			if web {
				_ = newWebServer(s, l).http.Serve(l)
				_, _ = io.Copy(io.Discard, client) // until the server closes
			} else {
				nc, err := l.Accept()
				check(t, err)
				c := newConn(s, nc)
				c.explain(c.hello())
			}
			wantRefusal(t, s, "the TLS handshake did not complete within mqtt.connectTimeout (10s)")
		})
	}
}

func TestWriteTimeoutIsRenewedOnProgress(t *testing.T) {
	forKinds(t, allKinds, func(t *testing.T, k *link) {
		k.poll()
		timeout := k.server.config.WriteTimeout
		k.publish(&outbound{msg: &message{Topic: "t", Payload: make([]byte, 1<<20)}}, false, true)
		closedAfter := func(d time.Duration) bool {
			time.Sleep(d)
			synctest.Wait()
			return k.ctx.Err() != nil
		}
		acked := func() uint64 {
			if k.sock == nil {
				return 0
			}
			return listener.BytesAcked(k.sock.fd)
		}
		for i := range 5 {
			if closedAfter(timeout - time.Second) {
				t.Fatalf("disconnected after %d reads", i)
			}
			// Too little for the socket to become writable, or to complete a TLS record on a pipe.
			for before, more := acked(), true; more; more = k.sock != nil && acked() == before {
				_, err := k.raw.Read(make([]byte, 100))
				check(t, err)
			}
		}
		// A late TCP acknowledgement can renew the timeout, but a pipe is exact.
		for i := 0; !closedAfter(timeout + timeout/10); i++ {
			if k.sock == nil || i == 5 {
				t.Fatal("a client that reads nothing is still connected")
			}
		}
		wantRefusal(t, k.server, "the client read nothing for mqtt.writeTimeout (20s)")
	})
}

package mqtt

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"sluice/edge/device"
	"sluice/edge/listener"
	"sluice/edge/rejected"
)

func TestTLSTransportKeepsWhatTheSocketDoesNotTake(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = unix.Close(fds[0]), unix.Close(fds[1]) })
	transport := &tlsTransport{sock: &socket{fd: fds[0]}}
	var want, got []byte
	for i := 0; err == nil; i++ {
		var n int
		record := bytes.Repeat([]byte{byte(i)}, 1000)
		n, err = transport.Write(record)
		want = append(want, record[:n]...)
	}
	if unsent := len(transport.mu.unsent); !errors.Is(err, errUnsent) || unsent > unsentBytesMax+1000 {
		t.Fatalf("got %v with %d unsent bytes, want %v", err, unsent, errUnsent)
	}
	for buf := make([]byte, 4096); len(got) < len(want); {
		n, err := receive(fds[1], buf)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, buf[:n]...)
		if _, err := transport.flush(); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(got, want) {
		t.Error("the bytes read differ from those written")
	}
}

func selfSigned(t *testing.T) *tls.Config {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	check(t, err)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, public, key)
	check(t, err)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// polledTLS returns both ends of a TLS connection, with the server's end polled.
func polledTLS(t *testing.T) (*conn, *tls.Conn) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	config := selfSigned(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer func() { _ = l.Close() }()
	tcp, err := net.Dial("tcp", l.Addr().String())
	must(err)
	t.Cleanup(func() { _ = tcp.Close() })
	must(tcp.SetDeadline(time.Now().Add(time.Minute)))
	client := tls.Client(tcp, &tls.Config{InsecureSkipVerify: true})
	go func() { _ = client.Handshake() }() // the server's end reports a failure
	nc, err := tlsListener{listener.NewLimiter(1, nil).Listener(l, false), config}.Accept()
	must(err)
	must(nc.(*tls.Conn).Handshake())
	tuneTCP(nc)

	s := &Server{config: Default(), metrics: newMeters(), devices: &device.Registry{}, ctx: t.Context()}
	s.refusals = rejected.New(slog.New(slog.DiscardHandler))
	s.poller, err = newPoller()
	must(err)
	s.poller.start()
	c := newConn(s, nc)
	s.conns.Add(1)
	if c.poll(); c.sock == nil {
		t.Fatal("the connection is not polled")
	}
	t.Cleanup(func() {
		s.stopping.Store(true)
		c.close()
		s.conns.Wait()
		s.reapers.Wait()
		s.poller.close()
	})
	c.attend()
	return c, client
}

// The reader answers pings while the writer is behind with messages, and both use the same TLS connection.
func TestPolledTLSReadsAndWritesAtOnce(t *testing.T) {
	c, client := polledTLS(t)
	const rounds = 200
	o := &outbound{msg: &message{Topic: "t", Payload: bytes.Repeat([]byte{'x'}, 10_000)}}
	for range rounds {
		if _, err := client.Write([]byte{0xC0, 0}); err != nil {
			t.Fatal(err)
		}
		c.publish(o, false, false)
	}
	published, _ := appendPublish(nil, &outgoing{topic: "t", payload: o.msg.Payload}, 4, 0)
	pingResponse := []byte{0xD0, 0}
	got := make([]byte, rounds*(len(published)+len(pingResponse)))
	if _, err := io.ReadFull(client, got); err != nil {
		t.Fatal(err)
	}
	if m, p := bytes.Count(got, published), bytes.Count(got, pingResponse); m != rounds || p != rounds {
		t.Errorf("got %d messages and %d ping responses, want %d of each", m, p, rounds)
	}
}

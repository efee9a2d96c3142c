package kafka

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"
)

// Clients that begin a handshake and go no further take nobody's place.
func TestHandshakesThatStandStill(t *testing.T) {
	cert, pool := certificate(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(Options{Versions: testTable(), Handler: HandlerFunc(func(context.Context, *Request) Reply { return nil })})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- s.Run(ctx, Listener{Name: "CLIENTS", Listener: l, TLS: &tls.Config{Certificates: []tls.Certificate{cert}}})
	}()
	for range 3 * cap(s.handshakes) {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		still := tls.Client(deafConn{c}, &tls.Config{RootCAs: pool, ServerName: "broker"})
		if err := still.Handshake(); err == nil {
			t.Fatal("a client that hears nothing has made its handshake")
		}
		if _, err := io.ReadFull(c, make([]byte, 5)); err != nil { // the server's answer: it has worked for this client
			t.Fatal(err)
		}
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: 20 * time.Second}, Config: &tls.Config{RootCAs: pool, ServerName: "broker"}}
	c, err := dialer.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	cancel()
	<-done
	if n := len(s.handshakes); n != 0 {
		t.Errorf("%d places are taken after all have gone", n)
	}
}

// deafConn sends and hears nothing.
type deafConn struct{ net.Conn }

func (deafConn) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }

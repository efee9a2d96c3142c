package listener

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice/edge/internal/proxy"
)

// from is a connection that comes from an address.
type from struct {
	net.Conn
	host string
}

func (f from) RemoteAddr() net.Addr { return address(f.host + ":4000") }

// incoming hands out connections as a listener does.
type incoming struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (i incoming) Accept() (net.Conn, error) {
	select {
	case c := <-i.conns:
		return c, nil
	case <-i.closed:
		return nil, net.ErrClosed
	}
}
func (i incoming) Close() error   { close(i.closed); return nil }
func (i incoming) Addr() net.Addr { return address("") }

func TestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var evicted []string
		l := NewLimiter(1, func(a net.Addr) { evicted = append(evicted, Host(a)) })
		in := incoming{make(chan net.Conn), make(chan struct{})}
		listener := l.Listener(in, false)
		accepted := make(chan net.Conn, 2*unauthenticatedMin)
		var accepting sync.WaitGroup
		accepting.Go(func() {
			for {
				c, err := listener.Accept()
				if err != nil {
					return
				}
				accepted <- c
			}
		})
		connect := func(host string) {
			client, server := net.Pipe()
			t.Cleanup(func() { client.Close() })
			in.conns <- from{server, host}
		}
		var conns []net.Conn
		for range unauthenticatedMin {
			connect("flood")
			conns = append(conns, <-accepted)
			time.Sleep(time.Microsecond) // so that one is the oldest
		}
		began := time.Now()
		connect("flood")
		synctest.Wait()
		if len(accepted) > 0 || l.Unauthenticated() != unauthenticatedMin {
			t.Fatal("there are more than may be")
		}
		conns = append(conns, <-accepted)
		if waited := time.Since(began); waited != unauthenticatedGrace-unauthenticatedMin*time.Microsecond || len(evicted) != 1 {
			t.Errorf("the next one waited %v, evicted %q", waited, evicted)
		}
		if _, err := conns[0].Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the oldest one: %v", err)
		}
		began = time.Now()
		connect("device")
		device := <-accepted
		if time.Since(began) > 0 {
			t.Error("a device waits for a flood from elsewhere")
		}
		connect("flood")
		synctest.Wait()
		LoggedIn(device)
		conns = append(conns, <-accepted)
		if time.Since(began) > 0 || l.Unauthenticated() != unauthenticatedMin {
			t.Error("who has logged in takes a place")
		}
		connect("flood")
		synctest.Wait()
		listener.Close() // while one waits
		accepting.Wait()
		for _, c := range append(conns, device) {
			c.Close()
		}
		if l.Unauthenticated() != 0 || len(l.mu.hosts) != 0 {
			t.Errorf("%d are left", l.Unauthenticated())
		}
	})
}

// Host is an address without its port.
func Host(a net.Addr) string { return hostOf(a) }

func serverConfig(t *testing.T) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
}

// Many do their handshakes at once, some wrongly, and some break off. All processors are free afterwards.
func TestHandshakesGiveTheirProcessorsBack(t *testing.T) {
	l := NewLimiter(10_000, func(net.Addr) {})
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	secure := tls.NewListener(l.Listener(inner, true), serverConfig(t))
	defer secure.Close()
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := secure.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer c.Close()
				c.SetReadDeadline(time.Now().Add(time.Minute))
				b := make([]byte, 5)
				if _, err := io.ReadFull(c, b); err != nil {
					return
				}
				Secured(c)
				LoggedIn(c)
				c.Write(b)
			})
		}
	})
	var clients sync.WaitGroup
	for i := range 60 {
		clients.Go(func() {
			c, err := net.Dial("tcp", inner.Addr().String())
			if err != nil {
				t.Error(err)
				return
			}
			defer c.Close()
			switch i % 4 {
			case 0:
				c.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
				io.Copy(io.Discard, c)
				return
			case 1:
				c.Write([]byte{22, 3, 1, 1, 0, 1})
				return
			}
			s := tls.Client(c, &tls.Config{InsecureSkipVerify: true})
			answer := make([]byte, 5)
			if _, err := s.Write([]byte("hello")); err != nil {
				t.Error(err)
			}
			if _, err := io.ReadFull(s, answer); err != nil || string(answer) != "hello" {
				t.Errorf("%q, %v", answer, err)
			}
		})
	}
	clients.Wait()
	secure.Close()
	all.Wait()
	if len(handshakes) != 0 || l.Unauthenticated() != 0 {
		t.Errorf("%d processors are taken, %d clients are left", len(handshakes), l.Unauthenticated())
	}
}

func TestHandshakesAreBounded(t *testing.T) {
	l := NewLimiter(1, func(net.Addr) {})
	client, server := net.Pipe()
	in := incoming{make(chan net.Conn, 1), make(chan struct{})}
	in.conns <- from{server, "a"}
	c, err := l.Listener(in, true).Accept()
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		io.Copy(client, bytes.NewReader(make([]byte, 2*handshakeBytesMax)))
		client.Close()
	}()
	if n, err := io.Copy(io.Discard, c); !errors.Is(err, errHandshakeBytes) || n > handshakeBytesMax {
		t.Errorf("%d bytes, %v", n, err)
	}
	c.Close()
}

// A balancer disconnects all devices if its check is late, and they then cause the next queue of handshakes.
func TestHealthCheckDoesNotWaitForOtherHandshakes(t *testing.T) {
	for range cap(handshakes) {
		handshakes <- struct{}{}
		defer func() { <-handshakes }()
	}
	const v2 = "\r\n\r\n\x00\r\nQUIT\n"
	for header, want := range map[string]error{
		v2 + "\x20\x00\x00\x00":                        nil, // LOCAL
		"PROXY TCP4 192.0.2.7 192.0.2.1 4000 8883\r\n": os.ErrDeadlineExceeded,
	} {
		in := incoming{make(chan net.Conn, 1), make(chan struct{})}
		balancers := proxy.New(proxy.Config{From: []string{"10.0.0.5"}}, nil)
		l := NewLimiter(1, func(net.Addr) {}).Listener(balancers.Require(in), true)
		client, server := net.Pipe()
		in.conns <- from{withoutDeadline{server}, "10.0.0.5"}
		go func() { _, _ = io.WriteString(client, header+"hello") }()
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now()) // so a wait for a processor fails at once
		if _, err := c.Read(make([]byte, 5)); !errors.Is(err, want) {
			t.Errorf("after %q, a read returns %v, want %v", header, err, want)
		}
		if err := errors.Join(c.Close(), l.Close()); err != nil {
			t.Error(err)
		}
	}
}

type withoutDeadline struct{ net.Conn }

func (withoutDeadline) SetReadDeadline(time.Time) error { return nil }

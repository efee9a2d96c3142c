package machine

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// simulate replaces the network with one connection, and returns the server's end.
func simulate(t *testing.T) net.Conn {
	client, server := net.Pipe()
	Dial = func(context.Context, string, string) (net.Conn, error) { return client, nil }
	t.Cleanup(func() { Dial = nil })
	return server
}

func TestSimulatedHandshakeNamesTheServer(t *testing.T) {
	for configured, want := range map[string]string{"": "core.test", "other.test": "other.test"} {
		names := make(chan string, 1)
		server := tls.Server(simulate(t), &tls.Config{
			GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				names <- hello.ServerName
				return nil, errors.New("rejected")
			},
		})
		go func() {
			defer close(names)
			_ = server.HandshakeContext(t.Context()) // the client gets the error
		}()
		config := &tls.Config{ServerName: configured}
		_, err := Dialer(0, config)(t.Context(), "tcp", "core.test:9094")
		if err == nil {
			t.Fatal("a rejected handshake gave a connection")
		}
		got := <-names
		if got != want {
			t.Errorf("got the server name %q, want %q", got, want)
		}
		if config.ServerName != configured {
			t.Errorf("the caller's configuration now names %q", config.ServerName)
		}
	}
}

func TestSimulatedTimeoutIncludesTheHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		simulate(t)
		start := time.Now()
		_, err := Dialer(time.Minute, &tls.Config{})(t.Context(), "tcp", "core.test:9094")
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("got %v after %v, want a timeout after a minute", err, time.Since(start))
		}
	})
}

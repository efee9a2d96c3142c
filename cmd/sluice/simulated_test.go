package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/valyala/fasthttp"

	"sluice/cmd/internal/machine"
	"sluice/cmd/internal/sim/simnet"
)

// testDialer connects a client over the simulated network, if there is one.
func testDialer() kgo.Opt { return kgo.Dialer(machine.Dial) }

// serveHTTP starts a server for the rest of the test, on the simulated network if there is one.
func serveHTTP(t *testing.T, handler http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(handler)
	if machine.Simulated() {
		_ = server.Listener.Close() // it has never served
		l, err := machine.Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server.Listener = l
	}
	server.Start()
	t.Cleanup(server.Close)
	return server
}

// useHost makes a simulated host the machine's network.
func useHost(t *testing.T, host *simnet.Host) {
	machine.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := host.Dial(ctx, network, addr)
		if op, ok := errors.AsType[*net.OpError](err); ok { // commands print the address, which package net adds
			to, _ := netip.ParseAddrPort(addr)
			op.Addr = net.TCPAddrFromAddrPort(to)
		}
		return conn, err
	}
	machine.Listen = func(addr string) (net.Listener, error) {
		_, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		if port == "0" {
			port = freePort(t) // whatever uses the real network finds no other program there
		}
		return host.Listen(net.JoinHostPort(host.IP(), port))
	}
}

// runSimulated runs a subtest in a simulation of its own.
func runSimulated(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { simulated(t, test) })
}

// simulated runs a test on a simulated clock and network, where timeouts take no time, however busy the machine is.
// Nodes, gateways, bridges, connectors and commands start as in any other test. The test's own clients and servers
// need testDialer, machine.Dial or serveHTTP. For subtests, use runSimulated instead.
//
// These use the real network, and so cannot be tested here: a bridge's logins with users of the cluster, its client of
// the schema registry, SMTP, firmware-sim, and doctor's check of the ports. Time also stands still while a goroutine
// waits for a mutex, so a test hangs if franz-go commits offsets while it joins a group, as for a bridge's alert rules.
func simulated(t *testing.T, test func(*testing.T)) {
	// The race detector can crash when timers of one bubble fire on two CPUs at once (golang/go#78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	_ = new(fasthttp.ResponseHeader).String() // starts the library's clock, which never stops
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // files and the start of the process have real times
		network := simnet.New(simnet.Options{Latency: func(simnet.Write) time.Duration { return 100 * time.Microsecond }})
		ctx, stop := context.WithCancel(context.Background())
		go network.Run(ctx)
		host := network.Host("127.0.0.1")
		useHost(t, host)
		web := http.DefaultTransport
		http.DefaultTransport = &http.Transport{DialContext: host.Dial, DisableKeepAlives: true}
		t.Cleanup(func() {
			host.CloseAll()
			time.Sleep(time.Minute) // the cleaners of HTTP clients and servers end only when they wake
			stop()
			time.Sleep(time.Second)
			machine.Dial = nil
			machine.Listen = nil
			http.DefaultTransport = web
		})
		test(t)
	})
}

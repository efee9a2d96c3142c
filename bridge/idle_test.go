package bridge

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"sluice/bridge/stream"
	"sluice/core/systopic"
)

// traffic counts the open connections of a bridge, and its requests.
type traffic struct{ open, requests atomic.Int64 }

type countedConn struct {
	net.Conn
	*traffic
	closed sync.Once
}

func (c *countedConn) Write(b []byte) (int, error) {
	c.requests.Add(1)
	return c.Conn.Write(b)
}

func (c *countedConn) Close() error {
	c.closed.Do(func() { c.open.Add(-1) })
	return c.Conn.Close()
}

// closingListener fails with the error of a real listener that was closed.
type closingListener struct{ net.Listener }

func (l closingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return conn, nil
}

// A component that polls with a client of its own adds at least four connections to three nodes.
func TestIdleBridgeKeepsFewConnections(t *testing.T) {
	const connectionsMax, requestsPerMinuteMax = 12, 700
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			if t.Helper(); err != nil {
				t.Fatal(err)
			}
		}
		var network kfake.VirtualNetwork
		cluster, err := kfake.NewCluster(kfake.Ports(9092, 9093, 9094), kfake.ListenFn(network.Listen),
			kfake.SeedTopics(1, "mqtt", stream.AlertTopic, systopic.Gateways, systopic.Inventory, systopic.Documents))
		must(err)
		defer cluster.Close()
		// Like a core without metrics subscriptions. kfake would have the clients push metrics twice a minute.
		cluster.ControlKey(kmsg.GetTelemetrySubscriptions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			response := r.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
			response.PushIntervalMillis = 300_000
			return response, nil, true
		})

		var seen traffic
		config, o := DefaultConfig(), Options{}
		config.Core = cluster.ListenAddrs()[:1]
		o.Machine.Listen = func(addr string) (net.Listener, error) {
			l, err := network.Listen("tcp", addr)
			return closingListener{l}, err
		}
		o.Machine.Dial = func(ctx context.Context, kind, addr string) (net.Conn, error) {
			conn, err := network.DialContext(ctx, kind, addr)
			if err != nil {
				return nil, err
			}
			seen.open.Add(1)
			return &countedConn{Conn: conn, traffic: &seen}, nil
		}
		b, err := Open(config, o)
		must(err)
		must(b.Listen())
		ctx, stop := context.WithCancel(t.Context())
		var running errgroup.Group
		for _, c := range b.Components() {
			running.Go(func() error { return c.Run(ctx) })
		}

		time.Sleep(70 * time.Second) // the clients close the connections that only their start has used
		before := seen.requests.Load()
		time.Sleep(time.Minute)
		synctest.Wait()
		if n := seen.open.Load(); n > connectionsMax {
			t.Errorf("%d connections are open, want at most %d", n, connectionsMax)
		}
		if n := seen.requests.Load() - before; n > requestsPerMinuteMax {
			t.Errorf("%d requests in a minute, want at most %d", n, requestsPerMinuteMax)
		}
		if err := b.health(); err != nil || b.edited.Ready() != nil || b.devices.Loading() {
			t.Errorf("the bridge has not loaded its topics: health is %v", err)
		}

		stop()
		must(running.Wait())
		time.Sleep(time.Minute) // the HTTP server's cleaner ends only when it wakes
		if n := seen.open.Load(); n != 0 {
			t.Errorf("%d connections are open after the stop", n)
		}
	})
}

package fleet

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

type reportingHost struct{ Host }

func (reportingHost) Report() Report                       { return Report{Name: "gw"} }
func (reportingHost) ObserveTime(time.Time, time.Duration) {}

// The cluster keeps the producer's timestamps, so it offers no time.
func TestAwaitTimeEndsTheBackoffAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster, err := kfake.NewCluster(kfake.ListenFn(network.Listen), kfake.Ports(9092), kfake.NumBrokers(1),
			kfake.SeedTopics(1, "reports"))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		var linked atomic.Bool
		dial := func(ctx context.Context, kind, address string) (net.Conn, error) {
			if !linked.Load() {
				return nil, net.ErrClosed
			}
			return network.DialContext(ctx, kind, address)
		}
		a := NewAgent("gw", "id", reportingHost{}, nil, AgentSettings{
			Brokers: cluster.ListenAddrs(), Options: []kgo.Opt{kgo.Dialer(dial)},
			Report: ReportConfig{Topic: "reports", Interval: time.Hour},
		}, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { _ = a.Run(ctx) })
		await := func() error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			return a.AwaitTime(ctx)
		}
		time.Sleep(3 * time.Hour)
		if await() == nil {
			t.Error("AwaitTime returned without a link")
		}
		time.Sleep(time.Minute)
		linked.Store(true)
		if err := await(); err != nil || a.Status().Sent != 1 {
			t.Errorf("%d reports were sent: %v", a.Status().Sent, err)
		}
	})
}

func TestAwaitTimeWithoutReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := NewAgent("gw", "id", nil, nil, AgentSettings{}, nil).AwaitTime(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

package fleet

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

type countingHost struct {
	reportingHost
	atomic.Int64
}

func (h *countingHost) Accepted() int64 { return h.Load() }

func TestOneReportWhenMessagesStop(t *testing.T) {
	for _, pace := range []time.Duration{10 * time.Second, 2 * time.Minute, 10 * time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			var network kfake.VirtualNetwork
			cluster := kfake.MustCluster(kfake.ListenFn(network.Listen), kfake.Ports(9092), kfake.NumBrokers(1),
				kfake.SeedTopics(1, "reports"))
			defer cluster.Close()
			host := &countingHost{}
			a := NewAgent("gw", "id", host, nil, AgentSettings{
				Brokers: cluster.ListenAddrs(), Options: []kgo.Opt{kgo.Dialer(network.DialContext)},
				Report: ReportConfig{Topic: "reports", Interval: 15 * time.Minute},
			}, slog.New(slog.DiscardHandler))
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { _ = a.Run(ctx) })
			reportsDuring := func(d time.Duration, sending bool) int64 {
				before := a.Status().Sent
				for range d / pace {
					if time.Sleep(pace); sending {
						host.Add(1)
					}
				}
				return a.Status().Sent - before
			}
			reportsDuring(30*time.Minute, true)
			steady := reportsDuring(time.Hour, true)
			inWindow, later := reportsDuring(max(2*pace, time.Minute), false), reportsDuring(time.Hour, false)
			cancel()
			running.Wait()
			if steady != 0 || inWindow != 1 || later != 0 || a.last.Idle == 0 {
				t.Errorf("every %v: %d reports while messages arrive, %d in the shortest window after the last, "+
					"and %d later; the last is %+v", pace, steady, inWindow, later, a.last)
			}
		})
	}
}

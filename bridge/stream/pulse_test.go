package stream

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/position"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/devicelist"
)

// slowResolver makes each record take 50 ms, as on a bridge that is short of CPU.
type slowResolver struct{}

func (slowResolver) Await(context.Context) error { return nil }

func (slowResolver) Resolve(*payload.Message, *devicelist.List, *decode.Result) {
	time.Sleep(50 * time.Millisecond)
}

func TestASlowBridgeFallsBehindAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
			kfake.SeedTopics(1, "readings"))
		must(t, err)
		t.Cleanup(c.Close)
		options := []kgo.Opt{kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.ListenAddrs()...))...)
		must(t, err)
		defer client.Close()
		records := make([]*kgo.Record, 1200)
		for i := range records {
			records[i] = &kgo.Record{Topic: "readings", Key: fmt.Append(nil, "city/z/t/", i), Value: fmt.Append(nil, i)}
		}
		must(t, client.ProduceSync(t.Context(), records...).FirstErr())
		s, _ := run(t, Options{
			Brokers: c.ListenAddrs(), KgoOptions: options, Mappings: (*decode.Source)(nil).WithResolver(slowResolver{}),
			Rules: []Rule{{Name: "hot", Topic: "readings", By: "device", Function: "last", Above: new(1198.5)}},
		})
		time.Sleep(45 * time.Second)
		if now := s.Status(); len(now.Topics) != 1 || now.Topics[0].LagSeconds < 30 || now.Topics[0].Readings < 600 ||
			now.LastError != "" || s.Health() != nil {
			t.Errorf("while it is behind: %+v, %v", now, s.Health())
		}
		time.Sleep(time.Minute)
		if now := s.Status(); now.Firing != 1 || now.Topics[0].LagSeconds != 0 || now.Topics[0].Readings != 1200 {
			t.Errorf("afterwards: %+v", now)
		}
	})
}

func TestASlowProcessIsNotSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pulse
		ctx, stop := context.WithCancel(t.Context())
		go p.run(ctx)
		turn := time.Now()
		time.Sleep(10 * sessionTimeout)
		if p.stoppedSince(turn) {
			t.Error("a long turn counts as a suspension")
		}
		stop() // as if the process stood still
		time.Sleep(sessionTimeout + time.Second)
		if !p.stoppedSince(turn) {
			t.Error("the suspension is not noticed")
		}
		if p.stoppedSince(time.Now()) {
			t.Error("the suspension also ends the next turn")
		}
	})
}

// A partition that seems stalled lets the time advance, and all devices with records in its backlog become silent.
func TestALongTurnIsNoStalledPartition(t *testing.T) {
	stream, err := Open(Options{Brokers: cluster(t)})
	must(t, err)
	defer stream.client.Close()
	s := source{s: stream, topic: "readings", positions: map[int32]*position.Position{}, merge: NewMerger()}
	defer s.close()
	_, err = s.connect(t.Context())
	must(t, err)
	s.asOf = time.Now().Add(-time.Minute) // the last poll, which has left a backlog
	s.merge.parts[0].end, s.merge.parts[0].came = 100, s.asOf
	if must(t, s.poll(t.Context())); s.merge.CaughtUp(s.asOf) {
		t.Error("the partition is not waited for")
	}
	if !s.merge.CaughtUp(s.asOf.Add(waitMax)) {
		t.Error("a stalled partition is waited for")
	}
}

package files

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
)

// pipeline is a topic with two partitions, and a location for the processes of one connector.
type pipeline struct {
	*testing.T
	brokers []string
	client  *kgo.Client
	reader  *PartitionedSink
	sent    []float64
}

func newPipeline(t *testing.T) *pipeline {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "mqtt"))
	noError(t, err)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	noError(t, err)
	t.Cleanup(client.Close)
	return &pipeline{T: t, brokers: cluster.ListenAddrs(), client: client, reader: openDirectory(t, Options{})}
}

func (p *pipeline) produce(n int) {
	for i := range int32(n) {
		p.sent = append(p.sent, float64(len(p.sent)))
		noError(p, p.client.ProduceSync(p.Context(), &kgo.Record{Topic: "mqtt", Partition: i % 2,
			Key: []byte("city/north/level/7"), Value: fmt.Append(nil, len(p.sent)-1)}).FirstErr())
	}
}

// steeredSink is a sink whose flushes the test triggers and fails.
type steeredSink struct {
	*PartitionedSink
	full     atomic.Bool
	failures atomic.Int32
}

func (s *steeredSink) Buffer(rows []connect.Row) (bool, error) {
	_, err := s.PartitionedSink.Buffer(rows)
	return s.full.Load(), err
}

func (s *steeredSink) Flush(ctx context.Context, moves []connect.Move) error {
	if s.failures.Add(-1) >= 0 {
		s.Close()
		return errors.New("down")
	}
	return s.PartitionedSink.Flush(ctx, moves)
}

type process struct {
	sink   *steeredSink
	runner *connect.Runner
	stop   func()
}

func (p process) status() connect.Status { return p.runner.Status().([]connect.Status)[0] }

// run starts a process, and lets it flush n new records. After that it flushes only when it must.
func (p *pipeline) run(n int) process {
	partitioned, err := NewPartitioned(p.reader.o)
	noError(p, err)
	sink := &steeredSink{PartitionedSink: partitioned}
	sink.full.Store(true)
	runner := connect.Open(connect.Options{Brokers: p.brokers,
		KgoOptions: []kgo.Opt{kgo.HeartbeatInterval(100 * time.Millisecond), kgo.FetchMinBytes(1)},
		Connectors: []connect.Connector{{Name: "lake", Topics: []string{"mqtt"}, Sink: sink}}})
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = runner.Run(ctx) }) // it returns nil
	started := process{sink, runner, func() { cancel(); running.Wait() }}
	p.Cleanup(started.stop)
	p.produce(n)
	p.await("the first flush", func() bool { return started.status().Written == int64(n) })
	sink.full.Store(false)
	return started
}

func (p *pipeline) await(what string, done func() bool) {
	p.Helper()
	for tick, timeout := time.Tick(10*time.Millisecond), time.After(time.Minute); !done(); {
		select {
		case <-tick:
		case <-timeout:
			p.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (p *pipeline) committed() (sum int64) {
	offsets, err := kadm.NewClient(p.client).FetchOffsets(p.Context(), "connect-lake")
	noError(p, err)
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

func TestShutdownFlushes(t *testing.T) {
	p := newPipeline(t)
	one := p.run(2)
	p.produce(6)
	p.await("buffered records", func() bool { return one.status().Buffered == 6 })
	if s := one.status(); s.Written != 2 || p.committed() > 2 || len(visible(t, p.reader)) != 2 {
		t.Errorf("buffered records count as written: %+v, and %d are committed", s, p.committed())
	}
	one.stop()
	if s := one.status(); s.Written != 8 || s.Buffered != 0 || p.committed() != 8 {
		t.Errorf("after the shutdown: %+v, and %d are committed", s, p.committed())
	}
	wantVisible(t, p.reader, p.sent...)
}

// The flush before a rebalance succeeds, or fails and loses the records of the partition that the process keeps.
func TestRebalance(t *testing.T) {
	for failures := range int32(2) {
		t.Run(fmt.Sprint(failures, " failures"), func(t *testing.T) {
			p := newPipeline(t)
			one := p.run(2)
			p.produce(6)
			p.await("buffered records", func() bool { return one.status().Buffered == 6 })
			one.sink.failures.Store(failures)
			two := p.run(0)
			p.await("a flush", func() bool { return one.sink.failures.Load() < failures })
			p.produce(6)
			p.await("all records", func() bool {
				a, b := one.status(), two.status()
				return a.Written+a.Buffered+b.Written+b.Buffered >= 14
			})
			one.stop()
			two.stop()
			if got := visible(t, p.reader); !slices.Equal(got, p.sent) {
				t.Errorf("readers find %v, want %v", got, p.sent)
			}
		})
	}
}

package uplink

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/record"
	"sluice/core/vfs"
	"sluice/core/wait"
)

// addAt appends one batch whose records have these times, which are their values, too.
func (b *buffer) addAt(topic string, times ...time.Time) {
	b.t.Helper()
	builder := record.NewBuilder(record.BuilderOptions{})
	for _, at := range times {
		builder.Add(at.UnixMilli(), []byte("k"), strconv.AppendInt(nil, at.UnixMilli(), 10), []record.Header{{Key: HeaderTo, Value: []byte(topic)}})
	}
	if _, err := b.log.Append(builder.Build(nil), 0); err != nil {
		b.t.Fatal(err)
	}
	b.add(message{}) // a record of the gateway's own; it syncs, and tells of it
}

// A topic refuses times that are too far ahead (message.timestamp.after.max.ms). The readings stay in it all the same: without the time where a device's clock is to
// blame, and all of them where it is the gateway's.
func TestTimesAheadOfTheTopic(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		core  time.Time // what the cluster's clock shows
		times []time.Time
		kept  []bool
	}{
		"a device's clock is ahead":    {now, []time.Time{now.Add(-time.Hour), now.Add(48 * time.Hour), now}, []bool{true, false, true}},
		"the gateway's clock is ahead": {now.Add(-2 * time.Hour), []time.Time{now.Add(-time.Second), now}, []bool{false, false}},
	} {
		t.Run(name, func(t *testing.T) {
			fs, cluster := vfs.NewMem(), cluster3(t)
			cluster.ControlKey(int16(kmsg.Produce), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				ahead := func(b record.Batch) bool { return b.MaxTimestamp() > c.core.Add(time.Hour).UnixMilli() }
				req := kreq.(*kmsg.ProduceRequest)
				for _, topic := range req.Topics {
					for _, p := range topic.Partitions {
						if ahead(record.Batch(p.Records)) {
							return refuse(req, ahead, kerr.InvalidTimestamp), nil, true
						}
					}
				}
				return nil, nil, false
			})
			b := newBuffer(t, fs)
			b.addAt("mqtt", c.times...)
			b.until(start(t, b, fs, cluster, nil).Uplink)
			for i, r := range records(t, cluster, "mqtt", len(c.times)) {
				want, header := c.times[i].UnixMilli(), 0
				if !c.kept[i] {
					want, header = noTimestamp, 1
				}
				if r.Timestamp.UnixMilli() != want || len(r.Headers) != header || string(r.Value) != strconv.FormatInt(c.times[i].UnixMilli(), 10) ||
					header == 1 && (r.Headers[0].Key != "sluice.timestamp" || string(r.Headers[0].Value) != string(r.Value)) {
					t.Errorf("record %d: time %v, headers %v, want time %d", i, r.Timestamp, r.Headers, want)
				}
			}
		})
	}
}

// lateClock is a day late, which it finds out when heard is set.
type lateClock struct{ heard atomic.Bool }

func (c *lateClock) Heard(time.Time, time.Duration) {}

func (c *lateClock) Corrections(_, _ int64) []byte {
	if c.heard.Load() {
		return []byte{1}
	}
	return nil
}

func (c *lateClock) Correct(_ []byte, _, ms int64, r record.Record) (int64, record.Record) {
	return ms + (24 * time.Hour).Milliseconds(), r
}

func TestBacklogWaitsForTheClustersTime(t *testing.T) {
	for name, c := range map[string]struct {
		outage, timeAfter time.Duration // the outage begins when the uplink first waits
		corrected         bool
		within            time.Duration
	}{
		"the time comes after the link": {0, 20 * time.Second, true, 25 * time.Second},
		"the link fails meanwhile":      {time.Hour, time.Hour + 40*time.Second, true, time.Hour + 2*time.Minute},
		"the time never comes":          {0, 100 * time.Hour, false, 70 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := &narrow{kbit: 1000}
			narrowed(t, w, func(t *testing.T, b *buffer, cluster *kfake.Cluster, run func(...func(*Options)) running) {
				began, clock := time.Now(), &lateClock{}
				var waiting atomic.Bool
				var sent atomic.Int64
				cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
					if cluster.KeepControl(); waiting.Load() && time.Since(began) < c.outage {
						return nil, net.ErrClosed, true
					}
					if produce, ok := req.(*kmsg.ProduceRequest); ok {
						sent.Store(record.Batch(produce.Topics[0].Partitions[0].Records).MaxTimestamp())
					}
					return nil, nil, false
				})
				b.addAt("mqtt", began.Add(-24*time.Hour))
				u := run(func(o *Options) {
					o.Clock, o.AwaitTime = clock, func(ctx context.Context) error {
						waiting.Store(true)
						clock.heard.Store(wait.Sleep(ctx, c.timeAfter-time.Since(began)))
						return ctx.Err()
					}
				})
				drained(t, b, c.within)
				if corrected := sent.Load() == began.UnixMilli(); corrected != c.corrected {
					t.Errorf("the record has the time %v", time.UnixMilli(sent.Load()))
				}
				if err := u.stop(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func records(t *testing.T, c interface{ ListenAddrs() []string }, topic string, n int) (all []*kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for len(all) < n {
		all = append(all, client.PollFetches(ctx).Records()...)
		if ctx.Err() != nil {
			t.Fatalf("%s: read %d of %d records", topic, len(all), n)
		}
	}
	return all
}

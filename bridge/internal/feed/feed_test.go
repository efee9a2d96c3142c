package feed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/health"
	"sluice/bridge/position"
)

const partitions = 3

// site is a feed on a fake cluster, in simulated time. Its records have the values 0, 1, 2 and so on.
type site struct {
	*Feed
	t      *testing.T
	client *kgo.Client
	sent   int
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func simulate(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
			kfake.SeedTopics(partitions, "mqtt"))
		must(t, err)
		t.Cleanup(cluster.Close)
		options := []kgo.Opt{kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.ListenAddrs()...),
			kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
		must(t, err)
		t.Cleanup(client.Close)
		test(&site{Feed: New(Options{Brokers: cluster.ListenAddrs(), KgoOptions: options}), t: t, client: client})
	})
}

// send writes n records, and then lets some seconds pass.
func (s *site) send(n int) {
	var records []*kgo.Record
	for range n {
		records = append(records, &kgo.Record{
			Topic: "mqtt", Partition: int32(s.sent % partitions), Key: []byte("a/t"), Value: fmt.Append(nil, s.sent),
		})
		s.sent++
	}
	must(s.t, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
	time.Sleep(3 * time.Second)
}

// start runs a function until the test ends, or until stop is called.
func (s *site) start(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() { cancel(); running.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// received is what a consumer has got.
type received struct {
	mu       sync.Mutex
	values   []string
	rewind   map[position.Partition]int64
	progress Progress
	resets   int
}

func (c *received) take(r *Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Result != nil && (len(r.Result.Readings) != 1 || r.Result.Readings[0].Value.String() != string(r.Value)) {
		c.values = append(c.values, "wrongly decoded")
	}
	c.values = append(c.values, string(r.Value))
}

// expect checks that the values from one number up to another have arrived once since the last call.
func (c *received) expect(t *testing.T, from, to int) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	var want []string
	for i := from; i < to; i++ {
		want = append(want, fmt.Sprint(i))
	}
	slices.Sort(want)
	if slices.Sort(c.values); !slices.Equal(c.values, want) {
		t.Errorf("got %d values, want %d to %d: %.200s", len(c.values), from, to-1, fmt.Sprint(c.values))
	}
	c.values = nil
}

func (s *site) follow(raw bool) *received {
	c, since := &received{}, time.Now()
	o := Follower{
		ClientID: "follower", Topics: []string{"mqtt"}, Log: position.NewLog("test", nil, nil), Raw: raw,
		Health: &health.Monitor{}, Since: func() time.Time { return since }, Take: c.take,
		Reset: func(position.Partition) { c.mu.Lock(); c.resets++; c.mu.Unlock() },
		Tick: func(p Progress) (rewind map[position.Partition]int64) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.progress, rewind, c.rewind = p, c.rewind, nil
			return rewind
		},
	}
	s.start(func(ctx context.Context) { s.Follow(ctx, o) })
	time.Sleep(time.Second)
	return c
}

func (s *site) open() *Reader {
	r := s.Open(ReaderOptions{
		ClientID: "exact", Topics: []string{"mqtt"}, Log: position.NewLog("test", nil, nil), Health: &health.Monitor{},
	})
	s.t.Cleanup(r.Close)
	return r
}

func (s *site) poll(r *Reader, c *received) (stop func()) {
	return s.start(func(ctx context.Context) {
		for ctx.Err() == nil {
			r.Poll(context.WithoutCancel(ctx), time.Second, c.take)
		}
	})
}

func (s *site) expectReaders(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var got []string
	for _, r := range s.readers {
		got = append(got, r.o.ClientID)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		s.t.Errorf("the readers are %q, want %q", got, want)
	}
}

func TestFollowersShareTheExactReaderWhileItKeepsUp(t *testing.T) {
	simulate(t, func(s *site) {
		t, backlog := s.t, 2*leadMax
		s.send(backlog)
		exact, r := &received{}, s.open()
		dashboard, alerts := s.follow(false), s.follow(true)
		s.send(10)
		s.expectReaders("exact", "follower") // one follower relies on the other
		stop := s.poll(r, exact)
		s.send(10)
		s.expectReaders("exact")
		s.send(10)
		stop() // as when the history's store hangs
		s.send(10)
		s.expectReaders("exact", "follower")
		dashboard.expect(t, backlog, backlog+40)
		s.poll(r, exact)
		s.send(10)
		s.expectReaders("exact")
		dashboard.expect(t, backlog+40, s.sent)
		alerts.expect(t, backlog, s.sent)
		exact.expect(t, 0, s.sent)
		alerts.mu.Lock()
		defer alerts.mu.Unlock()
		if p := alerts.progress; p.Backlog != 0 || time.Since(p.Current) > 2*time.Second {
			t.Errorf("the progress is %+v", p)
		}
	})
}

func TestOnlyARawFollowerWaitsForAReaderThatIsSecondsBehind(t *testing.T) {
	simulate(t, func(s *site) {
		backlog := 5 * leadMax
		s.send(backlog)
		alerts, r := s.follow(true), s.open()
		s.start(func(ctx context.Context) {
			for ctx.Err() == nil {
				r.Poll(context.WithoutCancel(ctx), time.Second, func(record *Record) {
					if record.Offset < int64(backlog/partitions) { // later ones are shared, under the feed's lock
						time.Sleep(time.Millisecond)
					}
				})
			}
		})
		time.Sleep(3 * time.Second)
		s.expectReaders("exact")
		s.follow(false)
		s.expectReaders("exact", "follower")
		time.Sleep(time.Minute)
		s.send(10)
		s.expectReaders("exact")
		alerts.expect(s.t, backlog, s.sent)
	})
}

func TestRewindConcernsOneFollower(t *testing.T) {
	simulate(t, func(s *site) {
		exact, dashboard, alerts := &received{}, s.follow(false), s.follow(true)
		s.poll(s.open(), exact)
		s.send(30)
		dashboard.expect(s.t, 0, 30)
		dashboard.mu.Lock()
		dashboard.rewind = map[position.Partition]int64{}
		for id := range int32(partitions) {
			dashboard.rewind[position.Partition{Topic: "mqtt", ID: id}] = 5
		}
		dashboard.mu.Unlock()
		time.Sleep(time.Second)
		s.send(3)
		dashboard.expect(s.t, 15, 33)
		alerts.expect(s.t, 0, 33)
		exact.expect(s.t, 0, 33)
		s.expectReaders("exact")
	})
}

func (s *site) recreate() {
	admin := kadm.NewClient(s.client)
	_, err := admin.DeleteTopic(s.t.Context(), "mqtt")
	must(s.t, err)
	_, err = admin.CreateTopic(s.t.Context(), partitions, 1, nil, "mqtt")
	must(s.t, err)
	s.client.PurgeTopicsFromClient("mqtt")
}

func TestFollowersSurviveARecreatedTopic(t *testing.T) {
	simulate(t, func(s *site) {
		exact, dashboard := &received{}, s.follow(false)
		s.poll(s.open(), exact)
		s.send(30)
		s.recreate()
		s.send(6)
		time.Sleep(time.Minute)
		s.send(60)
		exact.expect(s.t, 0, 96)
		dashboard.expect(s.t, 0, 96)
		s.expectReaders("exact")
		dashboard.mu.Lock()
		defer dashboard.mu.Unlock()
		if dashboard.resets != partitions {
			s.t.Errorf("%d partitions were reset", dashboard.resets)
		}
	})
}

func TestReplay(t *testing.T) {
	simulate(t, func(s *site) {
		t, dashboard, replayed := s.t, s.follow(false), &received{}
		s.send(30)
		ranges, err := s.Held(t.Context(), "mqtt", "missing")
		must(t, err)
		for name, r := range ranges {
			if r.From != 0 || r.To != 10 || len(ranges) != partitions {
				t.Fatalf("the topics hold %v", ranges)
			}
			ranges[name] = Range{r.TopicID, 2, 7}
		}
		take := func(r *Record) error { replayed.take(r); return nil }
		must(t, s.Replay(t.Context(), ranges, nil, take))
		replayed.expect(t, 6, 21)
		dashboard.expect(t, 0, 30)
		s.recreate()
		s.send(30)
		if err := s.Replay(t.Context(), ranges, nil, take); !errors.Is(err, ErrGone) {
			t.Errorf("a replay of a deleted topic: %v", err)
		}
	})
}

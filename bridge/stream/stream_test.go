package stream

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long a test waits for what must happen.
const patience = 40 * time.Second

func cluster(t *testing.T) []string { return fake(t).ListenAddrs() }

func fake(t *testing.T) *kfake.Cluster {
	t.Helper()
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "readings"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// bridge runs a stream until the test or stop ends it.
func bridge(t *testing.T, brokers []string, rules ...Rule) (s *Stream, stop func()) {
	t.Helper()
	return run(t, Options{Brokers: brokers, Rules: rules})
}

func run(t *testing.T, o Options) (s *Stream, stop func()) {
	t.Helper()
	o.Logger = slog.New(slog.NewTextHandler(t.Output(), nil))
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-done; err != nil {
			t.Errorf("the bridge ended with %v", err)
		}
	}
	t.Cleanup(stop)
	return s, stop
}

func produce(t *testing.T, brokers []string, records ...*kgo.Record) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func read(device int, value float64) *kgo.Record {
	return &kgo.Record{Topic: "readings", Key: fmt.Appendf(nil, "city/north/temperature/%d", device), Value: fmt.Append(nil, value)}
}

// await returns the alerts once they are as is asked for.
func await(t *testing.T, s *Stream, what string, is func([]Alert) bool) []Alert {
	t.Helper()
	late := time.After(patience)
	for {
		changed := s.Book().Changed()
		if got := s.Book().Alerts(time.Now()); is(got) {
			return got
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("%s: there are %+v, and %+v", what, s.Book().Alerts(time.Now()), s.Status())
		}
	}
}

func states(alerts []Alert) (out []string) {
	for _, a := range alerts {
		out = append(out, a.State)
	}
	return out
}

func TestAnotherBridgeGoesOn(t *testing.T) {
	brokers := cluster(t)
	rule := Rule{Name: "hot", Topic: "readings", Above: number64(30), Window: 20 * time.Second}
	first, stop := bridge(t, brokers, rule)
	for device := range 9 { // in all partitions
		produce(t, brokers, read(device, 35))
	}
	on := await(t, first, "an alert", func(a []Alert) bool { return len(a) == 1 })
	second, _ := bridge(t, brokers, rule)
	await(t, second, "what the first one found", func(a []Alert) bool { return len(a) == 1 })
	stop()
	for device := range 9 {
		produce(t, brokers, read(device, 21)) // only with those of the first bridge is the average above 21
	}
	over := await(t, second, "the end of the alert", func(a []Alert) bool { return slices.Equal(states(a), []string{Resolved}) })
	if over[0].Alert != on[0].Alert || over[0].Value > 30 || over[0].Value <= 21 {
		t.Errorf("it began as %+v and ended as %+v", on[0], over[0])
	}
}

// A partition without a leader holds up the alerts of its own readings, and no others.
func TestPartitionWithoutLeader(t *testing.T) {
	c := fake(t)
	c.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := r.(*kmsg.ListOffsetsRequest)
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, t := range req.Topics {
			if t.Topic != "readings" {
				return nil, nil, false
			}
			out := kmsg.NewListOffsetsResponseTopic()
			out.Topic = t.Topic
			for _, p := range t.Partitions {
				o := kmsg.NewListOffsetsResponseTopicPartition()
				o.Partition, o.Offset = p.Partition, 0
				if p.Partition == 0 && p.Timestamp == -1 {
					o.Offset = 1 // the end, after the test's record
				} else if p.Partition == 2 {
					o.ErrorCode, o.Offset = kerr.LeaderNotAvailable.Code, -1
				}
				out.Partitions = append(out.Partitions, o)
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp, nil, true
	})
	s, _ := bridge(t, c.ListenAddrs(), Rule{Name: "warm", Topic: "readings", Above: number64(30)})
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), read(1, 60)).FirstErr(); err != nil { // to partition 0
		t.Fatal(err)
	}
	await(t, s, "the alert", func(list []Alert) bool { return len(list) == 1 && list[0].State == Firing })
}

func TestAlertsOfRemovedRulesEnd(t *testing.T) {
	brokers := cluster(t)
	first, stop := bridge(t, brokers, Rule{Name: "hot", Topic: "readings", Above: number64(30)})
	produce(t, brokers, read(1, 35))
	await(t, first, "an alert", func(a []Alert) bool { return len(a) == 1 })
	stop()
	second, _ := bridge(t, brokers, Rule{Name: "other", Topic: "readings", Above: number64(99)})
	over := await(t, second, "its end", func(a []Alert) bool { return slices.Equal(states(a), []string{Resolved}) })
	if over[0].Reason != ReasonRemoved {
		t.Errorf("it ended as %+v", over[0])
	}
}

// A bridge can lose its partitions while it is stopping.
func TestEachEndOfAShiftWaitsForTheSave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		saved := time.Now().Add(stopTimeout)
		work := &shifts{stop: map[int32]func(error){0: func(error) { time.Sleep(time.Until(saved)) }}}
		go work.end(work.all(), nil)
		synctest.Wait()
		work.end([]int32{0}, errLost)
		if early := time.Until(saved); early > 0 {
			t.Errorf("the second end returned %v before the state was saved", early)
		}
	})
}

package fleet

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/topiclog"
)

// fakeCore is a broker with the topic "t", on virtual time.
type fakeCore struct {
	*testing.T
	*kfake.Cluster
	network kfake.VirtualNetwork
	dir     string
	known   *Directory
}

func withCore(t *testing.T, test func(*fakeCore)) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCore{T: t}
		c.start(t.TempDir())
		defer func() { c.Close() }()
		c.must(c.CreateTopic("t", 1, nil))
		test(c)
	})
}

func (c *fakeCore) must(err error) {
	if c.Helper(); err != nil {
		c.Fatal(err)
	}
}

func (c *fakeCore) start(dir string) {
	var err error
	c.dir = dir
	c.Cluster, err = kfake.NewCluster(
		kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(c.network.Listen), kfake.DataDir(dir))
	c.must(err)
}

// contact opens a session as a gateway does, with what the previous one has learnt.
func (c *fakeCore) contact(fn func(*Session, Topic)) {
	s, err := Dial(c.ListenAddrs(), c.known, kgo.Dialer(c.network.DialContext))
	c.must(err)
	defer s.Close()
	topic, err := s.Have(c.Context(), "t")
	c.must(err)
	fn(s, topic)
	c.known = s.Known()
}

// produce writes one batch.
func (c *fakeCore) produce(at time.Time, values ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.Dialer(c.network.DialContext))
	c.must(err)
	defer client.Close()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: "t", Key: []byte(Everybody), Value: []byte(v), Timestamp: at})
	}
	c.must(client.ProduceSync(c.Context(), records...).FirstErr())
}

// Whoever reads a topic to its end and puts back what he cannot use yet does not get it again.
func TestEntriesEndWhereTheTopicEnded(t *testing.T) {
	withCore(t, func(c *fakeCore) {
		c.produce(time.Now(), "a", "b", "c")
		c.ControlKey(int16(kmsg.Fetch), func(kmsg.Request) (kmsg.Response, error, bool) {
			c.DropControl()
			c.SleepControl(func() { c.produce(time.Now(), "put back") })
			return nil, nil, false
		})
		for _, step := range []struct {
			from, next int64
			want       []string
		}{
			{1, 3, []string{"1 b", "2 c"}},
			{2, 4, []string{"2 c", "3 put back"}},
			{4, 4, nil},
		} {
			c.contact(func(s *Session, topic Topic) {
				var got []string
				next, err := s.Read(c.Context(), topic, []int64{step.from}, func(e Entry) {
					got = append(got, fmt.Sprint(e.Offset, " ", string(e.Value)))
				})
				if err != nil || next[0] != step.next || !slices.Equal(got, step.want) {
					c.Errorf("from %d: %q, next %d, %v", step.from, got, next, err)
				}
			})
		}
	})
}

// poll returns the values that one poll reads.
func (c *fakeCore) poll(at *topiclog.Position) (values string) {
	c.contact(func(s *Session, topic Topic) {
		var read offers
		c.must(s.CatchUp(c.Context(), topic, at, &read))
		for _, e := range read.entries {
			values += string(e.Value)
		}
	})
	return values
}

func TestIdlePollSendsOneRequest(t *testing.T) {
	withCore(t, func(c *fakeCore) {
		var at topiclog.Position
		c.produce(time.Now(), "a")
		c.poll(&at)
		var requests []kmsg.Key
		c.Control(func(r kmsg.Request) (kmsg.Response, error, bool) {
			requests = append(requests, kmsg.Key(r.Key()))
			return nil, nil, false
		})
		for range 3 {
			requests = nil
			got := c.poll(&at)
			if got != "" || !slices.Equal(requests, []kmsg.Key{kmsg.ApiVersions, kmsg.ListOffsets}) {
				c.Fatalf("read %q with the requests %v", got, requests)
			}
		}
	})
}

func TestTwoPollsFindWhatOneProbeMisses(t *testing.T) {
	for idle := range len(probes) {
		withCore(t, func(c *fakeCore) {
			var at topiclog.Position
			expect := func(want string) {
				c.Helper()
				if got := c.poll(&at) + c.poll(&at); got != want {
					c.Fatalf("after %d idle polls: read %q, want %q", idle, got, want)
				}
				for range idle {
					c.poll(&at)
				}
			}
			c.produce(time.Now(), "a")
			c.Close()
			saved := c.TempDir()
			c.must(os.CopyFS(saved, os.DirFS(c.dir)))
			c.start(c.dir)
			expect("a")
			c.produce(time.Now().Add(-time.Hour), "b") // by a clock that went back
			expect("b")
			c.Close()
			c.start(saved)
			c.produce(time.Now().Add(time.Hour), "c") // the log ends where it did
			expect("ac")
		})
	}
}

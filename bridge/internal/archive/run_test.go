package archive

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/feed"
	"sluice/core/objstore"
	"sluice/core/vfs"
)

// site is a running archive with a fake cluster.
type site struct {
	*rig
	client *kgo.Client
	want   []string
	stop   func()
}

func newSite(t *testing.T, o Options) *site {
	var network kfake.VirtualNetwork
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen),
		kfake.SeedTopics(2, "mqtt"))
	must(t, err)
	t.Cleanup(cluster.Close)
	options := []kgo.Opt{kgo.Dialer(network.DialContext), kgo.DisableClientMetrics()}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(cluster.ListenAddrs()...))...)
	must(t, err)
	t.Cleanup(client.Close)
	o.Feed = feed.New(feed.Options{Brokers: cluster.ListenAddrs(), KgoOptions: options})
	o.CommitInterval = 10 * time.Second
	s := &site{rig: newRig(t, nil, o), client: client}
	s.topics = o.Feed
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := s.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	s.stop = func() { cancel(); <-done }
	t.Cleanup(s.stop)
	return s
}

// send produces a reading, and then lets some time pass.
func (s *site) send(then time.Duration) {
	n := len(s.want)
	r := &kgo.Record{Topic: "mqtt", Key: fmt.Appendf(nil, "d/%d/t", n), Value: fmt.Append(nil, n)}
	must(s.t, s.client.ProduceSync(s.t.Context(), r).FirstErr())
	s.want = append(s.want, line(fmt.Sprint("d/", n), "t", r.Timestamp, n))
	time.Sleep(then)
}

func (s *site) expectHealth(want string) {
	s.t.Helper()
	if err := s.Health(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		s.t.Errorf("the health is %v, want %q", err, want)
	}
}

func TestFullDiskAndHangingStoreLoseNothing(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		disk := vfs.NewFault(vfs.NewMem())
		s := newSite(t, Options{FS: disk})
		s.send(30 * time.Second)
		s.expectHealth("")

		disk.SetHook(func(op vfs.Op, _ string) error {
			if op == vfs.OpWrite {
				return syscall.ENOSPC
			}
			return nil
		})
		s.send(40 * time.Second)
		s.expectHealth("no space left")
		s.expectReadings(s.want...)

		resume := make(chan struct{})
		disk.SetHook(func(op vfs.Op, _ string) error {
			if op == vfs.OpSync {
				<-resume
			}
			return nil
		})
		s.send(flushSlow + 30*time.Second)
		s.send(time.Second)
		s.expectHealth("has not finished since")
		s.expectReadings(s.want...)

		close(resume)
		s.send(30 * time.Second)
		s.expectHealth("")
		s.send(time.Second)
		s.stop()
		newRig(t, nil, s.o).expectReadings(s.want...)
	})
}

func TestBridgeStartsWithoutItsBucket(t *testing.T) {
	atNoon(t, func(t *testing.T) {
		bucket := vfs.NewFault(vfs.NewMem())
		bucket.SetHook(func(vfs.Op, string) error { return syscall.EIO })
		store, err := objstore.Open(bucket, "bucket", nil)
		must(t, err)
		s := newSite(t, Options{Store: store})
		s.send(20 * time.Second)
		s.expectHealth("open the history in bucket")
		if _, err := s.View(); err == nil {
			t.Error("a query finds an empty history")
		}
		bucket.SetHook(nil)
		time.Sleep(time.Minute)
		s.expectHealth("")
		s.expectReadings(s.want...)
		equal(t, "loads", s.Loads(), 1)
	})
}

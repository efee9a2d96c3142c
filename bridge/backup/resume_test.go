package backup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/position"
)

// denyRequest rejects the nth Produce or OffsetCommit request.
func (f *fake) denyRequest(key kmsg.Key, n int) {
	f.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.KeepControl()
		if n--; n != 0 {
			return nil, nil, false
		}
		resp, code := req.ResponseKind(), kerr.TopicAuthorizationFailed.Code
		switch out := resp.(type) {
		case *kmsg.ProduceResponse:
			in := req.(*kmsg.ProduceRequest).Topics[0]
			out.Topics = []kmsg.ProduceResponseTopic{{Topic: in.Topic, TopicID: in.TopicID,
				Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}}}
		case *kmsg.OffsetCommitResponse:
			in := req.(*kmsg.OffsetCommitRequest).Topics[0]
			out.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: in.Topic, TopicID: in.TopicID,
				Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: code}}}}
		}
		return resp, nil, true
	})
}

// Whichever write a restore stops at, readers wait, and after the second run each resumes at its record.
func TestOffsetMappingOfAResumedRestore(t *testing.T) {
	t.Parallel()
	from, store := startFake(t, "old"), newVault(t)
	from.create("t", 1)
	for n := range 3 { // one object each
		from.transaction("t", 20*n, kgo.TryAbort)
		from.transaction("t", 20*n+10, kgo.TryCommit)
		from.save(store, 0)
	}
	sources, want := []int64{4, 5, 6, 12, 13, 14, 20, 21, 22}, from.read("t")
	topics, err := from.admin.ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	// Produce: the start of the mapping, the records and the mapping of each object, and the end of the mapping.
	// OffsetCommit: a checkpoint at the start, after each object, and at the end.
	for key, requests := range map[kmsg.Key]int{kmsg.Produce: 8, kmsg.OffsetCommit: 5} {
		for n := 1; n <= requests; n++ {
			t.Run(fmt.Sprint(key.Name(), n), func(t *testing.T) {
				t.Parallel()
				to := startFake(t, "new")
				to.denyRequest(key, n)
				if err := to.restore(store, RestoreOptions{}); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Fatalf("the first run ended with %v", err)
				}
				tracker, err := position.NewTracker(to.ListenAddrs(), nil, position.NewLog("test", nil, nil))
				if err != nil {
					t.Fatal(err)
				}
				defer tracker.Close()
				resume := func(next int64) (int64, error) {
					got, err := tracker.Resume(t.Context(), "t",
						map[int32]position.Position{0: {TopicID: topics["t"].ID.String(), Next: next}})
					return got[0].Next, err
				}
				begun := key != kmsg.Produce || n > 1
				if at, err := resume(13); begun && !errors.Is(err, position.ErrRestoring) {
					t.Errorf("during the restore, a reader resumes at %d, %v", at, err)
				}
				to.client = to.connect()
				if err := to.restore(store, RestoreOptions{}); err != nil {
					t.Fatal(err)
				}
				if got := to.read("t"); !slices.Equal(got, want) {
					t.Errorf("the topic has %v, want %v", got, want)
				}
				for next := range int64(25) {
					want, _ := slices.BinarySearch(sources, next)
					if got, err := resume(next); err != nil || got != int64(want) {
						t.Errorf("position %d became %d, %v; want %d", next, got, err, want)
					}
				}
			})
		}
	}
}

func TestFailedRestoreGivesTopicsTheirSettings(t *testing.T) {
	for _, c := range []struct {
		name, policy string
		denied       kmsg.Key // its second request
		want         string
	}{
		{"after a checkpoint", "compact", kmsg.Produce, "compact 86400000"},
		{"inside an object", "delete", kmsg.OffsetCommit, "delete 86400000"},
		{"inside an object, compacted", "compact", kmsg.OffsetCommit, "delete -1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			from, to, store := startFake(t, "old"), startFake(t, "new"), newVault(t)
			from.create("t", 1, "cleanup.policy="+c.policy, "retention.ms=86400000")
			from.write("t", 0, 3)
			from.save(store, 0)
			wantSettings := func(want string) {
				t.Helper()
				found, err := to.admin.DescribeTopicConfigs(t.Context(), "t")
				noError(t, err)
				values := map[string]string{}
				for _, setting := range found[0].Configs {
					values[setting.Key] = setting.MaybeValue()
				}
				if got := values["cleanup.policy"] + " " + values["retention.ms"]; got != want {
					t.Errorf("the policy and the retention are %s, want %s", got, want)
				}
			}
			to.denyRequest(c.denied, 2)
			if err := to.restore(store, RestoreOptions{}); !errors.Is(err, kerr.TopicAuthorizationFailed) {
				t.Fatalf("the first run ended with %v", err)
			}
			wantSettings(c.want)
			noError(t, to.restore(store, RestoreOptions{}))
			wantSettings(c.policy + " 86400000")
			if got, want := to.read("t"), from.read("t"); !slices.Equal(got, want) {
				t.Errorf("the topic has %v, want %v", got, want)
			}
		})
	}
}

func TestRestoreEndsWhileTheMappingIsWritten(t *testing.T) {
	from, to, v := startFake(t, "old"), startFake(t, "new"), newVault(t)
	from.create("t", 1)
	from.write("t", 0, 1)
	from.save(v, 0)
	to.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		to.KeepControl()
		return nil, errors.New("the node dies"), true
	})
	_, err := Restore(t.Context(), RestoreOptions{Client: to.client, Store: v, Timeout: time.Second})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the restore ends with %v", err)
	}
}

func TestRestoreCountsStoppedNodes(t *testing.T) {
	from, to, v := startFake(t, "old", kfake.NumBrokers(3)), startFake(t, "new"), newVault(t)
	if _, err := from.admin.CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	from.save(v, 0)
	to.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.Brokers = []kmsg.DescribeClusterResponseBroker{{}, {IsFenced: true}, {IsFenced: true}}
		return resp, nil, req.(*kmsg.DescribeClusterRequest).IncludeFencedBrokers
	})
	if err := to.restore(v, RestoreOptions{}); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("with two of three nodes stopped: %v", err)
	}
	if err := to.restore(v, RestoreOptions{}); !errors.Is(err, ErrReplicas) {
		t.Errorf("into a single node, unasked: %v", err)
	}
	notes := ""
	_, err := Restore(t.Context(), RestoreOptions{Client: to.client, Store: v, Timeout: patience, FewerReplicas: true,
		Note: func(text string) { notes += text }})
	if err != nil || !strings.Contains(notes, "t (1 instead of 3)") {
		t.Errorf("into a single node: %v, with the notes %q", err, notes)
	}
}

// A cluster lists a node that is starting, which refuses connections until it has caught up.
func TestBackupAndRestoreWaitForAStartingNode(t *testing.T) {
	starting := func(f *fake) *kgo.Client {
		var refused atomic.Int32
		return f.connect(kgo.SeedBrokers(f.ListenAddrs()[0]),
			kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
				if address == f.ListenAddrs()[1] && refused.Add(1) <= 3 {
					return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}))
	}
	from, to, v := startFake(t, "old", kfake.NumBrokers(2)), startFake(t, "new", kfake.NumBrokers(2)), newVault(t)
	from.create("t", 1)
	from.write("t", 0, 5)
	from.commit("readers", "t", 3)
	from.client, to.client = starting(from), starting(to)
	from.save(v, 0)
	if err := to.restore(v, RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	if at := to.committed("readers", "t"); at != 3 {
		t.Errorf("the group resumes at %d", at)
	}
}

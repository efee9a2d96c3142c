package position

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/health"
	"sluice/core/systopic"
)

// rig is a cluster with the topic "t", and a reader of it. Its time is virtual.
type rig struct {
	*testing.T
	*Reader
	fake   *kfake.Cluster
	client *kgo.Client
	admin  *kadm.Client
	id     string // of the topic
}

func withRig(t *testing.T, test func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var network kfake.VirtualNetwork
		r := &rig{T: t}
		var err error
		r.fake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(9092), kfake.ListenFn(network.Listen))
		r.must(err)
		defer r.fake.Close()
		r.Reader = NewReader(ReaderOptions{Brokers: r.fake.ListenAddrs(), ClientID: "reader", Topics: []string{"t"},
			KgoOptions: []kgo.Opt{kgo.Dialer(network.DialContext)}, Log: NewLog("test", nil, nil),
			Health: &health.Monitor{Name: "test"}})
		r.client = r.newClient()
		defer r.client.Close()
		defer func() { r.Close() }()
		r.admin = kadm.NewClient(r.client)
		r.recreate()
		test(r)
	})
}

func (r *rig) must(err error) {
	if r.Helper(); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, r.o.KgoOptions[0], kgo.SeedBrokers(r.o.Brokers...))...)
	r.must(err)
	return client
}

// recreate returns the topic's previous id.
func (r *rig) recreate() (previous string) {
	if previous = r.id; previous != "" {
		_, err := r.admin.DeleteTopic(r.Context(), "t")
		r.must(err)
		r.client.PurgeTopicsFromClient("t")
	}
	created, err := r.admin.CreateTopic(r.Context(), 1, 1, nil, "t")
	r.must(err)
	r.id = created.ID.String()
	return previous
}

func letter(value rune) *kgo.Record {
	return &kgo.Record{Topic: "t", Value: []byte{byte(value)}, Timestamp: time.UnixMilli(int64(value))}
}

// produce writes a record for each letter, and returns the last offset.
func (r *rig) produce(letters string) (offset int64) {
	for _, value := range letters {
		record := letter(value)
		r.must(r.client.ProduceSync(r.Context(), record).FirstErr())
		offset = record.Offset
	}
	return offset
}

func (r *rig) transact(letters string, end kgo.TransactionEndTry) {
	client := r.newClient(kgo.TransactionalID("txn"))
	defer client.Close()
	r.must(client.BeginTransaction())
	for _, value := range letters {
		r.must(client.ProduceSync(r.Context(), letter(value)).FirstErr())
	}
	r.must(client.EndTransaction(r.Context(), end))
}

// restore copies a log in which each letter is at its index. A dot is an offset without a record.
func (r *rig) restore(source, log string, meanwhile func()) {
	r.must(CreateTopic(r.Context(), r.client))
	recorder, err := BeginCopy(r.Context(), r.client, Copy{Backup: "B", SourceID: source, TargetID: r.id})
	r.must(err)
	for offset, value := range log {
		if value != '.' {
			recorder.Add(int64(offset), r.produce(string(value)))
		}
		if offset == 1 && meanwhile != nil {
			r.must(recorder.Flush(r.Context()))
			meanwhile()
		}
	}
	r.must(recorder.Finish(r.Context()))
}

// expect reads for a minute, and compares the records and the new events.
func (r *rig) expect(letters string, events ...string) {
	r.Helper()
	got, before := "", len(r.o.Log.Events())
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		for _, record := range r.Poll(r.Context(), 5*time.Second, 0) {
			got += string(record.Value)
		}
	}
	var reported []string
	for _, e := range r.o.Log.Events()[before:] {
		reported = append(reported, fmt.Sprint(e.Kind, " ", e.From, ">", e.To, map[bool]string{true: "?"}[e.Duplicates]))
	}
	if got != letters || fmt.Sprint(reported) != fmt.Sprint(events) {
		r.Fatalf("read %q with %q, want %q with %q; %+v", got, reported, letters, events, r.o.Health.State())
	}
}

func (r *rig) expectHealth(want string) {
	r.Helper()
	if got := fmt.Sprint(r.o.Health.Err()); !strings.Contains(got, want) {
		r.Fatalf("health is %q, want %q", got, want)
	}
}

func (r *rig) restart() {
	r.Close()
	r.o.Stored = r.Positions()
	r.Reader = NewReader(r.o)
}

func TestRecreatedTopic(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("ab")
		r.expect("ab")
		r.recreate()
		r.produce("cd")
		r.expect("cd", "recreated 2>0")
		r.restart()
		r.recreate()
		r.produce("f")
		r.expect("f", "recreated 2>0")
		r.expectHealth("<nil>")
	})
}

func TestRestoreOfEmptyPartition(t *testing.T) {
	withRig(t, func(r *rig) {
		r.expect("")
		r.restart()
		r.restore(r.recreate(), "", nil)
		r.produce("a")
		r.expect("a")
	})
}

func TestRestoreOfTransactions(t *testing.T) {
	withRig(t, func(r *rig) {
		r.transact("ab", kgo.TryCommit)
		r.transact("x", kgo.TryAbort)
		r.produce("c")
		r.expect("abc")
		r.restore(r.recreate(), "ab...cde", nil)
		r.expect("de", "restored 6>3")
		r.restart()
		r.expect("")
	})
}

func TestReaderAheadOfTheBackup(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("abcde")
		r.expect("abcde")
		r.restore(r.recreate(), "a.c", nil)
		r.produce("fghi")
		r.expect("fghi", "restored 5>2")
	})
}

func TestChainedRestoresOfAnOldPosition(t *testing.T) {
	withRig(t, func(r *rig) {
		r.Reader.positions[Partition{"t", 0}] = &Position{TopicID: r.id, Next: 4}
		r.restore(r.recreate(), ".a.bc", func() { r.produce("X") })
		r.produce("d")
		r.restore(r.recreate(), ".Xbcd", nil)
		r.expect("Xcd", "restored 4>0")
	})
}

func TestRestoreIntoATopicThatIsBeingRead(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("abc")
		r.expect("abc")
		source := r.recreate()
		r.produce("X")
		r.expect("X", "recreated 3>0")
		r.restore(source, "abcd", func() {
			r.produce("Y")
			r.expect("")
			r.expectHealth("waiting for a restore to finish")
		})
		r.expect("Yd", "restored 1>3")
		r.expectHealth("<nil>")
	})
}

func TestBackupOfAnotherHistory(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("ab")
		r.expect("ab")
		r.restore(r.recreate(), "axy", nil)
		r.expect("axy", "recreated 2>0?")
	})
}

// failFetches answers the fetches that match with an error, and counts them.
func (r *rig) failFetches(code *kerr.Error, match func(*kmsg.FetchRequest) bool) (count *atomic.Int64) {
	count = new(atomic.Int64)
	r.fake.ControlKey(int16(kmsg.Fetch), func(raw kmsg.Request) (kmsg.Response, error, bool) {
		req := raw.(*kmsg.FetchRequest)
		if r.fake.KeepControl(); !match(req) {
			return nil, nil, false
		}
		count.Add(1)
		if len(req.Topics) == 0 {
			return nil, errors.New("ending the fetch session"), true
		}
		resp, p := req.ResponseKind().(*kmsg.FetchResponse), kmsg.NewFetchResponseTopicPartition()
		p.ErrorCode = code.Code
		resp.Topics = []kmsg.FetchResponseTopic{
			{TopicID: req.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}
		return resp, nil, true
	})
	return count
}

func TestDeniedMapping(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("ab")
		r.expect("ab")
		r.restore(r.recreate(), "ab", nil)
		id := r.fake.TopicInfo(systopic.Restores).TopicID
		r.failFetches(kerr.TopicAuthorizationFailed, func(req *kmsg.FetchRequest) bool {
			return len(req.Topics) > 0 && req.Topics[0].TopicID == id
		})
		r.expect("ab", "recreated 2>0?")
	})
}

func TestDeniedReaderBacksOff(t *testing.T) {
	withRig(t, func(r *rig) {
		r.expect("")
		var allowed atomic.Bool
		count := r.failFetches(kerr.TopicAuthorizationFailed, func(*kmsg.FetchRequest) bool { return !allowed.Load() })
		r.expect("")
		r.expectHealth("test: access denied: read topic t: allow this user to Read the topic")
		if count.Load() > 20 {
			r.Errorf("%d fetches in a minute", count.Load())
		}
		allowed.Store(true)
		r.produce("a")
		r.expect("a")
		r.expectHealth("<nil>")
	})
}

// The client retries these fetches silently, while the partition itself is available.
func TestStalledClient(t *testing.T) {
	withRig(t, func(r *rig) {
		r.produce("a")
		var fixed atomic.Bool
		r.failFetches(kerr.UnknownLeaderEpoch, func(req *kmsg.FetchRequest) bool {
			return req.MaxWaitMillis > 0 && !fixed.Load()
		})
		r.expect("")
		r.expectHealth("fetches are returning none")
		fixed.Store(true)
		r.expect("a")
		r.expectHealth("<nil>")
	})
}

func TestRetention(t *testing.T) {
	withRig(t, func(r *rig) {
		deleteBefore := func(offset int64) {
			_, err := r.admin.DeleteRecords(r.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: offset}}})
			r.must(err)
		}
		r.transact("a", kgo.TryCommit)
		r.expect("a")
		r.restart()
		deleteBefore(2)
		r.expect("")
		r.restart()
		r.produce("bcd")
		deleteBefore(4)
		r.expect("d", "lost 2>4")
		if n := r.o.Log.lost.Get(); n != 2 {
			r.Errorf("%d offsets are counted as lost", n)
		}
	})
}

func TestUnreachableCore(t *testing.T) {
	withRig(t, func(r *rig) {
		r.expect("")
		r.fake.Close()
		r.expect("")
		r.expectHealth("cannot reach the core")
	})
}

func TestSinceAndRewind(t *testing.T) {
	withRig(t, func(r *rig) {
		r.o.Since = func() time.Time { return time.UnixMilli('c') }
		r.produce("abcd")
		r.expect("cd")
		r.Rewind(map[Partition]int64{{"t", 0}: 3})
		r.expect("d")
	})
}

// leaderless makes the metadata report no leader, with the partition's epoch as the core does, until stop is called.
func (r *rig) leaderless() (stop func()) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}}
	metadata, err := req.RequestWith(r.Context(), r.client)
	r.must(err)
	p := &metadata.Topics[0].Partitions[0]
	p.Leader, p.ErrorCode = -1, kerr.LeaderNotAvailable.Code
	var stopped atomic.Bool
	r.fake.ControlKey(int16(kmsg.Metadata), func(kmsg.Request) (kmsg.Response, error, bool) {
		r.fake.KeepControl()
		return metadata, nil, !stopped.Load()
	})
	return func() { stopped.Store(true) }
}

func TestMinutesWithoutALeader(t *testing.T) {
	withRig(t, func(r *rig) {
		r.o.Since = func() time.Time { return time.UnixMilli(1) }
		for _, letters := range []string{"a", "b"} { // at the start, and while running
			stop := r.leaderless()
			for range 3 {
				r.expect("")
			}
			r.expectHealth("read partition 0 of topic t: LEADER_NOT_AVAILABLE")
			stop()
			r.produce(letters)
			r.expect(letters)
			r.expectHealth("<nil>")
		}
	})
}
